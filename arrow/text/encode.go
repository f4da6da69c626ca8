package text

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// WriteJSONLines appends the rows of rec to b, one JSON object per line.
func WriteJSONLines(b *bytes.Buffer, rec arrow.RecordBatch) error {
	rows, err := NewJSONRows(rec)
	if err != nil {
		return err
	}
	out := b.AvailableBuffer()
	for i := range int(rec.NumRows()) {
		if out, err = rows.Append(out, i); err != nil {
			return err
		}
		out = append(out, '\n')
	}
	b.Write(out)
	return nil
}

// JSONRows encodes the rows of a record batch as JSON objects. It resolves the column types once,
// so that encoding a row needs no type switch.
type JSONRows struct {
	names   [][]byte // with punctuation: {"id": or ,"shop":
	columns []Formatter
}

// NewJSONRows returns an encoder for rec, which is valid until rec is released.
func NewJSONRows(rec arrow.RecordBatch) (*JSONRows, error) { return strictJSON.rows(rec) }

// NewExtendedJSONRows is like NewJSONRows, but writes NaN, Infinity and -Infinity instead of null.
// Sabot's decoder accepts these numbers, although they are not standard JSON.
func NewExtendedJSONRows(rec arrow.RecordBatch) (*JSONRows, error) { return extendedJSON.rows(rec) }

// NewLosslessJSONRows is like NewExtendedJSONRows, but quotes these numbers, so that any reader accepts them.
func NewLosslessJSONRows(rec arrow.RecordBatch) (*JSONRows, error) { return losslessJSON.rows(rec) }

func (x dialect) rows(rec arrow.RecordBatch) (*JSONRows, error) {
	r := &JSONRows{}
	for i, c := range rec.Columns() {
		name, err := json.Marshal(rec.ColumnName(i))
		if err != nil {
			return nil, err
		}
		before := byte(',')
		if i == 0 {
			before = '{'
		}
		r.names = append(r.names, append(append([]byte{before}, name...), ':'))
		r.columns = append(r.columns, x.formatter(c))
	}
	return r, nil
}

// Append appends row i as an object, without a newline.
func (r *JSONRows) Append(dst []byte, i int) ([]byte, error) {
	if len(r.columns) == 0 {
		return append(dst, "{}"...), nil
	}
	var err error
	for k, values := range r.columns {
		dst = append(dst, r.names[k]...)
		if dst, err = values(dst, i); err != nil {
			return dst, fmt.Errorf("column %s: %w", r.names[k][1:len(r.names[k])-1], err)
		}
	}
	return append(dst, '}'), nil
}

// Format returns row i of a column as JSON.
func Format(c arrow.Array, i int) (string, error) {
	row := array.NewSlice(c, int64(i), int64(i)+1)
	defer row.Release()
	b, err := JSONFormatter(row)(nil, 0)
	return string(b), err
}
