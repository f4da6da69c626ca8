package protobuf_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// orders is the descriptor of a file with an order message, which has fields of all kinds.
const orders = `name: "orders.proto" package: "shop" syntax: "proto3"
dependency: "google/protobuf/timestamp.proto" dependency: "google/protobuf/wrappers.proto"
enum_type { name: "State" value { name: "OPEN" number: 0 } value { name: "PAID" number: 1 } }
message_type { name: "Order"
	field { name: "id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }
	field { name: "shop" number: 2 type: TYPE_STRING label: LABEL_OPTIONAL }
	field { name: "delta" number: 3 type: TYPE_SINT32 label: LABEL_OPTIONAL }
	field { name: "big" number: 4 type: TYPE_FIXED64 label: LABEL_OPTIONAL }
	field { name: "price" number: 5 type: TYPE_DOUBLE label: LABEL_OPTIONAL }
	field { name: "state" number: 6 type: TYPE_ENUM type_name: ".shop.State" label: LABEL_OPTIONAL }
	field { name: "at" number: 7 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
	field { name: "note" number: 8 type: TYPE_MESSAGE type_name: ".google.protobuf.StringValue" label: LABEL_OPTIONAL }
	field { name: "raw" number: 9 type: TYPE_BYTES label: LABEL_OPTIONAL }
	field { name: "gift" number: 10 type: TYPE_BOOL label: LABEL_OPTIONAL }
	field { name: "count" number: 100 type: TYPE_INT32 label: LABEL_OPTIONAL proto3_optional: true oneof_index: 0 }
	field { name: "lines" number: 11 type: TYPE_MESSAGE type_name: ".shop.Order.Line" label: LABEL_REPEATED }
	field { name: "codes" number: 12 type: TYPE_UINT32 label: LABEL_REPEATED }
	oneof_decl { name: "_count" }
	nested_type { name: "Line" field { name: "sku" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } } }`

func orderType(t testing.TB) protoreflect.MessageDescriptor {
	t.Helper()
	d, err := protodesc.NewFile(fileOf(t, orders), protoregistry.GlobalFiles)
	if err != nil {
		t.Fatal(err)
	}
	return d.Messages().ByName("Order")
}

func fileOf(t testing.TB, text string) *descriptorpb.FileDescriptorProto {
	t.Helper()
	var file descriptorpb.FileDescriptorProto
	if err := prototext.Unmarshal([]byte(text), &file); err != nil {
		t.Fatal(err)
	}
	return &file
}

// encoded parses a message with the Protobuf library and returns its wire encoding.
func encoded(t testing.TB, text string) []byte {
	t.Helper()
	m := dynamicpb.NewMessage(orderType(t))
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// rowsOf decodes messages into all columns of a format. It returns a line for each row or bad
// message.
func rowsOf(t *testing.T, f formats.Format, topic formats.Topic, messages ...[]byte) (lines []string) {
	t.Helper()
	schema, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	d, err := f.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		to := batch.NewBuilder(schema)
		if err := d.Decode(t.Context(), to, m); err != nil {
			if formats.AsBad(err) == nil {
				t.Fatal(err)
			}
			lines = append(lines, "bad: "+err.Error())
			continue
		}
		lines = append(lines, line(to.Build()))
	}
	return lines
}

func line(cols []arrow.Array) string {
	values := make([]string, len(cols))
	for i, c := range cols {
		switch t := c.DataType(); {
		case c.IsNull(0):
			values[i] = "(null)"
		case types.IsNested(t) || types.IsJSON(t):
			values[i] = types.Format(t, vector.ValueAt(c, 0))
		default:
			values[i] = c.ValueStr(0)
		}
		c.Release()
	}
	return strings.Join(values, "|")
}

func want(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("rows are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

const (
	fullOrder = `id: -5 shop: "a" delta: -3 big: 18446744073709551615 price: 0.5 state: PAID
		at { seconds: -1 nanos: 500000000 } note { value: "x" } raw: "\xff" gift: true count: 7 lines { sku: "s" } lines {} codes: [1, 2]`
	fullRow  = `-5|a|-3|18446744073709551615|0.5|PAID|1969-12-31T23:59:59.5Z|x|/w==|true|7|[{"sku":"s"},{"sku":""}]|[1,2]`
	emptyRow = `0||0|0|0|OPEN|(null)|(null)||false|(null)|[]|[]`
)

func TestDecode(t *testing.T) {
	f := protobuf.Format{Type: orderType(t)}
	twice := append(encoded(t, `id: 1 shop: "first" codes: 1`), encoded(t, `shop: "second" codes: 2`)...)
	want(t, rowsOf(t, f, formats.Topic{}, encoded(t, fullOrder), []byte{}, nil, twice, []byte{8}),
		fullRow, emptyRow, strings.Repeat("(null)|", 12)+"(null)",
		`1|second|0|0|0|OPEN|(null)|(null)||false|(null)|[]|[1,2]`,
		"bad: it is not a valid Protobuf message: field 1 at byte 1 of 1 ends too early")
}

func TestDescriptorFile(t *testing.T) {
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{fileOf(t, orders)}}
	b, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "orders.pb")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, message := range []string{"", "shop.Order"} {
		f := protobuf.Format{Descriptors: path, Message: message}
		want(t, rowsOf(t, f, formats.Topic{}, encoded(t, fullOrder)), fullRow)
	}
	for name, f := range map[string]protobuf.Format{
		"shop.Order, shop.Order.Line": {Descriptors: path, Message: "shop.Payment"},
		"protoc --include_imports":    {Descriptors: os.Args[0]},
		"no such file":                {Descriptors: path + "x"},
	} {
		if _, err := f.Describe(t.Context(), formats.Topic{}); base.KindOf(err) != base.Invalid ||
			!strings.Contains(err.Error(), name) {
			t.Errorf("the error is %v, want %q", err, name)
		}
	}
}

// register adds a schema as registries return it on request: as a descriptor.
func register(t *testing.T, s *registrytest.Server, subject, text string, refs ...registry.Reference) formats.SchemaID {
	t.Helper()
	b, err := proto.Marshal(fileOf(t, text))
	if err != nil {
		t.Fatal(err)
	}
	text = base64.StdEncoding.EncodeToString(b)
	return s.Add(subject, registry.Schema{Type: registry.Protobuf, Text: text, References: refs})
}

func TestRegistry(t *testing.T) {
	server := registrytest.New(t)
	register(t, server, "common", strings.Replace(orders, "orders.proto", "default", 1))
	id := register(t, server, "baskets-value", `name: "default" package: "shop" syntax: "proto3"
		dependency: "shop/orders.proto"
		message_type { name: "Other" }
		message_type { name: "Basket" field { name: "n" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }
			field { name: "order" number: 2 type: TYPE_MESSAGE type_name: ".shop.Order" label: LABEL_OPTIONAL } }`,
		registry.Reference{Name: "shop/orders.proto", Subject: "common", Version: 1})
	f := protobuf.Format{Registry: server.Client(), Message: "shop.Basket"}
	topic := formats.Topic{Name: "baskets"}
	second := []byte{2, 2, 8, 5} // one position, of the second message, and n = 5
	order := append([]byte{0x12, 4}, encoded(t, `id: 1 shop: ""`)...)
	order = append(order, 0x78, 1) // an unknown field
	order[1] = byte(len(order) - 2)
	want(t, rowsOf(t, f, topic, append(formats.AppendSchemaHeader(nil, id), second...),
		append(append(formats.AppendSchemaHeader(nil, id), second...), order...),
		append(formats.AppendSchemaHeader(nil, id), 2, 8, 0), formats.AppendSchemaHeader(nil, formats.SchemaID{Number: 99}),
		append(formats.AppendSchemaHeader(nil, formats.SchemaID{Number: 99}), 0)),
		"5|(null)",
		`5|{"id":1,"shop":"","delta":0,"big":0,"price":0,"state":"OPEN","at":null,"note":null,`+
			`"raw":"","gift":false,"count":null,"lines":[],"codes":[]}`,
		"bad: schema 2 is incompatible: the schema does not have the message type that the header names",
		"bad: it does not begin with the id of a registered schema",
		"bad: schema 99 is not in the registry")

	// A source reads the messages of a sink.
	rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{{Name: "n",
		Type: arrow.PrimitiveTypes.Int64}}, nil), strings.NewReader(`[{"n":-1}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Release()
	want(t, rowsOf(t, f, topic, messagesOf(t, f, topic, rows)...), "-1|(null)")
}

func messagesOf(t *testing.T, f formats.Format, topic formats.Topic, rows arrow.RecordBatch) (out [][]byte) {
	t.Helper()
	e, err := f.NewEncoder(t.Context(), topic, rows.Schema())
	if err != nil {
		t.Fatal(err)
	}
	var m formats.Messages
	if err := e.Encode(t.Context(), &m, rows); err != nil {
		t.Fatal(err)
	}
	for i := range m.Len() {
		out = append(out, m.At(i))
	}
	return out
}

// Rows that are decoded from messages can be encoded again.
func TestRoundTrip(t *testing.T) {
	f := protobuf.Format{Type: orderType(t)}
	schema, err := f.Describe(t.Context(), formats.Topic{})
	if err != nil {
		t.Fatal(err)
	}
	d, err := f.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	to := batch.NewBuilder(schema)
	if err := d.Decode(t.Context(), to, encoded(t, fullOrder)); err != nil {
		t.Fatal(err)
	}
	rows := array.NewRecordBatch(schema, to.Build(), 1)
	defer rows.Release()
	got := rowsOf(t, f, formats.Topic{}, messagesOf(t, f, formats.Topic{}, rows)...)
	want(t, got, fullRow)

	for problem, field := range map[string]arrow.Field{
		`no field for column "x"`: {Name: "x", Type: arrow.PrimitiveTypes.Int64},
		"is repeated":             {Name: "codes", Type: arrow.PrimitiveTypes.Int64},
		"is int64":                {Name: "id", Type: arrow.BinaryTypes.String},
	} {
		_, err := f.NewEncoder(t.Context(), formats.Topic{}, arrow.NewSchema([]arrow.Field{field}, nil))
		if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), problem) {
			t.Errorf("the error for %s is %v, want %q", field, err, problem)
		}
	}
}

// A sink with Create registers a schema that protoc would accept, and writes messages with it.
func TestCreate(t *testing.T) {
	tier.Full(t)
	server := registrytest.New(t)
	f := protobuf.Format{Registry: server.Client(), Create: true}
	topic := formats.Topic{Name: "order-totals.v2"}
	schema := arrow.NewSchema([]arrow.Field{{Name: "shop", Type: arrow.BinaryTypes.String, Nullable: true},
		{Name: "cents", Type: arrow.PrimitiveTypes.Int64}, {Name: "at", Type: arrow.FixedWidthTypes.Timestamp_us}}, nil)
	rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema,
		strings.NewReader(`[{"shop":null,"cents":0,"at":"1970-01-01T00:00:02Z"}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Release()
	message := messagesOf(t, f, topic, rows)[0]
	if got := fmt.Sprintf("%x", message); got != "000000000100"+"1000"+"1a0408021000" {
		t.Errorf("the message is %s", got)
	}
	registered, err := server.Client().Latest(t.Context(), "order-totals.v2-value")
	if err != nil {
		t.Fatal(err)
	}
	want(t, []string{registered.Text}, `syntax = "proto3";

import "google/protobuf/timestamp.proto";

message OrderTotalsV2 {
  optional string shop = 1;
  optional int64 cents = 2;
  optional google.protobuf.Timestamp at = 3;
}
`)
	// protoc reads the schema, and the message has the same values with its descriptors.
	if _, err := exec.LookPath("protoc"); err != nil {
		t.Fatal("protoc is not installed")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.proto"), []byte(registered.Text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := exec.Command("protoc", "--include_imports", "--descriptor_set_out=a.pb", "a.proto")
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	f = protobuf.Format{Descriptors: filepath.Join(dir, "a.pb")}
	want(t, rowsOf(t, f, formats.Topic{}, message[6:]), "(null)|0|1970-01-01T00:00:02Z")
}

// FuzzDecode compares the decoder with Protobuf's own.
func FuzzDecode(f *testing.F) {
	f.Add(encoded(f, fullOrder))
	f.Add(append(encoded(f, fullOrder), encoded(f, `at { nanos: 1 } id: 7`)...))
	f.Add([]byte{8, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01, 0x1b, 0x1c, 0x13, 0x14})
	f.Add([]byte{0x18, 0xff, 0xff, 0xff, 0xff, 0xff, 0x30}) // an sint32 of more than 32 bits
	order := orderType(f)
	format := protobuf.Format{Type: order}
	f.Fuzz(func(t *testing.T, m []byte) {
		m = append([]byte{}, m...)
		schema, err := format.Describe(t.Context(), formats.Topic{})
		if err != nil {
			t.Fatal(err)
		}
		fields := append(schema.Fields()[:6:6], schema.Fields()[8:11]...) // scalars
		schema = arrow.NewSchema(fields, nil)
		d, err := format.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
		if err != nil {
			t.Fatal(err)
		}
		to := batch.NewBuilder(schema)
		err = d.Decode(t.Context(), to, m)
		if err != nil && formats.AsBad(err) == nil {
			t.Fatal(err)
		}
		standard := dynamicpb.NewMessage(order)
		if problem := protobuf.Unmarshal(proto.UnmarshalOptions{}, m, standard); problem != nil {
			return // it may be in a field that we skip
		}
		if err != nil {
			t.Fatalf("%x: %v; Protobuf reads it", m, err)
		}
		var expected []string
		for _, field := range schema.Fields() {
			expected = append(expected, textOf(standard, order.Fields().ByName(protoreflect.Name(field.Name))))
		}
		if got := line(to.Build()); got != strings.Join(expected, "|") {
			t.Fatalf("%x is %s, want %s", m, got, strings.Join(expected, "|"))
		}
	})
}

func textOf(m protoreflect.Message, f protoreflect.FieldDescriptor) string {
	v := m.Get(f)
	switch {
	case f.HasPresence() && !m.Has(f):
		return "(null)"
	case f.Kind() == protoreflect.EnumKind:
		if d := f.Enum().Values().ByNumber(v.Enum()); d != nil {
			return string(d.Name())
		}
		return fmt.Sprint(int32(v.Enum()))
	case f.Kind() == protoreflect.BytesKind:
		return base64.StdEncoding.EncodeToString(v.Bytes())
	}
	return fmt.Sprint(v.Interface())
}

func TestSinkRefusesIntegerForMessageField(t *testing.T) {
	rows := arrow.NewSchema([]arrow.Field{{Name: "at", Type: arrow.PrimitiveTypes.Int64}}, nil)
	_, err := protobuf.Format{Type: orderType(t)}.NewEncoder(t.Context(), formats.Topic{}, rows)
	if base.KindOf(err) != base.Invalid {
		t.Errorf("got %v, want an Invalid error", err)
	}
}
