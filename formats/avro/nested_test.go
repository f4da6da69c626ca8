package avro_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestRandomNestedRoundTrip(t *testing.T) {
	tier.Integration(t)
	server := registrytest.New(t)
	for seed := range uint64(60) {
		g := generator(seed)
		f := avro.Format{Registry: server.Client(), Subject: fmt.Sprint(seed), Create: true}
		rows := g.Batch(g.Schema(3), 30).NewSlice(3, 30)
		messages := nestedtest.Encode(t, f, rows)
		g.CheckDecoding(t, f, rows, messages)
		described, err := f.Describe(t.Context(), formats.Topic{})
		if err != nil {
			t.Fatal(err)
		}
		nestedtest.Equal(t, nestedtest.Decode(t, f, described, messages...), nestedtest.Lines(rows))
	}
}

func TestEvolutionAtDepth(t *testing.T) {
	server := registrytest.New(t)
	add := func(fields string) formats.SchemaID {
		return server.Add("t-value", registry.Schema{Text: `{"type":"record","name":"T","fields":[{"name":"items","type":
			["null",{"type":"array","items":{"type":"record","name":"I","fields":[` + fields + `]}}]}]}`})
	}
	old := add(`{"name":"gone","type":"string"},{"name":"n","type":"int"},{"name":"u","type":"string"}`)
	add(`{"name":"count","aliases":["n"],"type":"long"},{"name":"u","type":["string","long"]},
		{"name":"tags","type":{"type":"array","items":"int"},"default":[7]}`)
	want(t, rowsOf(t, avro.Format{Registry: server.Client()}, formats.Topic{Name: "t"},
		append(header(old), "\x02\x02\x02x\x06\x021\x00"...)), `items=[{"count":3,"u":"1","tags":[7]}]`)
}

const chain = `{"type":"record","name":"N","fields":[{"name":"next","type":["null","N"]}]}`

func withField(schema string) string {
	return `{"type":"record","name":"T","fields":[{"name":"v","type":` + schema + `}]}`
}

// A value either survives a given schema or is refused.
func TestGivenSchemas(t *testing.T) {
	const ints = `{"type":"array","items":"int"}`
	const cents = `"type":"record","fields":[{"name":"c","type":"long"}]}`
	const mixed = `["null",{"name":"A",` + cents + `,{"name":"B",` + cents + `,"double","bytes","string"]`
	for _, c := range []struct{ schema, typ, good, bad string }{
		{ints, "int64[]", `[] [1,2]`, `[null] [3000000000]`},
		{`["string",` + ints + `]`, "int64[]", `[1]`, `[null]`},
		{chain, "json", `{"next":{"next":null}}`, `{"next":1} {"other":null}`},
		{mixed, "json", `{"B":{"c":1}} 1.5 "AA==" "1" {"bytes":"AA=="}`, `{"c":1} {"A":{"c":"1"}} true 9007199254740993`},
	} {
		f := avro.Format{Schema: withField(c.schema)}
		for _, v := range strings.Fields(c.good) {
			want(t, rowsOf(t, f, formats.Topic{}, nestedtest.Encode(t, f, nestedtest.Row("v", c.typ, v))...), "v="+v)
		}
		for _, v := range strings.Fields(c.bad) {
			if nestedtest.Encode(t, f, nestedtest.Row("v", c.typ, v)) != nil {
				t.Errorf("%s accepts %s", c.schema, v)
			}
		}
	}
}

func TestLastMapEntryWins(t *testing.T) {
	f := avro.Format{Schema: `{"type":"map","values":"int"}`}
	want(t, rowsOf(t, f, formats.Topic{}, []byte("\x04\x02a\x02\x02b\x04\x02\x02a\x06\x00")), `value={"a":3,"b":2}`)
}

func TestExcessiveValues(t *testing.T) {
	laughs := `{"type":"record","name":"L0","fields":[]}`
	for i := range 40 {
		laughs = fmt.Sprintf(`{"type":"record","name":"L%d","fields":[{"name":"a","type":%s},{"name":"b","type":"L%d"}]}`,
			i+1, laughs, i)
	}
	laughs = strings.Replace(laughs, `"fields":[]`, `"fields":[{"name":"`+strings.Repeat("x", 1<<16)+`","type":"null"}]`, 1)
	for schema, message := range map[string][]byte{
		`{"type":"array","items":"null"}`: append(binary.AppendVarint(nil, 1e9), 0),
		chain:                             append(bytes.Repeat([]byte{2}, 1e6), 0),
		laughs:                            {},
	} {
		got := rowsOf(t, avro.Format{Schema: withField(schema)}, formats.Topic{}, message)[0]
		if !strings.Contains(got, "too large") && !strings.Contains(got, "nested deeper") {
			t.Errorf("%.50s: got %.100s", schema, got)
		}
	}
}

// generator omits local timestamps, which an inferred schema reads as instants, and unbounded
// numerics, which it reads as strings.
func generator(seed uint64) *nestedtest.Generator {
	g := nestedtest.New(seed)
	g.Leaves = slices.DeleteFunc(g.Leaves, func(t arrow.DataType) bool {
		// An Avro schema describes these as other types.
		return arrow.TypeEqual(t, types.Timestamp) || types.IsBigNumeric(t) || types.IsJSONText(t)
	})
	return g
}

func TestUnknownNestedFields(t *testing.T) {
	f := avro.Format{Schema: withField(`{"type":"array","items":` + orderV1 + `}`)}
	schema := nestedtest.Row("v", "struct(id int32)[]", "").Schema()
	d, err := f.NewDecoder(t.Context(), formats.Topic{Described: schema}, formats.Columns(schema))
	must(t, err)
	want(t, decode(t, d, schema, []byte{2, 2, 0, 0}), `v=[{"id":1}]`)
	want(t, []string{fmt.Sprint(formats.TakeUnknown(d))}, "map[v[].store:1]")
}
