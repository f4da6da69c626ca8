package infer

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// inferred returns the type of space-separated values, and checks that they all decode as that type.
func inferred(t *testing.T, values string) arrow.DataType {
	var records [][]byte
	halves := []*Sample{New("a"), New()}
	for i, v := range strings.Fields(values) {
		if record, ok := jsontext.Valid([]byte(`{"a":` + v + `}`)); ok && utf8.Valid(record) {
			records = append(records, record)
			halves[i%2].JSON(record)
		}
	}
	halves[0].Merge(halves[1])
	schema := arrow.NewSchema(halves[0].Fields(), nil)
	d, _ := formats.JSON{}.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
	b := batch.NewBuilder(schema)
	for _, record := range records {
		if err := d.Decode(t.Context(), b, record); err != nil {
			t.Errorf("%s: %v", record, err)
		}
	}
	return schema.Field(0).Type
}

func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

var cases = map[string]string{
	`{"x":1} {"y":[true],"x":1.5} null {}`:            "struct(x float64, y bool[])",
	`[{"at":"2024-01-02T03:04:05"},null] []`:          "struct(at timestamp)[]",
	`{"x":null,"y":[],"z":{}}`:                        "struct(x string, y jsonb[], z jsonb)",
	`{"x":1,"y":[1,"a"],"z":[]} {"x":"1","z":{}}`:     "struct(x jsonb, y jsonb[], z jsonb)",
	`[[1],[]] [[2.5]]`:                                "float64[][]",
	`{"":1}`:                                          "map(string, int64)",
	numbered(50, `{"user%d":{"n":1}} `):               "map(string, struct(n int64))",
	numbered(2500, `{"user%d":1} `):                   "map(string, int64)",
	numbered(50, `{"s%[1]d":"x","n%[1]d":1} `):        "jsonb",
	strings.Repeat("[", 99) + strings.Repeat("]", 99): "jsonb" + strings.Repeat("[]", maxDepth),
}

func TestNestedTypes(t *testing.T) {
	for values, want := range cases {
		if got := types.Name(inferred(t, values)); got != types.Name(types.Named(want)) {
			t.Errorf("%.100s: %.200s, want %s", values, got, want)
		}
	}
}

func TestSchemaIsBounded(t *testing.T) {
	wide := "{" + numbered(300, `"f%d":1,`) + `"z":1}`
	if n := countTypes(inferred(t, "{"+numbered(200, `"g%d":`+wide+",")+`"z":1}`)); n > maxTypes {
		t.Errorf("%d types, want at most %d", n, maxTypes)
	}
}

func FuzzInfer(f *testing.F) {
	for values := range cases {
		f.Add(values[:min(len(values), 1000)])
	}
	f.Fuzz(func(t *testing.T, values string) { inferred(t, values) })
}
