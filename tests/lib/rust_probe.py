"""Writes a Rust file that uses every public item of a crate as a program may: it compiles as long as all are there.

The items are read from rustdoc's JSON, whose kinds are those of the crate `rustdoc-types`. What no program can name,
for its type is in no public module, is left out.
"""
import collections
import dataclasses
import re
import typing

Json = dict[str, typing.Any]

HEAD = """\
// What a program written against this release may use, item by item: swim/tests/promises.rs compiles it. What is to go is
// called deprecated first, and stays. Written by `tests/promises --take`.
"""

# What every type has by itself, or shows only in the traits of its fields.
AUTOMATIC = {"StructuralPartialEq", "Freeze", "Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"}


class Unnameable(Exception):
    """A type that no program can write down."""


@dataclasses.dataclass
class Crate:
    """The items of a crate, and how a program names them."""

    index: dict[str, Json]
    paths: dict[str, Json]
    names: dict[int, str] = dataclasses.field(default_factory=dict)

    @classmethod
    def read(cls, said: Json) -> "Crate":
        crate = cls(said["index"], said["paths"])
        root = crate.item(said["root"])
        waiting = collections.deque([(root, str(root["name"]))])
        while waiting:
            module, path = waiting.popleft()
            for number in module["inner"]["module"]["items"]:
                item = crate.item(number)
                shown = item["inner"].get("use")
                name, target = (shown["name"], shown["id"]) if shown else (item["name"], number)
                if target is None or str(target) not in crate.index:
                    continue
                if shown and shown["is_glob"]:
                    waiting.append((crate.item(target), path))
                    continue
                crate.names.setdefault(target, f"{path}::{name}")
                if "module" in crate.item(target)["inner"]:
                    waiting.append((crate.item(target), f"{path}::{name}"))
        return crate

    def item(self, number: int) -> Json:
        return self.index[str(number)]

    def path(self, said: Json) -> str:
        """A path with its arguments."""
        number = said["id"]
        if number in self.names:
            name = self.names[number]
        elif str(number) in self.index or str(number) not in self.paths:
            raise Unnameable(said["path"])
        else:
            name = "::" + "::".join(public(self.paths[str(number)]["path"]))
        return name + self.arguments(said.get("args"))

    def arguments(self, said: Json | None) -> str:
        if not said:
            return ""
        if "parenthesized" in said:
            inside = said["parenthesized"]
            output = inside.get("output")
            words = ", ".join(self.type(one) for one in inside["inputs"])
            return f"({words})" + (f" -> {self.type(output)}" if output else "")
        inside = said["angle_bracketed"]
        words = [self.argument(one) for one in inside["args"]]
        for bound in inside["constraints"]:
            binding = bound["binding"]
            if "equality" in binding:
                words.append(f"{bound['name']} = {self.type(binding['equality']['type'])}")
            else:
                words.append(f"{bound['name']}: {self.bounds(binding['constraint'])}")
        return f"<{', '.join(words)}>" if words else ""

    def argument(self, said: Json) -> str:
        if "lifetime" in said:
            return str(said["lifetime"])
        return self.type(said["type"]) if "type" in said else str(said["const"]["expr"])

    def bounds(self, said: list[Json]) -> str:
        words = []
        for bound in said:
            if "trait_bound" in bound:
                mark = "?" if bound["trait_bound"]["modifier"] == "maybe" else ""
                words.append(mark + self.path(bound["trait_bound"]["trait"]))
            elif "outlives" in bound:
                words.append(bound["outlives"])
            else:
                words.append("use<" + ", ".join(one.get("lifetime") or one["param"] for one in bound["use"]) + ">")
        return " + ".join(words)

    def type(self, said: Json) -> str:
        ((kind, inner),) = said.items()
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive":
                return str(inner)
            case "tuple":
                return f"({''.join(self.type(one) + ', ' for one in inner)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                mark = f"{inner['lifetime']} " if inner["lifetime"] else ""
                return f"&{mark}{'mut ' if inner['is_mutable'] else ''}{self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                return "dyn " + " + ".join(self.path(one["trait"]) for one in inner["traits"])
            case "function_pointer":
                inputs, output = inner["sig"]["inputs"], inner["sig"]["output"]
                words = ", ".join(self.type(one) for _, one in inputs)
                return f"fn({words})" + (f" -> {self.type(output)}" if output else "")
            case _:
                raise Unnameable(kind)

    def function(self, item: Json, owner: str) -> str:
        """One that only calls it, with the same signature."""
        signature = item["inner"]["function"]["sig"]
        generics = item["inner"]["function"]["generics"]
        given = [(f"p{place}", self.type(kind)) for place, (_, kind) in enumerate(signature["inputs"])]
        kinds = [(one["name"], one["kind"]) for one in generics["params"]]
        marks = [f"{name}: {self.bounds(kind['type']['bounds'])}" for name, kind in kinds
                 if "type" in kind and not kind["type"]["is_synthetic"]]
        marks = [name for name, kind in kinds if "lifetime" in kind] + marks
        output = f" -> {self.type(signature['output'])}" if signature["output"] else ""
        if [name for name, _ in signature["inputs"]][:1] == ["self"] and "&" in output:
            # As in the method, what it gives is borrowed from the first.
            marks = ["'me", *marks]
            given[0] = ("p0", re.sub("^&(?!')", "&'me ", given[0][1]))
            output = re.sub("&(?!')", "&'me ", output)
        call = f"{owner}::{item['name']}({', '.join(name for name, _ in given)})"
        words = ", ".join(f"{name}: {kind}" for name, kind in given).replace("Self", owner)
        generic = f"<{', '.join(marks)}>" if marks else ""
        return f"fn _{item['name']}{generic}({words}){output.replace('Self', owner)} {{ {call} }}"

    def uses(self, number: int, name: str) -> typing.Iterator[str]:
        """Each line, in a block of its own, uses one thing about an item."""
        item = self.item(number)
        ((kind, inner),) = item["inner"].items()
        if kind == "constant":
            yield f"const _: {self.type(inner['type'])} = {name};"
        elif kind == "function":
            yield self.function(item, name.rpartition("::")[0])
        elif kind == "struct":
            yield from self.fields(name, inner["kind"])
        elif kind == "enum":
            for variant in map(self.item, inner["variants"]):
                yield from self.variant(name, variant)
        elif kind not in ("module", "macro", "trait", "type_alias"):
            raise Unnameable(kind)
        if kind in ("struct", "enum"):
            for made in map(self.item, inner["impls"]):
                yield from self.made(name, made["inner"]["impl"])

    def fields(self, name: str, kind: Json | str) -> typing.Iterator[str]:
        plain = isinstance(kind, dict) and kind.get("plain")
        numbers = plain["fields"] if plain else kind.get("tuple", []) if isinstance(kind, dict) else []
        for place, number in enumerate(numbers):
            if number is None or self.item(number)["visibility"] != "public":
                continue
            field = self.item(number)
            shown = field["name"] or place
            yield f"fn _of(it: &{name}) {{ let _: &{self.type(field['inner']['struct_field'])} = &it.{shown}; }}"

    def variant(self, name: str, variant: Json) -> typing.Iterator[str]:
        kind, shown = variant["inner"]["variant"]["kind"], f"{name}::{variant['name']}"
        if kind == "plain":
            yield f"const _: {name} = {shown};"
            return
        numbers = kind["tuple"] if "tuple" in kind else kind["struct"]["fields"]
        for place, number in enumerate(numbers):
            field = self.item(number)
            part = place if "tuple" in kind else field["name"]
            type_ = self.type(field["inner"]["struct_field"])
            yield f"fn _of(it: &{name}) {{ if let {shown} {{ {part}: it, .. }} = it {{ let _: &{type_} = it; }} }}"

    def made(self, name: str, said: Json) -> typing.Iterator[str]:
        """What a type can do: its own functions, and the traits that it has."""
        if said["is_synthetic"] or said["blanket_impl"]:
            return
        if said["trait"] is None:
            for item in map(self.item, said["items"]):
                if "function" in item["inner"] and item["visibility"] == "public":
                    yield self.function(item, name)
                elif "assoc_const" in item["inner"]:
                    yield f"const _: {self.type(item['inner']['assoc_const']['type'])} = {name}::{item['name']};"
        elif said["trait"]["path"].rpartition("::")[2] not in AUTOMATIC and not said["generics"]["params"]:
            yield f"fn _is() where {name}: {self.path(said['trait'])} {{}}"


def public(path: list[str]) -> list[str]:
    """Crates show what lies in private modules of theirs further up."""
    root, *modules, name = path
    if root in ("alloc", "core", "std"):
        return ["std", *modules[:1], name]
    return ["serde" if root == "serde_core" else root, name]


def probe(said: Json) -> str:
    """The file, from what rustdoc said of a crate."""
    crate = Crate.read(said)
    blocks = []
    for number, name in sorted(crate.names.items(), key=lambda one: one[1]):
        lines = [f"use {name} as _;"]
        try:
            for line in crate.uses(number, name):
                lines.append(line)
        except Unnameable as why:
            lines.append(f"/* {why} cannot be named */")
        blocks.append("".join(f"const _: () = {{ {line} }};\n" for line in dict.fromkeys(lines)))
    return HEAD + "\n" + "\n".join(blocks)
