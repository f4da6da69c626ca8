package protobuf

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rewritten passes a message through the Protobuf library. It returns nil for an invalid message.
func rewritten(f Format, message []byte) []byte {
	m := dynamicpb.NewMessage(f.Type)
	if unmarshal(proto.UnmarshalOptions{DiscardUnknown: true}, message, m) != nil {
		return nil
	}
	out, _ := proto.Marshal(m)
	return out
}

func TestRandomNestedRoundTrip(t *testing.T) {
	for seed := range uint64(60) {
		g := nestedtest.New(seed)
		g.Keys = append(g.Keys, types.Boolean, types.Binary, types.Date)
		rows := g.Batch(g.Schema(3), 30).NewSlice(3, 30)
		m, _, err := generate(formats.Topic{}, rows.Schema(), nil)
		must(t, err)
		f := Format{Type: m}
		messages := nestedtest.Encode(t, f, rows)
		for i := range messages {
			messages[i] = rewritten(f, messages[i])
		}
		g.CheckDecoding(t, f, rows, messages)
	}
}

func TestGeneratedSourceCompiles(t *testing.T) {
	tier.Full(t)
	g, dir := nestedtest.New(1), t.TempDir()
	g.Leaves = []arrow.DataType{types.Int64, types.String, types.JSON, types.TimestampTZ}
	rows := g.Batch(g.Schema(30), 30)
	m, source, err := generate(formats.Topic{}, rows.Schema(), nil)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "a.proto"), []byte(source), 0o600))
	protoc := exec.Command("protoc", "--include_imports", "--descriptor_set_out=a.pb", "a.proto")
	protoc.Dir, protoc.Stderr = dir, os.Stderr
	must(t, protoc.Run())
	f := Format{Descriptors: filepath.Join(dir, "a.pb")}
	described, err := f.Describe(t.Context(), formats.Topic{})
	must(t, err)
	nestedtest.Equal(t, nestedtest.Decode(t, f, described, nestedtest.Encode(t, Format{Type: m}, rows)...),
		nestedtest.Lines(rows))
}

func events(t testing.TB) (Format, *arrow.Schema) {
	var file descriptorpb.FileDescriptorProto
	must(t, prototext.Unmarshal([]byte(`name: "e.proto" syntax: "proto3" dependency: "google/protobuf/struct.proto"
	message_type { name: "E"
		field { name: "pay" number: 1 type_name: ".Pay" }
		field { name: "ids" number: 2 type: TYPE_SINT32 label: LABEL_REPEATED }
		field { name: "by" number: 3 type_name: ".E.ByEntry" label: LABEL_REPEATED }
		field { name: "extra" number: 4 type_name: ".google.protobuf.Struct" }
		field { name: "next" number: 5 type_name: ".E" }
		field { name: "any" number: 6 type_name: ".google.protobuf.Value" label: LABEL_REPEATED }
		nested_type { name: "ByEntry" options { map_entry: true }
			field { name: "key" number: 1 type: TYPE_INT32 } field { name: "value" number: 2 type_name: ".Pay" } } }
	message_type { name: "Pay" oneof_decl { name: "how" }
		field { name: "n" number: 1 type: TYPE_INT32 }
		field { name: "card" number: 2 type: TYPE_STRING oneof_index: 0 }
		field { name: "cash" number: 3 type: TYPE_BOOL oneof_index: 0 } }`), &file))
	d, err := newFile(&file, &protoregistry.Files{})
	must(t, err)
	f := Format{Type: d.Messages().Get(0)}
	schema, err := f.Describe(t.Context(), formats.Topic{})
	must(t, err)
	return f, schema
}

// A value either survives a given schema or is refused.
func TestGivenSchema(t *testing.T) {
	f, schema := events(t)
	const pay = "struct(n int32, card string, cash bool)"
	for i, c := range []struct{ typ, good, bad string }{
		{pay, `{"n":0,"card":""} {"n":1,"cash":false} `, `{"n":null} {"n":1,"card":"x","cash":true}`},
		{"int32[]", `[] [-1,2]`, `[null] `},
		{"map(int32, " + pay + ")", `{} {"0":{"n":0},"-1":{"n":2}}`, `{"1":null} `},
		{"jsonb", `{} {"city":"Bonn","a":[1.5,null,true,{},[]]}`, `[] {"a":9007199254740993}`},
		{"jsonb", `{"ids":[1],"by":{"2":{"n":1}},"any":[null]}`, `{"ids":null} {"x":1} {"pay":{"n":"1"}}`},
		{"jsonb[]", `[1,"a",{"b":[]}]`, ``},
	} {
		column := schema.Field(i)
		if got := types.Name(column.Type); got != types.Name(types.Named(c.typ)) {
			t.Errorf("%s is %s, want %s", column.Name, got, c.typ)
		}
		for _, v := range strings.Split(c.good, " ") {
			row := nestedtest.Row(column.Name, c.typ, v)
			message := rewritten(f, nestedtest.Encode(t, f, row)[0])
			nestedtest.Equal(t, nestedtest.Decode(t, f, row.Schema(), message), nestedtest.Lines(row))
		}
		for _, v := range strings.Split(c.bad, " ") {
			if nestedtest.Encode(t, f, nestedtest.Row(column.Name, c.typ, v)) != nil {
				t.Errorf("%s accepts %q", column.Name, v)
			}
		}
	}
}

func TestDeclaredTypes(t *testing.T) {
	f, _ := events(t)
	const cardThenCash, extra = "\x0a\x05\x12\x01x\x18\x01", "\x22\x0a\x0a\x08\x0a\x01a\x12\x03\x1a\x01b"
	for _, c := range [][3]string{
		{"pay", "struct(card string, added int64[])", `{}`},
		{"pay", "jsonb", `{"n":0,"cash":true}`},
		{"extra", "map(string, string)", `{"a":"b"}`},
		{"extra", "string", `{"fields":{"a":{"string_value":"b"}}}`}, // as running jobs expect it
		{"ids", "string", `[]`},
	} {
		row := nestedtest.Row(c[0], c[1], c[2])
		nestedtest.Equal(t, nestedtest.Decode(t, f, row.Schema(), []byte(cardThenCash+extra)), nestedtest.Lines(row))
	}
}

func TestExcessiveDepth(t *testing.T) {
	f, schema := events(t)
	deep := []byte("\x10\x02")
	for range 2000 {
		deep = protowire.AppendBytes([]byte("\x32\x00\x2a"), deep)
	}
	nestedtest.Equal(t, nestedtest.Decode(t, f, schema, deep, []byte{}),
		[]string{`{"pay":null,"ids":[],"by":{},"extra":null,"next":null,"any":[]}`})
}

func TestMapEntryWithKeysOfTwoWireTypesIsABadRecord(t *testing.T) {
	f, _ := events(t)
	const entry = "\x1a\x06\x08\x00\x0a\x02\x08\x00"
	for column, message := range map[string]string{"by": entry, "next": "\x2a\x08" + entry} {
		schema := nestedtest.Row(column, "jsonb", "{}").Schema()
		if rows := nestedtest.Decode(t, f, schema, []byte(message), []byte{}); len(rows) != 1 {
			t.Errorf("%s: got %q, want only the row of the empty message", column, rows)
		}
	}
}

// A message has the same values as its normal form, in which the library has merged repeated
// occurrences and resolved oneofs and duplicate keys.
func FuzzNested(f *testing.F) {
	f.Add([]byte("\x0a\x05\x08\x01\x12\x01x\x10\x01\x0a\x02\x18\x01\x12\x02\x03\x04\x10\x05"))
	f.Add([]byte("\x1a\x06\x08\x00\x12\x02\x08\x01\x1a\x02\x08\x01\x1a\x00"))
	f.Add([]byte("\x2a\x02\x10\x01\x2a\x02\x10\x02\x32\x00\x22\x00\x08\x01"))
	f.Add([]byte("\x12\x01\xff"))
	f.Add([]byte("\x1a\x06\x08\x00\x0a\x02\x08\x00"))
	format, schema := events(f)
	f.Fuzz(func(t *testing.T, m []byte) {
		got := nestedtest.Decode(t, format, schema, append([]byte{}, m...))
		if normal := rewritten(format, m); normal != nil {
			nestedtest.Equal(t, got, nestedtest.Decode(t, format, schema, normal))
		}
	})
}
