package jsonschema_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/jsonschema"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

func formatOf(t *testing.T, schema string) formats.Format {
	server := registrytest.New(t)
	server.Add("-value", registry.Schema{Type: registry.JSON, Text: schema})
	return formats.JSON{Schema: jsonschema.Registered{Registry: server.Client()}}
}

func TestColumns(t *testing.T) {
	columns, err := formatOf(t, `{"type": "object", "properties": {
		"id": {"type": "integer"},
		"day": {"oneOf": [{"type": "null"}, {"type": "string", "format": "date"}]},
		"either": {"type": ["string", "number"]},
		"items": {"type": "array", "items": {"$ref": "#/$defs/item"}}},
		"$defs": {"item": {"type": "object", "properties": {"ok": {"type": "boolean"}, "next": {"$ref": "#/$defs/item"}}}}}`,
	).Describe(t.Context(), formats.Topic{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range columns.Fields() {
		got = append(got, f.Name+" "+types.Name(f.Type))
	}
	nestedtest.Equal(t, got, []string{"id bigint", "day date", "either jsonb", "items struct(ok boolean, next jsonb)[]"})
}

func TestSinkFollowsTheSchema(t *testing.T) {
	f := formatOf(t, `{"type": "object", "additionalProperties": false, "properties": {"v": {"type": "object",
		"required": ["a"], "properties": {"a": {"type": "number"}, "b": {"type": "string"}}}}}`)
	const pair = "struct(a int64, b string)"
	if got := nestedtest.Encode(t, f, nestedtest.Row("v", pair, `{"a":1}`)); string(got[0]) != "\x00\x00\x00\x00\x01"+`{"v":{"a":1}}` {
		t.Errorf("a null in an optional property: %q", got)
	}
	if got := nestedtest.Encode(t, f, nestedtest.Row("v", pair, `{"b":"x"}`)); got != nil {
		t.Errorf("a null in a required property: %q", got)
	}
	for _, column := range []string{"w int64", "v int64", "v struct(b string)", "v struct(a string)"} {
		name, typeName, _ := strings.Cut(column, " ")
		_, err := f.NewEncoder(t.Context(), formats.Topic{}, nestedtest.Row(name, typeName, "").Schema())
		if base.KindOf(err) != base.Invalid {
			t.Errorf("column %s: %v", column, err)
		}
	}
}
