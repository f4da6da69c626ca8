package formats_test

import (
	"encoding/csv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

func TestCSV(t *testing.T) {
	f := formats.CSV{Comma: ';', Null: []string{"NA"}}
	topic := formats.Topic{Columns: schemaOf(column("id", i64), column("shop", text), column("share", f64))}
	rows, bad := decode(t, f, topic, `1;"a;""b""";0.5`, `2;;NA`, `3;"";""`, `"4";NA;1`, tombstone, `5;x`, `x;y;1`, `6;"y;1`)
	defer rows.Release()
	wantLines(t, "rows", rowsOf(rows), `1|a;"b"|0.5`, "2|(null)|(null)", "3||(null)", "4|(null)|1", "(null)|(null)|(null)")
	wantLines(t, "bad messages", bad, "it has 2 fields, but there are 3 columns", `column "id": "x" is not a valid bigint`,
		"a quote is not closed")
	wantLines(t, "messages", encode(t, f, topic, rows), `1;"a;""b""";0.5`, `2;;`, `3;"";`, `4;;1`, `;;`)

	for _, comma := range []rune{'"', '\n', 'ä'} {
		if err := (formats.CSV{Comma: comma}).Validate(); base.KindOf(err) != base.Invalid {
			t.Errorf("the separator %q is accepted (%v)", comma, err)
		}
	}
}

// FuzzCSV encodes two strings, and reads them with encoding/csv and with the decoder.
func FuzzCSV(f *testing.F) {
	f.Add("a", "")
	f.Add(`"`, "x,\"y\"\n")
	f.Add(" \t", "\r\n")
	schema := schemaOf(column("a", text), column("b", text))
	topic := formats.Topic{Columns: schema}
	f.Fuzz(func(t *testing.T, a, b string) {
		if !utf8.ValidString(a) || !utf8.ValidString(b) {
			return
		}
		to := batch.NewBuilder(schema)
		to.AppendString(0, a)
		to.AppendString(1, b)
		in := array.NewRecordBatch(schema, to.Build(), 1)
		defer in.Release()
		message := encode(t, formats.CSV{}, topic, in)[0]

		out, bad := decode(t, formats.CSV{}, topic, message)
		defer out.Release()
		if len(bad) > 0 || !array.RecordEqual(in, out) {
			t.Fatalf("%q is decoded as %v (%q)", message, out, bad)
		}
		fields, err := csv.NewReader(strings.NewReader(message)).Read()
		lines := strings.NewReplacer("\r\n", "\n") // which encoding/csv replaces inside quotes
		if err != nil || len(fields) != 2 || fields[0] != lines.Replace(a) || fields[1] != lines.Replace(b) {
			t.Fatalf("encoding/csv reads %q as %q (%v)", message, fields, err)
		}
	})
}
