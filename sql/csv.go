package sql

import (
	"bufio"
	"bytes"
	"io"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// CSV returns an output that prints the results of queries as COPY (FORMAT csv, HEADER) does in
// Postgres.
func CSV(w io.Writer) Output { return &csvOutput{w: bufio.NewWriter(w)} }

type csvOutput struct {
	w       *bufio.Writer // keeps its first error for Flush
	columns []Column
}

func (o *csvOutput) Begin(columns []Column) error {
	o.columns = columns
	for c, column := range columns {
		o.field(c, []byte(column.Name))
	}
	return o.w.WriteByte('\n')
}

func (o *csvOutput) Rows(rec arrow.RecordBatch) error {
	vectors := make([]vector.Vector, len(o.columns))
	for c := range vectors {
		vectors[c].Reset(rec.Column(c))
	}
	value := []byte{}
	for i := range int(rec.NumRows()) {
		for c := range vectors {
			if vectors[c].IsNull(i) {
				o.field(c, nil)
			} else {
				value = o.columns[c].AppendText(value[:0], vectors[c].Value(i))
				o.field(c, value)
			}
		}
		o.w.WriteByte('\n')
	}
	return o.w.Flush()
}

func (o *csvOutput) End(string) error { return o.w.Flush() }

// field writes column c of a row. A nil value is null.
func (o *csvOutput) field(c int, value []byte) {
	if c > 0 {
		o.w.WriteByte(',')
	}
	endOfData := len(o.columns) == 1 && string(value) == `\.`
	emptyString := value != nil && len(value) == 0
	if emptyString || bytes.ContainsAny(value, ",\"\r\n") || endOfData {
		value = []byte(`"` + string(bytes.ReplaceAll(value, []byte(`"`), []byte(`""`))) + `"`)
	}
	o.w.Write(value)
}
