package avro_test

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// rowsOf decodes messages into all columns of a format. It returns a line for each row or bad
// message.
func rowsOf(t *testing.T, f formats.Format, topic formats.Topic, messages ...[]byte) []string {
	t.Helper()
	schema, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	d, err := f.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, d, schema, messages...)
}

func decode(t *testing.T, d formats.Decoder, schema *arrow.Schema, messages ...[]byte) (lines []string) {
	t.Helper()
	for _, m := range messages {
		to := batch.NewBuilder(schema)
		if err := d.Decode(t.Context(), to, m); err != nil {
			if formats.AsBad(err) == nil {
				t.Fatal(err)
			}
			lines = append(lines, "bad: "+err.Error())
			continue
		}
		values := make([]string, schema.NumFields())
		for i, c := range to.Build() {
			values[i] = schema.Field(i).Name + "=" + firstValue(c)
			c.Release()
		}
		lines = append(lines, strings.Join(values, " "))
	}
	return lines
}

func want(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("rows are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// The examples come from the Avro specification.
func TestSpecification(t *testing.T) {
	f := avro.Format{Schema: `{"type":"record","name":"test",
		"fields":[{"name":"a","type":"long"},{"name":"b","type":"string"}]}`}
	want(t, rowsOf(t, f, formats.Topic{}, []byte("\x36\x06foo"), nil, []byte("\x36\x06fo"), []byte("\x36\x06foo!")),
		"a=27 b=foo", "a=(null) b=(null)",
		"bad: it does not match its Avro schema: a value of 3 bytes at byte 2 exceeds the message length of 4",
		"bad: it does not match its Avro schema: trailing data: 1 bytes remain")
	want(t, rowsOf(t, avro.Format{Schema: `["null","string"]`}, formats.Topic{}, []byte("\x00"), []byte("\x02\x02a")),
		"value=(null)", "value=a")
	want(t, rowsOf(t, avro.Format{Schema: `{"type":"array","items":"long"}`}, formats.Topic{}, []byte("\x04\x06\x36\x00"),
		[]byte("\x03\x04\x06\x36\x00")), "value=[3,27]", "value=[3,27]")
}

const orderV1 = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"id","type":"int"},
	{"name":"store","type":"string"}]}`

const orderV2 = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"note","type":["null","string"],"default":null},
	{"name":"shop","aliases":["store"],"type":"string"},
	{"name":"id","type":"long"},
	{"name":"cents","type":"long","default":100},
	{"name":"tags","type":{"type":"array","items":"string"},"default":["none"]},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"},"default":1000}]}`

// A job reads messages of every version with the columns of the version at its first start.
func TestEvolution(t *testing.T) {
	server := registrytest.New(t)
	v1 := server.Add("orders-value", registry.Schema{Type: registry.Avro, Text: orderV1})
	v2 := server.Add("orders-value", registry.Schema{Type: registry.Avro, Text: orderV2})
	f := avro.Format{Registry: server.Client()}
	topic := formats.Topic{Name: "orders", Known: []string{"shop", "id", "cents", "tags", "at"}}
	old := append(formats.AppendSchemaHeader(nil, v1), "\x0e\x06foo"...)
	current := append(formats.AppendSchemaHeader(nil, v2), "\x00\x06bar\x10\x02\x02\x02a\x00\xd0\x0f"...)

	schema, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	schema = arrow.NewSchema(schema.Fields()[1:], nil)
	d, err := f.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	v3 := server.Add("orders-value", registry.Schema{Type: registry.Avro,
		Text: strings.Replace(orderV2, `"default":100`, `"default":7`, 1)})
	newer := append(formats.AppendSchemaHeader(nil, v3), current[5:]...)
	want(t, decode(t, d, schema, old, current, old, newer, nil),
		`shop=foo id=7 cents=100 tags=["none"] at=1970-01-01T00:00:01Z`,
		`shop=bar id=8 cents=1 tags=["a"] at=1970-01-01T00:00:01Z`,
		`shop=foo id=7 cents=100 tags=["none"] at=1970-01-01T00:00:01Z`,
		`shop=bar id=8 cents=1 tags=["a"] at=1970-01-01T00:00:01Z`,
		`shop=(null) id=(null) cents=(null) tags=(null) at=(null)`)
	if unknown := d.(formats.UnknownFields).UnknownFields(); unknown["note"] != 2 || len(unknown) != 1 {
		t.Errorf("unknown fields are %v, want note in 2 messages", unknown)
	}
}

func TestRegistryProblems(t *testing.T) {
	server := registrytest.New(t)
	id := server.Add("orders-value", registry.Schema{Type: registry.Avro, Text: orderV1})
	other := server.Add("text", registry.Schema{Type: registry.JSON, Text: "{}"})
	f := avro.Format{Registry: server.Client()}
	topic := formats.Topic{Name: "orders"}
	schema, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	d, err := f.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	message := append(formats.AppendSchemaHeader(nil, id), "\x0e\x06foo"...)

	// While the registry is out of order, the message may be good.
	server.Fail(http.StatusServiceUnavailable)
	err = d.Decode(t.Context(), batch.NewBuilder(schema), message)
	if err == nil || formats.AsBad(err) != nil || base.KindOf(err) != base.Retry {
		t.Errorf("the error is %v of kind %v, want one that is worth a retry", err, base.KindOf(err))
	}
	server.Fail(0)
	want(t, decode(t, d, schema, message, formats.AppendSchemaHeader(nil, formats.SchemaID{Number: 99}), formats.AppendSchemaHeader(nil, other), []byte("{}")),
		"id=7 store=foo",
		"bad: schema 99 is not in the registry",
		"bad: schema 2 is incompatible: schema 2 is of type JSON, not Avro",
		"bad: it does not begin with the id of a registered schema")
	before := server.Requests()
	decode(t, d, schema, message, formats.AppendSchemaHeader(nil, formats.SchemaID{Number: 99}))
	if n := server.Requests() - before; n != 0 {
		t.Errorf("known schemas cause %d requests", n)
	}
	_, err = f.Describe(t.Context(), formats.Topic{Name: "payments"})
	if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), "payments-value") {
		t.Errorf("without a subject the error is %v", err)
	}
}

func allTypes() *arrow.Schema {
	column := func(name string, t arrow.DataType) arrow.Field {
		return arrow.Field{Name: name, Type: t, Nullable: true}
	}
	return arrow.NewSchema([]arrow.Field{
		column("bool", arrow.FixedWidthTypes.Boolean),
		column("int", arrow.PrimitiveTypes.Int32),
		column("long", arrow.PrimitiveTypes.Int64),
		column("float", arrow.PrimitiveTypes.Float32),
		column("double", arrow.PrimitiveTypes.Float64),
		column("text", arrow.BinaryTypes.String),
		column("bytes", arrow.BinaryTypes.Binary),
		column("at", &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}),
		column("day", arrow.FixedWidthTypes.Date32),
		column("price", &arrow.Decimal128Type{Precision: 20, Scale: 2}),
	}, nil)
}

const twoRows = `[{"bool":true,"int":-7,"long":9007199254740993,"float":0.5,"double":-1e300,"text":"ü","bytes":"AP8=",
	"at":"2024-02-29T03:04:05.678901Z","day":"1969-12-31","price":"-123456789012345678.90"},
	{"price":"0.01"}]`

// A sink with Create registers a schema for its columns, and a source reads back the same rows.
func TestRoundTrip(t *testing.T) {
	server := registrytest.New(t)
	f := avro.Format{Registry: server.Client(), Create: true}
	topic := formats.Topic{Name: "all.types"}
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, allTypes(), strings.NewReader(twoRows))
	if err != nil {
		t.Fatal(err)
	}
	defer rec.Release()
	e, err := f.NewEncoder(t.Context(), topic, rec.Schema())
	if err != nil {
		t.Fatal(err)
	}
	var m formats.Messages
	if err := e.Encode(t.Context(), &m, rec); err != nil {
		t.Fatal(err)
	}
	var expected []string
	for i := range m.Len() {
		var values []string
		for k, c := range rec.Columns() {
			values = append(values, rec.ColumnName(k)+"="+c.ValueStr(i))
		}
		expected = append(expected, strings.Join(values, " "))
	}
	want(t, rowsOf(t, f, topic, m.At(0), m.At(1)), expected...)
}

func TestSinkSchemas(t *testing.T) {
	server := registrytest.New(t)
	server.Add("orders-value", registry.Schema{Type: registry.Avro, Text: orderV2})
	field := func(name string, t arrow.DataType) arrow.Field { return arrow.Field{Name: name, Type: t} }
	for _, c := range []struct {
		topic, problem string
		columns        []arrow.Field
	}{
		{"orders", "", []arrow.Field{field("id", arrow.PrimitiveTypes.Int64), field("shop", arrow.BinaryTypes.String)}},
		{"orders", `no column "id"`, []arrow.Field{field("shop", arrow.BinaryTypes.String)}},
		{"orders", `no field for column "x"`, []arrow.Field{field("x", arrow.BinaryTypes.String)}},
		{"orders", `column "id": its type is`, []arrow.Field{field("id", arrow.BinaryTypes.Binary),
			field("shop", arrow.BinaryTypes.String)}},
		{"payments", "create = true", []arrow.Field{field("id", arrow.PrimitiveTypes.Int64)}},
	} {
		f := avro.Format{Registry: server.Client()}
		_, err := f.NewEncoder(t.Context(), formats.Topic{Name: c.topic}, arrow.NewSchema(c.columns, nil))
		if (err == nil) != (c.problem == "") || (err != nil && (!strings.Contains(err.Error(), c.problem) ||
			base.KindOf(err) != base.Invalid)) {
			t.Errorf("%s with %v: error is %v, want %q", c.topic, c.columns, err, c.problem)
		}
	}
}

func TestValidate(t *testing.T) {
	for problem, f := range map[string]avro.Format{
		"either a schema registry": {},
		"URL such as":              {Registry: &registry.Client{URL: "localhost:8081"}},
		"need a schema registry":   {Schema: `"string"`, Create: true},
		`unknown type "c"`:         {Schema: `{"type":"record","name":"a","fields":[{"name":"b","type":"c"}]}`},
		"must not contain":         {Registry: &registry.Client{URL: "http://user:secret@localhost"}},
	} {
		err := f.Validate()
		if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), problem) ||
			strings.Contains(err.Error(), "secret") {
			t.Errorf("%v: error is %v, want %q", f, err, problem)
		}
	}
	if err := (avro.Format{Registry: &registry.Client{URL: "http://localhost:8081"}}).Validate(); err != nil {
		t.Error(err)
	}
}

const nested = `{"type":"record","name":"node","fields":[
	{"name":"id","type":"long"},{"name":"next","type":["null","node"]},
	{"name":"tags","type":{"type":"map","values":["null","int","string",{"type":"enum","name":"e","symbols":["x","y"]}]}},
	{"name":"price","type":["null",{"type":"fixed","name":"f","size":5,"logicalType":"decimal","precision":9,"scale":2}]},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-nanos"}},
	{"name":"nothing","type":{"type":"array","items":"null"}}]}`

// FuzzDecode decodes any bytes without a panic, and skips them as it reads them.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("\x02\x00\x02\x02a\x04\x02b\x00\x02\x00\x00\x00\x01\x02\x06\x00"))
	f.Add([]byte("\x02\x02\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00"))
	f.Add([]byte("\x02\x00\x00\x00\x00\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Add(binary.AppendVarint([]byte("\x02\x00\x00\x00\x00"), 1<<40))
	format := avro.Format{Schema: nested}
	f.Fuzz(func(t *testing.T, m []byte) {
		schema, err := format.Describe(t.Context(), formats.Topic{})
		if err != nil {
			t.Fatal(err)
		}
		var outcomes []bool
		for _, columns := range [][]formats.Column{formats.Columns(schema), nil} {
			d, err := format.NewDecoder(t.Context(), formats.Topic{}, columns)
			if err != nil {
				t.Fatal(err)
			}
			to := batch.NewBuilder(schema)
			err = d.Decode(t.Context(), to, append([]byte{}, m...))
			if err != nil && formats.AsBad(err) == nil {
				t.Fatal(err)
			}
			outcomes = append(outcomes, err == nil)
		}
		if outcomes[0] && !outcomes[1] { // only values are checked when they are read
			t.Fatalf("%x is decoded, but cannot be skipped", m)
		}
	})
}

// FuzzSchema checks that no schema causes a panic, and decodes messages with each valid schema.
func FuzzSchema(f *testing.F) {
	for _, s := range []string{orderV1, orderV2, nested, `"string"`, `{"type":{"type":"long"}}`, `["null",["int"]]`,
		`{"type":"record","name":"r","fields":[{"name":"a","type":"r","default":{}},{"name":"b","type":"int"}]}`,
		`{"type":"record","name":"r","fields":[{"name":"a","type":["r",{"type":"map","values":"r"}],"default":{}}]}`,
		`{"type":"fixed","name":"f","size":-1}`, `{"type":"array"}`,
		`{"type":"array","items":[]}`, `{"type":"enum","name":"e"}`} {
		f.Add(s, []byte{0, 2, 4})
	}
	f.Fuzz(func(t *testing.T, text string, m []byte) {
		format := avro.Format{Schema: text}
		if err := format.Validate(); err != nil {
			return
		}
		schema, err := format.Describe(t.Context(), formats.Topic{})
		if err != nil {
			t.Fatal(err)
		}
		// The last column is missing from the schema or, by its name, the first field of the seeds.
		more := arrow.NewSchema(append(schema.Fields(), arrow.Field{Name: "a", Type: arrow.BinaryTypes.String}), nil)
		d, err := format.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(more))
		if err != nil {
			return
		}
		if err := d.Decode(t.Context(), batch.NewBuilder(more), m); err != nil && formats.AsBad(err) == nil {
			t.Fatal(err)
		}
	})
}

func ExampleFormat() {
	f := avro.Format{Registry: &registry.Client{URL: "http://localhost:8081"}}
	fmt.Println(f.Validate())
	// Output: <nil>
}

func TestUnionNamesAmbiguousBranch(t *testing.T) {
	const cents = `"type":"record","fields":[{"name":"cents","type":"long"}]`
	const events = `["null",{"name":"Paid",` + cents + `},{"name":"shop.Refunded",` + cents + `},"long"]`
	want(t, rowsOf(t, avro.Format{Schema: events}, formats.Topic{}, []byte{0}, []byte{2, 10}, []byte{4, 10}, []byte{6, 10}),
		"value=(null)", `value={"Paid":{"cents":5}}`, `value={"shop.Refunded":{"cents":5}}`, "value=5")
	nested := avro.Format{Schema: `{"type":"array","items":` + events + `}`}
	want(t, rowsOf(t, nested, formats.Topic{}, []byte{4, 2, 10, 0, 0}), `value=[{"Paid":{"cents":5}},null]`)
	optional := avro.Format{Schema: `["null",{"name":"Paid",` + cents + `}]`}
	want(t, rowsOf(t, optional, formats.Topic{}, []byte{2, 10}, []byte{0}), "cents=5", "cents=(null)")
	enums := avro.Format{Schema: `[{"type":"enum","name":"A","symbols":["X"]},{"type":"enum","name":"B","symbols":["X"]}]`}
	want(t, rowsOf(t, enums, formats.Topic{}, []byte{2, 0}), `value={"B":"X"}`)
}

// Old messages get the default of a new field, even if another field has an invalid default.
func TestDefaults(t *testing.T) {
	const fields = `{"name":"order-id","type":"long","default":9007199254740993},
		{"name":"m","type":{"type":"map","values":"int"},"default":{"z":1,"default":2,"a":3}},
		{"name":"r","type":"Order","default":{"id":1,"store":"s"}},
		{"name":"u","type":["null","shop.Order","string"],"default":"x"},
		{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2},"default":"\u00ff"},
		{"name":"n","type":"long","logicalType":"timestamp-millis","default":5}`
	for _, first := range []string{`{"name":"a","type":"string"}`, `{"name":"a","type":"string","default":null}`} {
		server := registrytest.New(t)
		server.Add("order", registry.Schema{Text: orderV1})
		record := `{"type":"record","name":"shop.T","fields":[` + first
		old := server.Add("t-value", registry.Schema{Text: record + "]}"})
		server.Add("t-value", registry.Schema{Text: record + "," + fields + "]}",
			References: []registry.Reference{{Name: "shop.Order", Subject: "order", Version: 1}}})
		message := append(formats.AppendSchemaHeader(nil, old), "\x02a"...)
		for range 10 { // map order must not vary between replays
			want(t, rowsOf(t, avro.Format{Registry: server.Client()}, formats.Topic{Name: "t"}, message),
				`a=a order-id=9007199254740993 m={"a":3,"default":2,"z":1} r={"id":1,"store":"s"} u="x" d=-0.01 n=5`)
		}
	}
}

func TestInvalidLogicalTypeIsIgnored(t *testing.T) {
	for _, attributes := range []string{`"decimal"`, `"decimal","precision":1,"scale":2`, `"date"`, `"other"`} {
		f := avro.Format{Schema: `{"type":"bytes","logicalType":` + attributes + "}"}
		want(t, rowsOf(t, f, formats.Topic{}, []byte{2, 0}), "value=AA==")
	}
}

func TestSinkRefusesNullOnlyUnion(t *testing.T) {
	rows := arrow.NewSchema(allTypes().Fields()[:1], nil)
	if _, err := (avro.Format{Schema: `["null"]`}).NewEncoder(t.Context(), formats.Topic{}, rows); err == nil {
		t.Error("the encoder accepts a column that it cannot write")
	}
}

func firstValue(c arrow.Array) string {
	if c.IsNull(0) {
		return "(null)"
	}
	if t := c.DataType(); types.IsNested(t) || types.IsJSON(t) {
		return types.Format(t, vector.ValueAt(c, 0))
	}
	return c.ValueStr(0)
}
