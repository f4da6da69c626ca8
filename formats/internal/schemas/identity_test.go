package schemas_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

// evolution is a subject that changes after a job's first start.
type evolution struct {
	before, after []string // its versions
	columns       string   // declared, as in "a int64; b string"; empty: those of the first start
	table         bool
	body          string // of a message with the last version, or with the version that writer numbers
	writer        int
	want          string // the row, "bad" or "stop"
	removed       string // the column that the decoder must report
}

// check decodes the message while the job is running, and again after a restart.
func (e evolution) check(t *testing.T, language registry.Language, format func(registry.Registry) formats.Format) {
	server := registrytest.New(t)
	f, topic := format(server.Client()), formats.Topic{Name: "t", Table: e.table}
	var declared []arrow.Field
	for column := range strings.SplitSeq(e.columns, "; ") {
		if name, typeName, ok := strings.Cut(column, " "); ok {
			declared = append(declared, arrow.Field{Name: name, Type: types.Named(typeName), Nullable: true})
			topic.Columns = arrow.NewSchema(declared, nil)
		}
	}
	var ids []formats.SchemaID
	add := func(versions []string) {
		for _, text := range versions {
			ids = append(ids, server.Add("t-value", registry.Schema{Type: language, Text: text}))
		}
	}
	add(e.before)
	first, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	add(e.after)
	topic.Described = first
	now, err := f.Describe(t.Context(), topic)
	recorded := connectors.IdentityOf(first)
	if err = errors.Join(err, recorded.Compare(connectors.IdentityOf(now), first)); err != nil {
		t.Fatal(err)
	}
	message := append(formats.AppendSchemaHeader(nil, ids[(len(ids)+e.writer-1)%len(ids)]), e.body...)
	for _, identity := range []connectors.Identity{recorded, recorded.Update(connectors.IdentityOf(now))} {
		topic.Described = connectors.WithIdentity(first, identity)
		d, err := f.NewDecoder(t.Context(), topic, formats.Columns(first))
		if err != nil {
			t.Fatal(err)
		}
		var got string
		to := batch.NewBuilder(first)
		switch err = d.Decode(t.Context(), to, message); {
		case err == nil:
			got = nestedtest.Lines(array.NewRecordBatch(first, to.Build(), 1))[0]
		case formats.AsBad(err) != nil:
			got = "bad"
		case errors.As(err, new(*connectors.ChangeError)):
			got = "stop"
		}
		if got != e.want {
			t.Errorf("got %s (%v), want %s", got, err, e.want)
		}
		if removed := slices.Collect(maps.Keys(formats.TakeRemoved(d))); strings.Join(removed, " ") != e.removed {
			t.Errorf("the removed columns are %q, want %q", removed, e.removed)
		}
	}
}

// record returns an Avro record. Its name and fields have the form NAME, NAME<ALIAS or NAME<ALIAS=TYPE.
func record(name string, fields ...string) string {
	named := func(text string) string {
		if name, alias, ok := strings.Cut(text, "<"); ok {
			return fmt.Sprintf(`"name":%q,"aliases":[%q]`, name, alias)
		}
		return fmt.Sprintf(`"name":%q`, text)
	}
	for i, f := range fields {
		name, typeName, ok := strings.Cut(f, "=")
		if !ok {
			typeName = `"long"`
		}
		fields[i] = fmt.Sprintf(`{%s,"type":%s}`, named(name), typeName)
	}
	return fmt.Sprintf(`{"type":"record",%s,"fields":[%s]}`, named(name), strings.Join(fields, ","))
}

func versions(texts ...string) []string { return texts }

func TestAvroIdentity(t *testing.T) {
	a, b, c := record("s.R", "a"), record("s.R", "b<a"), record("s.R", "c<b")
	list := func(field string) string {
		return `{"type":"array","items":` + record("I", field) + `}`
	}
	union := "[" + a + "," + record("s.V", "v") + "]"
	for name, e := range map[string]evolution{
		"renamed":             {before: versions(a), after: versions(b), body: "\x02", want: `{"a":1}`},
		"renamed twice":       {before: versions(a), after: versions(b, c), body: "\x02", want: `{"a":1}`},
		"renamed twice since": {before: versions(a, b, c), writer: 1, body: "\x02", want: `{"c":1}`},
		"both names":          {before: versions(a, b), columns: "a int64; b int64", body: "\x02", want: `{"a":1,"b":1}`},
		"no schema at first":  {after: versions(a, b), columns: "a int64", body: "\x02", want: `{"a":1}`},
		"renamed at depth": {before: versions(record("R", "l="+list("x"))),
			after: versions(record("R", "m<l="+list("y<x")), record("R", "m="+list("z<y"))), body: "\x02\x06\x00",
			want: `{"l":[{"x":3}]}`},
		"removed from events": {before: versions(a), after: versions(record("s.R", "z")), body: "\x02", want: "stop"},
		"removed with a default": {before: versions(record("s.R", `a="long","default":7`)),
			after: versions(record("s.R", "z")), body: "\x02", want: `{"a":7}`, removed: "a"},
		"removed before the first start": {before: versions(a, record("s.R", "z")), columns: "a int64", body: "\x02",
			want: `{"a":null}`, removed: "a"},
		"removed from a table": {before: versions(a), after: versions(record("s.R", "z")), table: true, body: "\x02",
			want: "stop"},
		"added to a table": {before: versions(a, record("s.R", "a", "z")), writer: 1, table: true, body: "\x02",
			want: `{"a":1,"z":null}`},
		"other record":      {before: versions(a), after: versions(record("s.Q", "a")), body: "\x02", want: "bad"},
		"record with alias": {before: versions(a), after: versions(record("s.Q<R", "a")), body: "\x02", want: `{"a":1}`},
		"record moved":      {before: versions(a), after: versions(record("n.R", "a")), body: "\x02", want: `{"a":1}`},
		"all types": {before: versions(a), after: versions(record("s.Q", "a")), columns: "_type string", body: "\x02",
			want: `{"a":1,"_type":"s.Q"}`},
		"union":                      {before: versions(union), body: "\x02\x04", want: `{"a":null,"v":2,"_type":"s.V"}`},
		"union, one column":          {before: versions(union), columns: "a int64", body: "\x00\x04", want: `{"a":2}`},
		"union as json":              {before: versions(union), columns: "e json", body: "\x02\x04", want: `{"e":{"s.V":{"v":2}}}`},
		"becomes a union":            {before: versions(a), after: versions(union), body: "\x00\x04", want: `{"a":2}`},
		"becomes a union, other one": {before: versions(a), after: versions(union), body: "\x02\x04", want: "bad"},
	} {
		t.Run(name, func(t *testing.T) {
			e.check(t, registry.Avro, func(r registry.Registry) formats.Format { return avro.Format{Registry: r} })
		})
	}
}

func TestProtobufIdentity(t *testing.T) {
	file := func(fields, others string) string {
		return `syntax = "proto3"; package s; message R { ` + fields + ` } ` + others
	}
	a, b := file("int64 a = 1;", ""), file("int64 b = 1;", "")
	two := file("int64 a = 1;", "message Q { int64 q = 1; int64 a = 2; }")
	for name, e := range map[string]evolution{
		"renamed":            {before: versions(a), after: versions(b), body: "\x00\x08\x01", want: `{"a":1}`},
		"renamed since":      {before: versions(a, b), writer: 1, body: "\x00\x08\x01", want: `{"b":1}`},
		"both names":         {before: versions(a, b), columns: "a int64; b int64", body: "\x00\x08\x01", want: `{"a":1,"b":1}`},
		"no schema at first": {after: versions(a, b), columns: "a int64", body: "\x00\x08\x01", want: `{"a":1}`},
		"names swapped": {before: versions(file("int64 a = 1; int64 b = 2;", "")),
			after: versions(file("int64 b = 1; int64 a = 2;", "")), body: "\x00\x08\x01\x10\x02", want: `{"a":1,"b":2}`},
		"name reused": {before: versions(a), after: versions(file("int64 a = 2;", "")), body: "\x00\x10\x01", want: "stop"},
		"renamed at depth": {before: versions(file("map<string, I> m = 1;", "message I { int64 x = 1; }")),
			after: versions(file("map<string, J> n = 1;", "message J { int64 y = 1; }")),
			body:  "\x00\x0a\x07\x0a\x01k\x12\x02\x08\x03", want: `{"m":{"k":{"x":3}}}`},
		"removed from events": {before: versions(a), after: versions(file("int64 z = 2;", "")), body: "\x00",
			want: `{"a":null}`, removed: "a"},
		"removed from a table": {before: versions(a), after: versions(file("int64 z = 2;", "")), table: true,
			body: "\x00", want: "stop"},
		"other type": {before: versions(a), after: versions(two), body: "\x02\x02\x10\x01", want: "bad"},
		"type removed": {before: versions(a), after: versions(`syntax = "proto3"; message Q { int64 a = 1; }`),
			body: "\x00", want: "bad"},
		"all types": {before: versions(two), columns: "a int64; _type string", body: "\x02\x02\x08\x05\x10\x01",
			want: `{"a":1,"_type":"s.Q"}`},
	} {
		t.Run(name, func(t *testing.T) {
			e.check(t, registry.Protobuf, func(r registry.Registry) formats.Format { return protobuf.Format{Registry: r} })
		})
	}
}

// Readers follow field numbers, so a sink must not renumber its fields when a column goes.
func TestCreatedProtobufKeepsNumbers(t *testing.T) {
	client := registrytest.New(t).Client()
	for _, names := range []string{"a b _a", "b", "d b", "d b"} {
		var fields []arrow.Field
		for name := range strings.FieldsSeq(names) {
			fields = append(fields, arrow.Field{Name: name, Type: types.Int64})
		}
		f := protobuf.Format{Registry: client, Create: true}
		if _, err := f.NewEncoder(t.Context(), formats.Topic{Name: "t"}, arrow.NewSchema(fields, nil)); err != nil {
			t.Fatal(err)
		}
	}
	numbers, _ := client.Versions(t.Context(), "t-value")
	latest, err := client.Latest(t.Context(), "t-value")
	if len(numbers) != 3 || !strings.Contains(latest.Text, " b = 2;") || !strings.Contains(latest.Text, " d = 4;") {
		t.Errorf("the last of %d versions is %s (%v)", len(numbers), latest.Text, err)
	}
}
