package debezium_test

import (
	"fmt"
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
	"github.com/sabot-stream/sabot/formats/debezium"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

var events = debezium.Options{Format: formats.JSON{}, Key: []string{"id"}}

// decode samples and decodes messages, which may have the form KEY|VALUE. The table has the columns
// id and v, which are inferred if declared is empty. Each result is "bad", or an op and a row.
func decode(t *testing.T, o debezium.Options, declared string, messages ...string) (string, error) {
	t.Helper()
	topic := formats.Topic{Name: "stock"}
	if declared != "" {
		topic.Columns = arrow.NewSchema([]arrow.Field{
			{Name: "id", Type: types.Int64}, {Name: "v", Type: types.Named(declared)},
		}, nil)
	}
	each := func(observe func(debezium.Record)) error {
		for _, m := range messages {
			if key, value, keyed := strings.Cut(m, "|"); keyed {
				observe(debezium.Record{Key: []byte(key), Value: append([]byte(nil), value...)})
			} else {
				observe(debezium.Record{Value: []byte(m)})
			}
		}
		return nil
	}
	schema, err := o.Describe(t.Context(), connectors.DescribeRequest{}, topic, nil, each)
	if err != nil {
		return "", err
	}
	topic.Described = schema
	d, err := o.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	var results []string
	b, width := batch.NewBuilder(schema), schema.NumFields()
	err = each(func(r debezium.Record) {
		if err := d.DecodeRecord(t.Context(), b, r); formats.AsBad(err) != nil {
			t.Log(err)
			results = append(results, "bad")
		} else if err != nil {
			t.Fatal(err)
		}
		n := d.Len()
		columns, changes := b.Build(), d.TakeChanges(n)
		if slices.ContainsFunc(columns, func(c arrow.Array) bool { return c.Len() != n }) {
			t.Fatalf("%s has left a partial row", r.Value)
		}
		rows := array.NewRecordBatch(arrow.NewSchema(schema.Fields()[:width], nil), columns[:width], int64(n))
		for i, line := range nestedtest.Lines(rows) {
			op := changes.Ops[i]
			for _, v := range changes.Gaps[i].Invalid {
				op += fmt.Sprint(" with invalid ", v.Columns)
			}
			results = append(results, op+" "+line)
		}
	})
	return strings.Join(results, "; "), err
}

func insert(schema, value string) string {
	event := `{"op":"c","source":{"lsn":1},"after":{"id":1,"v":` + value + `}}`
	if schema == "" {
		return event
	}
	return `{"schema":{"type":"struct","fields":[{"type":"struct","field":"after","fields":[` +
		`{"type":"int32","field":"id"},{"field":"v",` + schema + `}]}]},"payload":` + event + `}`
}

func timeType(name string) string { return `"type":"int64","name":"io.debezium.time.` + name + `"` }

const cents = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`

// An empty want is a bad record.
var values = []struct{ declared, schema, value, want string }{
	{"", cents, `"BNI="`, `12.34`},
	{"", cents, `"/w=="`, `-0.01`},
	{"", cents, `"1234"`, `-26588.24`},
	{"", cents, `12.34`, `12.34`},
	{"decimal(10, 3)", cents, `"BNI="`, `12.340`},
	{"decimal(10, 1)", cents, `"BNI="`, ``},
	{"float64", cents, `"BNI="`, `12.34`},
	{"string", cents, `"BNI="`, `"12.34"`},
	{"decimal(10, 2)", `"type":"string"`, `"1234"`, `1234.00`},
	{"decimal(10, 2)", "", `"BNI="`, `12.34`},
	{"decimal(10, 2)", "", `"12.34"`, `12.34`},
	{"decimal(10, 2)", "", `"1234"`, ``},
	{"float64", "", `"BNI="`, ``},
	{"", "", `{"scale":3,"value":"BNI="}`, `1.234`},
	{"int64", "", `{"scale":-2,"value":"BNI="}`, `123400`},
	{"", timeType("Date"), `-1`, `"1969-12-31"`},
	{"timestamptz", timeType("Date"), `20454`, `"2026-01-01T00:00:00Z"`},
	{"", timeType("IsoDate"), `"2026-01-01Z"`, `"2026-01-01"`},
	{"", timeType("Timestamp"), `1500`, `"1970-01-01T00:00:01.5"`},
	{"", timeType("MicroTimestamp"), `1500`, `"1970-01-01T00:00:00.0015"`},
	{"", timeType("MicroTimestamp"), `-9223372036832400000`, `"-infinity"`},
	{"", timeType("NanoTimestamp"), `-1`, `"1969-12-31T23:59:59.999999"`},
	{"", timeType("ZonedTimestamp"), `"2026-01-01T02:00:00+02:00"`, `"2026-01-01T00:00:00Z"`},
	{"", timeType("Time"), `3600000`, `"01:00:00"`},
	{"", timeType("MicroTime"), `-1`, ``},
	{"", timeType("MicroDuration"), `90000000`, `"00:01:30"`},
	{"", timeType("Interval"), `"P0Y0M0DT0H1M30S"`, `"00:01:30"`},
	{"timestamptz", "", `1767225600000`, `"2026-01-01T00:00:00Z"`},
	{"timestamptz", "", `1767225600000000`, `"2026-01-01T00:00:00Z"`},
	{"timestamptz", "", `1767225600000000000`, `"2026-01-01T00:00:00Z"`},
	{"timestamptz", "", `1500`, ``},
	{"time", "", `3600000000`, `"01:00:00"`},
	{"time", "", `3600000`, ``},
	{"date", "", `1767225600000`, ``},
	{"bool", "", `1`, `true`},
	{"", `"type":"string","name":"io.debezium.data.Json"`, `"{\"a\": [1]}"`, `{"a":[1]}`},
	{"struct(a int64[])", "", `"{\"a\": [1]}"`, `{"a":[1]}`},
	{"", `"type":"array","items":{"type":"struct","fields":[{"field":"p",` + cents + `}]}`, `[{"p":"BNI="},null]`,
		`[{"p":12.34},null]`},
	{"string[]", "", `[ "__debezium_unavailable_value" ]`, `null`},
}

func TestValues(t *testing.T) {
	for _, c := range values {
		want := `update {"id":1,"v":` + c.want + `}`
		if c.want == "" {
			want = `update with invalid [v] {"id":1,"v":null}`
		}
		m := insert(c.schema, c.value) // twice, because the schema is cached
		if got, err := decode(t, events, c.declared, m, m); got != want+"; "+want {
			t.Errorf("%v: got %s, %v", c, got, err)
		}
	}
}

func TestEncodingsApplyToWholeColumns(t *testing.T) {
	const invalid = `update with invalid [v] {"id":1,"v":null}`
	// The first value of each case settles the unit.
	for _, c := range []struct{ declared, first, second, want string }{
		{"timestamptz", "1767225600000000", "86400000000000", `"1972-09-27T00:00:00Z"`},
		{"timestamptz", "1767225600000000", "1728000000000", ""},
		{"timestamptz", "1767225600000000", "-157766400000", ""}, // 1965 in milliseconds
		{"timestamptz", "1767225600000", "173491200000000", ""},  // 1975 in microseconds
		{"timestamptz", "1767225600000", "253402300799000", `"9999-12-31T23:59:59Z"`},
		{"timestamptz", "1767225600000000", "0", `"1970-01-01T00:00:00Z"`},
		{"time", "28800000000", "108000000000", ""}, // MySQL's 30:00:00
		{"time", "28800000000", "28800000", ""},
		{"time", "28800000000000", "600000000000", `"00:10:00"`},
	} {
		alone, _ := decode(t, events, c.declared, insert("", c.first))
		want := alone + `; update {"id":1,"v":` + c.want + `}`
		if c.want == "" {
			want = alone + "; " + invalid
		}
		if got, err := decode(t, events, c.declared, insert("", c.first), insert("", c.second)); got != want || alone == invalid {
			t.Errorf("%v: got %s, %v", c, got, err)
		}
	}
	o := events
	o.Encodings = map[string]string{"v": "s"}
	if got, _ := decode(t, o, "timestamptz", insert("", "60")); !strings.Contains(got, "T00:01:00Z") {
		t.Errorf("got %s, want seconds", got)
	}
}

func TestEvents(t *testing.T) {
	const deleted = `delete {"id":1,"v":null}`
	for m, want := range map[string]string{
		`{"op":"u","before":{"id":1},"after":{"id":2,"v":5}}`: deleted + `; update {"id":2,"v":5}`,

		`{"op":"d","before":{"id":1,"v":""}}`:       deleted,
		`{"id":1}|{"op":"d","before":null}`:         deleted,
		`{"schema":null,"payload":{"id":1}}|`:       deleted,
		`1|{"schema":null,"payload":null}`:          deleted,
		`{"op":"t"}`:                                `truncate {"id":null,"v":null}`,
		`{"op":"m"}`:                                "",
		`{"ts_ms":1}`:                               "",
		`{"status":"END","id":"7","event_count":2}`: "",
		`other|`:     "",
		`null`:       "",
		`{"op":"d"}`: "bad",
		`{"op":"d","before":{"id":null},"source":{}}`: "bad",
		`{"op":"c","after":{"id":"x"}}`:               "bad",
		`{"op":"u"}`:                                  "bad",
		`{"id":1}`:                                    "bad",
	} {
		if got, err := decode(t, events, "int64", m); got != want {
			t.Errorf("%s: got %s, %v, want %s", m, got, err, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	const event = `{"op":"c","source":{"table":%q},"after":{"id":1,%[1]q:1}}`
	for want, messages := range map[string][]string{
		"declare the table's columns": nil,
		"not a Debezium event":        {`{"id":1}`},
		`names "id"`:                  {`{"op":"c","after":{"ID":1}}`},
		"reads one table":             {fmt.Sprintf(event, "a"), fmt.Sprintf(event, "b")},
	} {
		if _, err := decode(t, events, "", messages...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestUpserts(t *testing.T) {
	o := events
	o.Upserts = true
	const want = `update {"id":1,"v":"a"}; delete {"id":1,"v":null}; update with invalid [v] {"id":2,"v":null}; bad`
	if got, err := decode(t, o, "", `1|{"v":"a"}`, `{"id":1}|`, `2|{`, `{"v":"b"}`); got != want {
		t.Errorf("JSON: got %s, %v", got, err)
	}
	o.Format = avro.Format{Schema: `{"type":"record","name":"R","fields":[{"name":"v","type":"string"}]}`}
	if got, err := decode(t, o, "string", "1|\x02a", "1|", "2|\x08", "\x02b"); got != want {
		t.Errorf("Avro: got %s, %v", got, err)
	}
}

func TestAvro(t *testing.T) {
	server := registrytest.New(t)
	header := func(subject, text string) string {
		return string([]byte{0, 0, 0, 0, byte(server.Add(subject, registry.Schema{Type: registry.Avro, Text: text}).Number)})
	}
	key := header("stock-key", `{"type":"record","name":"Key","fields":[{"name":"id","type":"int"}]}`)
	value := header("stock-value", `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[
			{"name":"id","type":"int"},
			{"name":"p","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}},
			{"name":"t","type":["null",{"type":"long","connect.name":"io.debezium.time.Timestamp"}]},
			{"name":"n","type":{"type":"record","name":"VariableScaleDecimal","namespace":"io.debezium.data",
				"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}}]}]},
		{"name":"after","type":["null","Value"]},
		{"name":"op","type":"string"}]}`)
	o := events
	o.Format = avro.Format{Registry: server.Client()}
	got, err := decode(t, o, "", value+"\x00\x02\x0e\x04\x04\xd2\x02\x06\x02\x02\x0f\x02c", key+"\x0e|", value+"\x02")
	if want := `update {"id":7,"p":12.34,"t":"1970-01-01T00:00:00.003","n":1.5}; ` +
		`delete {"id":7,"p":null,"t":null,"n":null}; bad`; got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestDeclaredColumnsNeedNoSample(t *testing.T) {
	declared := arrow.NewSchema([]arrow.Field{{Name: "id", Type: types.Int64}}, nil)
	for _, columns := range []*arrow.Schema{declared, nil} {
		sampled := false
		schema, err := events.Describe(t.Context(), connectors.DescribeRequest{ColumnsOnly: true},
			formats.Topic{Columns: columns}, nil, func(observe func(debezium.Record)) error {
				sampled = true
				observe(debezium.Record{Value: []byte(insert("", "1"))})
				return nil
			})
		if err != nil || !schema.HasField("id") || sampled != (columns == nil) {
			t.Errorf("with the declared columns %v: got %v, %v, sampled: %v", columns, schema, err, sampled)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for i, c := range values {
		f.Add(uint8(i), i%2 == 0, `{"id":1}|`+insert(c.schema, c.value))
	}
	f.Fuzz(func(t *testing.T, i uint8, upserts bool, message string) {
		o := events
		o.Upserts = upserts
		_, _ = decode(t, o, values[int(i)%len(values)].declared, message, message) // it may lack the key
	})
}
