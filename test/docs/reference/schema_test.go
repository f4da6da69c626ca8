package reference

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/arrow/types"
)

type object = map[string]any

func ref(name string) object { return object{"$ref": "#/definitions/" + name} }

// schema completes testdata/structure.yaml with the connectors and formats.
func (c catalog) schema(t *testing.T) string {
	var root object
	if err := yaml.Unmarshal([]byte(read(t, "testdata/structure.yaml")), &root); err != nil {
		t.Fatal(err)
	}
	definitions := root["definitions"].(object)
	add := func(to, suffix string, options []option) {
		for _, o := range options {
			definitions[o.name+suffix] = o.schema()
			definitions[to].(object)["properties"].(object)[o.name] = ref(o.name + suffix)
		}
	}
	add("source", "_source", c.sources)
	add("then", "_source", c.sources)
	add("source", "", c.everySource)
	add("dead_letters", "_dead_letters", c.sinks)
	add("mirror", "", c.everyMirror)
	add("mirror_from", "_database", c.databases)
	add("mirror_to", "_mirror", c.mirrorSinks())
	for _, o := range c.sinks {
		o.options = slices.Concat(o.options, c.everySink)
		add("sink", "_sink", []option{o})
	}

	names, formats := []string{}, object{}
	for _, o := range c.formats {
		names, formats[o.name] = append(names, o.name), option{options: o.options}.schema()
	}
	definitions["format"] = object{"anyOf": []any{object{"enum": names}, ref("parameter"),
		object{"type": "object", "properties": formats, "additionalProperties": false, "maxProperties": 1}}}
	definitions["type_name"] = object{"type": "string", "examples": strings.Split(types.AllNames(), ", ")}

	text, err := json.MarshalIndent(root, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text) + "\n"
}

var kindDefinitions = map[kind]string{
	stringKind: "scalar", characterKind: "scalar", boolKind: "boolean", numberKind: "count", durationKind: "duration",
	listKind: "list", mapKind: "mapping", columnsKind: "columns", formatKind: "format",
}

func (o option) schema() object {
	var forms []object
	if len(o.options) > 0 || len(o.kinds)+len(o.words) == 0 {
		properties := object{}
		for _, child := range o.options {
			properties[child.name] = child.schema()
		}
		forms = append(forms,
			object{"type": []string{"object", "null"}, "properties": properties, "additionalProperties": false})
	}
	if o.shorthand != "" {
		forms = append(forms, object{"type": "string"})
	}
	if len(o.words) > 0 {
		forms = append(forms, object{"enum": o.words}, ref("parameter"))
	}
	for _, k := range o.kinds {
		forms = append(forms, ref(kindDefinitions[k]))
	}
	out := object{"anyOf": forms}
	if len(forms) == 1 && forms[0]["$ref"] == nil { // draft 7 ignores a description beside $ref
		out = maps.Clone(forms[0])
	}
	if o.meaning != "" {
		out["description"] = o.meaning
	}
	if len(o.examples) > 0 {
		out["examples"] = o.examples
	}
	return out
}
