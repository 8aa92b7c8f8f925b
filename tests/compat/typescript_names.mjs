// Prints the interface of the built npm package in a directory, as the facts that clients.py
// compares. An input, which a program supplies, may accept more types in a later release. An
// output may yield fewer.

/** @import { Signature, Symbol, Type } from "typescript" */
/** @typedef {{ path: string, isInput: boolean, root: string }} Place */

import { createRequire } from "node:module";
import { resolve } from "node:path";

const directory = resolve(process.argv[2]);
const load = createRequire(`${directory}/`);
const ts = load("typescript");
const manifest = load("./package.json");
const entry = resolve(directory, manifest.exports["."].types);
const { options } = ts.convertCompilerOptionsFromJson(
  load("./tsconfig.build.json").compilerOptions,
  directory,
);
const typeRoots = [`${directory}/node_modules/@types`];
const program = ts.createProgram([entry], { ...options, typeRoots });
const checker = program.getTypeChecker();

/** @type {Map<Symbol, string>} */
const exported = new Map();
/** @type {Set<string>} */
const described = new Set();
/** @type {Set<Type>} The unnamed types that are being described, to end a recursion. */
const open = new Set();

/** @type {(path: string, isInput?: boolean) => Place} */
const rootOf = (path, isInput = false) => ({ path, isInput, root: isInput ? "input " : "" });
/** @type {(place: Place, step: string, isInput?: boolean) => Place} */
const inside = (place, step, isInput = place.isInput) => {
  return { ...place, path: place.path + step, isInput };
};
/** @type {(place: Place, fact: string) => void} */
const print = (place, fact) => console.log(`${place.root}${place.path}: ${fact}`);
/** @type {(node: import("typescript").Declaration | undefined, flags: number) => boolean} */
const hasModifier = (node, flags) => Boolean(node && ts.getCombinedModifierFlags(node) & flags);
/** @type {(symbol: Symbol) => boolean} */
const isForeign = (symbol) =>
  (symbol.declarations ?? []).some((it) => it.getSourceFile().fileName.includes("/node_modules/"));

/** @type {(module: Symbol, prefix: string) => [string, Symbol][]} */
function exportsOf(module, prefix) {
  return checker.getExportsOfModule(module).flatMap((alias) => {
    const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias;
    const name = prefix + alias.name;
    return symbol.flags & ts.SymbolFlags.Module ? exportsOf(symbol, `${name}.`) : [[name, symbol]];
  });
}

/** @type {(symbol: Symbol, isInput: boolean) => void} */
function describeExport(symbol, isInput) {
  // Only the package implements its classes.
  const place = rootOf(exported.get(symbol), isInput && !(symbol.flags & ts.SymbolFlags.Class));
  if (described.has(place.root + place.path)) return;
  described.add(place.root + place.path);
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  if (symbol.flags & ts.SymbolFlags.TypeAlias) return describe(place, type);
  print(place, "is a type");
  describeMembers(place, type);
  if (!type.isClass()) return;
  for (let base = type; (base = base.getBaseTypes()?.[0]); ) {
    print(place, `extends ${base.symbol.name}`);
  }
}

/** @type {(place: Place, type: Type) => void} */
function describe(place, type) {
  if (exported.has(type.aliasSymbol)) describeExport(type.aliasSymbol, place.isInput);
  for (const member of type.isUnion() ? type.types : [type]) {
    if (place.isInput) {
      print(place, `accepts ${spell(place, member)}`);
    } else {
      // An enumeration may gain values, but a comparison with a removed one does not compile.
      if (member.isLiteral()) print(place, `may be ${checker.typeToString(member)}`);
      print(place, `yields ${spell(place, checker.getBaseTypeOfLiteralType(member))}`);
    }
  }
}

/** @type {(place: Place, type: Type) => string} Returns a type's name, and describes its parts. */
function spell(place, type) {
  const { symbol, flags, objectFlags } = type;
  if (!(flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) {
    return checker.typeToString(type);
  }
  const isNamed = objectFlags & (ts.ObjectFlags.ClassOrInterface | ts.ObjectFlags.Reference);
  if (exported.has(symbol)) describeExport(symbol, place.isInput);
  // An input is described by its members, so that another interface may take its place.
  const keepsName = exported.has(symbol) && (!place.isInput || type.isClass());
  if (isNamed && (!symbol || keepsName || isForeign(symbol))) {
    const name = exported.get(symbol) ?? symbol?.name ?? "tuple";
    type.target?.typeParameters?.forEach((_, index) => {
      describe(inside(place, `<${name} ${index}>`), checker.getTypeArguments(type)[index]);
    });
    return name;
  }
  if (!open.has(type)) {
    open.add(type);
    describeMembers(place, type);
    open.delete(type);
  }
  return type.getCallSignatures().length > 0 ? "function" : "object";
}

/** @type {(place: Place, type: Type) => void} */
function describeMembers(place, type) {
  const { NonPublicAccessibilityModifier: hidden, Readonly: readonly } = ts.ModifierFlags;
  for (const member of type.getProperties()) {
    const [name, node] = [checker.symbolToString(member), member.valueDeclaration];
    if (isForeign(member) || hasModifier(node, hidden) || /^(#|prototype$)/.test(name)) continue;
    const inner = inside(place, `.${name}`);
    if (place.isInput && !(member.flags & ts.SymbolFlags.Optional)) {
      print(place, `requires ${name}`);
    }
    const accessors = member.flags & ts.SymbolFlags.Accessor;
    const isReadOnly = accessors === ts.SymbolFlags.GetAccessor || hasModifier(node, readonly);
    if (!place.isInput && isReadOnly) print(inner, "is read-only");
    describe(inner, checker.getTypeOfSymbol(member));
  }
  for (const index of checker.getIndexInfosOfType(type)) {
    describe(inside(place, `[${checker.typeToString(index.keyType)}]`), index.type);
  }
  const signatures = { "": type.getCallSignatures(), ".new": type.getConstructSignatures() };
  for (const [step, overloads] of Object.entries(signatures)) {
    overloads.forEach((signature, index) => {
      // An internal constructor has no declaration.
      if (!signature.declaration || hasModifier(signature.declaration, hidden)) return;
      describeSignature(inside(place, index ? `${step}#${index}` : step), signature);
    });
  }
}

/** @type {(place: Place, signature: Signature) => void} */
function describeSignature(place, signature) {
  signature.parameters.forEach((parameter, index) => {
    const node = parameter.valueDeclaration;
    const position = node.dotDotDotToken ? `...${index}` : index;
    // A callback may ignore further arguments.
    if (!place.isInput && !node.dotDotDotToken && !checker.isOptionalParameter(node)) {
      print(inside(place, "()"), `requires argument ${index}`);
    }
    describe(inside(place, `(${position})`, !place.isInput), checker.getTypeOfSymbol(parameter));
  });
  describe(inside(place, "()"), signature.getReturnType());
}

print(rootOf("package"), `is named ${manifest.name}`);
for (const [path, target] of Object.entries(manifest.exports)) {
  for (const condition of typeof target === "string" ? ["default"] : Object.keys(target)) {
    print(rootOf("package"), `exports ${path} for ${condition}`);
  }
}
for (const name of Object.keys(load(manifest.name))) print(rootOf(name), "exists at run time");

const names = exportsOf(checker.getSymbolAtLocation(program.getSourceFile(entry)), "");
for (const [name, symbol] of names) if (!exported.has(symbol)) exported.set(symbol, name);
for (const [name, symbol] of names) {
  const { flags } = symbol;
  const value = rootOf(`typeof ${name}`);
  if (flags & ts.SymbolFlags.Value) describe(value, checker.getTypeOfSymbol(symbol));
  if (flags & ts.SymbolFlags.Type) print(rootOf(name), "is a type");
  if (flags & ts.SymbolFlags.Class || name.startsWith("api.")) describeExport(symbol, false);
}
// The compiler drops the name of a union inside another one, such as that of a handler's answer.
for (const [symbol, name] of exported) {
  if (symbol.flags & ts.SymbolFlags.Type && !described.has(name)) describeExport(symbol, true);
}
