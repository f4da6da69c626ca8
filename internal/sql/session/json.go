package session

import (
	"bufio"
	"cmp"
	"io"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// JSON returns an output that prints each row of a query on a line, as row_to_json does in
// Postgres.
func JSON(w io.Writer) Output { return &jsonOutput{w: bufio.NewWriter(w)} }

type jsonOutput struct {
	w       *bufio.Writer // keeps its first error for Flush
	columns []Column
}

func (o *jsonOutput) Begin(columns []Column) error {
	o.columns = columns
	return nil
}

func (o *jsonOutput) Rows(rec arrow.RecordBatch) error {
	vectors := make([]vector.Vector, len(o.columns))
	for c := range vectors {
		vectors[c].Reset(rec.Column(c))
	}
	var line []byte
	for i := range int(rec.NumRows()) {
		line = append(line[:0], '{')
		for c, column := range o.columns {
			line = append(jsonb.AppendString(line, column.Name), ':')
			if vectors[c].IsNull(i) {
				line = append(line, "null"...)
			} else {
				zone := cmp.Or(column.Zone, calendar.UTC)
				t, v := column.Style.Apply(column.Type, vectors[c].Value(i))
				line = text.AppendPostgresJSON(line, t, v, zone, ",")
			}
			line = append(line, ',')
		}
		line = append(jsontext.Close(line, '}'), '\n')
		o.w.Write(line)
	}
	return o.w.Flush()
}

func (o *jsonOutput) End(string) error { return o.w.Flush() }
