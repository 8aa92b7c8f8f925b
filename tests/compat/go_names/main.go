// Prints the interface of the Go module in a directory, as the facts that clients.py compares.
package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: go run . DIRECTORY")
	}
	module := load(os.Args[1])
	fmt.Printf("package %s: is imported as %s\n", module.Name(), module.Path())
	for _, name := range module.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		switch object := module.Scope().Lookup(name).(type) {
		case *types.Const:
			fmt.Printf("%s: is const %s = %s\n", name, spell(object.Type()), object.Val().ExactString())
		case *types.Var:
			fmt.Printf("%s: is var %s\n", name, spell(object.Type()))
		case *types.Func:
			fmt.Printf("%s: is %s\n", name, spell(object.Type()))
		case *types.TypeName:
			printType(name, object.Type())
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// load type-checks the package in the root of a module.
func load(directory string) *types.Package {
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range must(build.ImportDir(directory, 0)).GoFiles {
		files = append(files, must(parser.ParseFile(positions, filepath.Join(directory, name), nil, 0)))
	}
	manifest := must(os.ReadFile(filepath.Join(directory, "go.mod")))
	path := regexp.MustCompile(`(?m)^module (\S+)`).FindSubmatch(manifest)[1]
	config := types.Config{Importer: importer.Default(), IgnoreFuncBodies: true}
	return must(config.Check(string(path), positions, files, nil))
}

func printType(name string, t types.Type) {
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		fmt.Printf("%s: is type struct\n", name)
		printFields(name, underlying, "field")
	case *types.Interface:
		fmt.Printf("%s: is type interface\n", name)
		for i := range underlying.NumMethods() {
			fmt.Printf("%s: requires %s\n", name, underlying.Method(i).Name())
		}
	default:
		fmt.Printf("%s: is type %s\n", name, spell(underlying))
	}
	printMethods(name, t)
	printMethods("(*"+name+")", types.NewPointer(t))
}

// printFields marks promoted fields, because a composite literal cannot set them.
func printFields(name string, fields *types.Struct, kind string) {
	for i := range fields.NumFields() {
		field := fields.Field(i)
		if field.Exported() {
			fmt.Printf("%s.%s: is %s %s\n", name, field.Name(), kind, spell(field.Type()))
		}
		inner := field.Type()
		if pointer, ok := inner.(*types.Pointer); ok {
			inner = pointer.Elem()
		}
		if embedded, ok := inner.Underlying().(*types.Struct); ok && field.Embedded() {
			printFields(name, embedded, "promoted field")
		}
	}
}

func printMethods(receiver string, t types.Type) {
	methods := types.NewMethodSet(t)
	for i := range methods.Len() {
		if method := methods.At(i).Obj(); method.Exported() {
			fmt.Printf("%s.%s: is %s\n", receiver, method.Name(), spell(method.Type()))
		}
	}
}

// spell omits the names of parameters and results, on which no program depends.
func spell(t types.Type) string {
	signature, ok := t.(*types.Signature)
	if !ok {
		return types.TypeString(t, nil)
	}
	text := "func" + spellList(signature.Params(), signature.Variadic())
	if signature.Results().Len() > 0 {
		text += " " + spellList(signature.Results(), false)
	}
	return text
}

func spellList(list *types.Tuple, isVariadic bool) string {
	parts := make([]string, list.Len())
	for i := range parts {
		parts[i] = spell(list.At(i).Type())
		if isVariadic && i == len(parts)-1 {
			parts[i] = "..." + strings.TrimPrefix(parts[i], "[]")
		}
	}
	return "(" + strings.Join(parts, ", ") + ")"
}
