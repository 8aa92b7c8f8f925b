// Generate writes the Go types of the agent's JSON documents: generate OPENAPI OUTPUT
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/format"
	"log"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// roots are the schemas that the client uses. Those that they refer to are generated too.
var roots = strings.Fields(`AnswerLine AnswerReceipt Attach AttachedLine CallLine Coordinator
	Evidence FailedShards Failure Health Join LeftLedgers LockLine Locks Members Offered Rings
	Services ShardGroups ShardLine ShardTable ShardTokens Status StreamData WrittenLedger`)

// internal are the schemas that programs never see.
var internal = strings.Fields(`AnswerLine AnswerReceipt Attach AttachedLine CallLine Check
	FailedShard FailedShards Failure Health Join LockLine Locks Offered ShardGroups ShardLine
	ShardToken ShardTokens`)

// renamed frees the short names for the handles.
var renamed = map[string]string{
	"App": "AppInfo", "Lock": "LockInfo", "Shard": "ShardInfo", "StreamData": "Event",
}

var initialisms = strings.Fields("ca dns http id pid rtt tcp")

type schema struct {
	Ref                  string `json:"$ref"`
	Description, Format  string
	Type                 any
	Enum                 []any
	Properties           map[string]*schema
	Required             []string
	Items                *schema
	AnyOf, OneOf         []*schema
	AdditionalProperties json.RawMessage
}

type generator struct {
	schemas map[string]*schema
	// types has the source of each schema that was reached.
	types map[string]string
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: generate OPENAPI OUTPUT")
	}
	source, err := generate(os.Args[1])
	if err == nil {
		err = os.WriteFile(os.Args[2], source, 0o644)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func generate(openapi string) ([]byte, error) {
	text, err := os.ReadFile(openapi)
	if err != nil {
		return nil, err
	}
	var api struct {
		Components struct{ Schemas map[string]*schema }
	}
	if err := json.Unmarshal(text, &api); err != nil {
		return nil, err
	}
	g := generator{api.Components.Schemas, map[string]string{}}
	for _, name := range roots {
		g.define(name)
	}
	var out bytes.Buffer
	out.WriteString("// Code generated from openapi.json by go generate. DO NOT EDIT.\n\n")
	out.WriteString("package muster\n\nimport (\n\"encoding/json\"\n\"time\"\n)\n\n")
	out.WriteString("// The types of an [Event]. A newer agent may send others.\nconst (\n")
	for _, variant := range g.schemas["StreamData"].OneOf {
		values := g.schemas[path.Base(variant.Ref)].Properties["type"].Enum
		if values == nil {
			values = []any{"reset"}
		}
		for _, value := range values {
			fmt.Fprintf(&out, "Event%s = %q\n", camelCase(value.(string)), value)
		}
	}
	out.WriteString(")\n")
	for _, name := range slices.Sorted(maps.Keys(g.types)) {
		out.WriteString(g.types[name])
	}
	return format.Source(out.Bytes())
}

// define generates a struct once, and returns its name.
func (g generator) define(name string) string {
	goName := cmp.Or(renamed[name], name)
	if slices.Contains(internal, name) {
		goName = strings.ToLower(name[:1]) + name[1:]
	}
	if _, isKnown := g.types[name]; isKnown {
		return goName
	}
	g.types[name] = ""
	s := g.flatten(g.schemas[name])
	source := "\n" + comment(goName+": "+s.Description) + "type " + goName + " struct {\n"
	for _, key := range slices.Sorted(maps.Keys(s.Properties)) {
		property := s.Properties[key]
		tag, isOptional := key, !slices.Contains(s.Required, key)
		if isOptional {
			tag += ",omitempty"
		}
		goType := g.typeOf(key, property, isOptional)
		source += comment(property.Description + values(property))
		source += fmt.Sprintf("%s %s `json:%q`\n", camelCase(key), goType, tag)
	}
	if name == "StreamData" {
		source += "// The whole document, with any fields that a newer agent has added.\n"
		source += "Raw json.RawMessage `json:\"-\"`\n"
	}
	g.types[name] = source + "}\n"
	return goName
}

// flatten turns a union into one object with the optional fields of all variants.
func (g generator) flatten(s *schema) *schema {
	if s.OneOf == nil {
		return s
	}
	union := &schema{Description: s.Description, Properties: map[string]*schema{}}
	for _, variant := range slices.Backward(s.OneOf) {
		maps.Copy(union.Properties, g.schemas[path.Base(variant.Ref)].Properties)
	}
	if kind := union.Properties["type"]; kind != nil {
		union.Properties["type"] = &schema{Description: kind.Description, Type: kind.Type}
	}
	return union
}

// typeOf maps null and absence to the zero value, except for objects and where zero has a meaning.
func (g generator) typeOf(key string, s *schema, isOptional bool) string {
	kind := s.Type
	if nullable, ok := kind.([]any); ok {
		kind = nullable[0]
	}
	switch {
	case s.AnyOf != nil:
		return g.typeOf(key, s.AnyOf[0], true)
	case s.Ref != "" && isOptional:
		return "*" + g.define(path.Base(s.Ref))
	case s.Ref != "":
		return g.define(path.Base(s.Ref))
	case kind == "array":
		return "[]" + g.typeOf(key, s.Items, false)
	case kind == "object":
		var value schema
		if err := json.Unmarshal(s.AdditionalProperties, &value); err != nil {
			log.Fatalf("%s is not a map: give it a schema of its own", key)
		}
		return "map[string]" + g.typeOf(key, &value, false)
	case s.Format == "date-time":
		return "time.Time"
	case strings.HasSuffix(key, "_base64"):
		return "[]byte"
	case key == "tcp" || key == "asked" && kind == "integer":
		return "*" + g.typeOf("", s, false)
	case s.Format == "int64" && !slices.Contains([]string{"shard", "shards", "count"}, key):
		return "uint64"
	}
	goType, ok := map[any]string{
		"integer": "int", "number": "float64", "boolean": "bool", "string": "string",
	}[kind]
	if !ok {
		log.Fatalf("%s has the unsupported type %v", key, kind)
	}
	return goType
}

func camelCase(name string) string {
	var result string
	for _, word := range strings.Split(strings.ReplaceAll(name, "-", "_"), "_") {
		if slices.Contains(initialisms, word) {
			word = strings.ToUpper(word)
		}
		result += strings.ToUpper(word[:1]) + word[1:]
	}
	return result
}

// values lists an enum, unless its description already does.
func values(s *schema) string {
	var words []string
	isDescribed := true
	for _, value := range s.Enum {
		if word, ok := value.(string); ok {
			words = append(words, word)
			isDescribed = isDescribed && strings.Contains(s.Description, "`"+word+"`")
		}
	}
	if isDescribed {
		return ""
	}
	return " Known values: " + strings.Join(words, ", ") + "."
}

func comment(text string) string {
	var lines string
	line := "//"
	for _, word := range strings.Fields(text) {
		if len(line)+len(word) >= 96 {
			lines, line = lines+line+"\n", "//"
		}
		line += " " + word
	}
	if line == "//" {
		return ""
	}
	return lines + line + "\n"
}
