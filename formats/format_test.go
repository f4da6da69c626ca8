package formats_test

import (
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

var (
	i64     = arrow.PrimitiveTypes.Int64
	f64     = arrow.PrimitiveTypes.Float64
	text    = arrow.BinaryTypes.String
	binary  = arrow.BinaryTypes.Binary
	boolean = arrow.FixedWidthTypes.Boolean
	moment  = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}
)

// column is a nullable column.
func column(name string, t arrow.DataType) arrow.Field {
	return arrow.Field{Name: name, Type: t, Nullable: true}
}

func schemaOf(fields ...arrow.Field) *arrow.Schema { return arrow.NewSchema(fields, nil) }

// decode decodes messages as a connector does. It returns the good rows, and the reasons of the bad
// messages.
func decode(t testing.TB, f formats.Format, topic formats.Topic, messages ...string) (arrow.RecordBatch, []string) {
	t.Helper()
	if err := f.Validate(); err != nil {
		t.Fatal(err)
	}
	schema, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	d, err := f.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	b := batch.NewBuilder(schema)
	var reasons []string
	for _, m := range messages {
		message := []byte(m)
		if m == tombstone {
			message = nil
		}
		n := b.Len()
		if err := d.Decode(t.Context(), b, message); err != nil {
			bad := formats.AsBad(err)
			if bad == nil {
				t.Fatal(err)
			}
			b.Truncate(n)
			reasons = append(reasons, bad.Reason)
		}
	}
	n := b.Len()
	cols := b.Build()
	defer func() {
		for _, c := range cols {
			c.Release()
		}
	}()
	return array.NewRecordBatch(schema, cols, int64(n)), reasons
}

// tombstone stands for a null message.
const tombstone = "(null)"

// encode encodes rows and returns the messages as text.
func encode(t testing.TB, f formats.Format, topic formats.Topic, rows arrow.RecordBatch) []string {
	t.Helper()
	e, err := f.NewEncoder(t.Context(), topic, rows.Schema())
	if err != nil {
		t.Fatal(err)
	}
	var m formats.Messages
	if err := e.Encode(t.Context(), &m, rows); err != nil {
		t.Fatal(err)
	}
	out := make([]string, m.Len())
	for i := range out {
		out[i] = string(m.At(i))
		if m.At(i) == nil {
			out[i] = tombstone
		}
	}
	return out
}

// rowsOf returns the rows as text, one each, with | between the columns.
func rowsOf(rec arrow.RecordBatch) []string {
	out := make([]string, rec.NumRows())
	for i := range out {
		values := make([]string, rec.NumCols())
		for k, c := range rec.Columns() {
			values[k] = c.ValueStr(i)
		}
		out[i] = strings.Join(values, "|")
	}
	return out
}

func wantLines(t *testing.T, name string, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("%s are\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestJSON(t *testing.T) {
	topic := formats.Topic{Columns: schemaOf(column("id", i64), column("shop", text), column("share", f64),
		column("open", boolean), column("at", moment), column("raw", binary))}
	rows, bad := decode(t, formats.JSON{}, topic,
		`{"id":1,"shop":"Müller \"& Co\"","share":0.5,"open":true,"at":"2024-01-02T03:04:05.5Z","raw":"AP8="}`,
		"\x00\x00\x00\x00\x07"+`{"shop": {"name": "\u0061\/\n"}, "more": [1, {}], "id": 2}`, // as with a schema registry
		tombstone,
		`{"id":"3"}`,
		`{"id":3.5}`,
		`[1]`,
		`{"id":`,
		"{\"shop\":\"\xff\"}",
		`{}`,
	)
	defer rows.Release()
	wantLines(t, "rows", rowsOf(rows),
		`1|Müller "& Co"|0.5|true|2024-01-02T03:04:05.5Z|AP8=`,
		`2|{"name":"a/\n"}|(null)|(null)|(null)|(null)`,
		`(null)|(null)|(null)|(null)|(null)|(null)`)
	if len(bad) != 6 || bad[0] != `column "id": "3" is not a valid bigint` || !strings.Contains(bad[3], "not valid JSON") {
		t.Errorf("bad messages: %q", bad)
	}
	wantLines(t, "messages", encode(t, formats.JSON{}, topic, rows)[:2],
		`{"id":1,"shop":"Müller \"& Co\"","share":0.5,"open":true,"at":"2024-01-02T03:04:05.5Z","raw":"AP8="}`,
		`{"id":2,"shop":"{\"name\":\"a/\\n\"}","share":null,"open":null,"at":null,"raw":null}`)
}

func TestJSONNeedsColumns(t *testing.T) {
	_, err := formats.JSON{}.Describe(t.Context(), formats.Topic{Name: "orders"})
	if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), "declare the table's columns") {
		t.Errorf("the error is %v, want one of kind Invalid that says what to declare", err)
	}
}

func TestRaw(t *testing.T) {
	for _, c := range []struct {
		column   arrow.Field
		messages []string
		rows     []string
	}{
		{column("line", text), []string{"a,b", "", tombstone, "ü"}, []string{"a,b", "", "(null)", "ü"}},
		{column("n", i64), []string{"42", tombstone}, []string{"42", "(null)"}},
		{column("b", binary), []string{"\xff\x00", ""}, []string{"/wA=", ""}},
	} {
		topic := formats.Topic{Columns: schemaOf(c.column)}
		rows, bad := decode(t, formats.Raw{}, topic, c.messages...)
		defer rows.Release()
		if len(bad) > 0 {
			t.Errorf("%s: bad messages %q", c.column, bad)
		}
		wantLines(t, "rows", rowsOf(rows), c.rows...)
		wantLines(t, "messages", encode(t, formats.Raw{}, topic, rows), c.messages...)
	}
	rows, _ := decode(t, formats.Raw{}, formats.Topic{}, "\xff")
	defer rows.Release()
	if name := rows.ColumnName(0); name != "value" {
		t.Errorf("the column is called %q, want value", name)
	}
	two := schemaOf(column("a", i64), column("b", i64))
	if _, err := (formats.Raw{}).NewEncoder(t.Context(), formats.Topic{}, two); err == nil {
		t.Error("two columns are accepted")
	}
}
