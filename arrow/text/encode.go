package text

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
)

// WriteJSONLines appends each row of rec to b as an object on a line of its own.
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

// JSONRows encodes the rows of a record batch one at a time. Its columns are looked at once, so that
// rows need no type switch and no memory of their own.
type JSONRows struct {
	names   [][]byte // with the characters around them: {"id": and ,"shop":
	columns []Formatter
}

// NewJSONRows returns an encoder of the rows of rec, which must not be released before the last use.
func NewJSONRows(rec arrow.RecordBatch) (*JSONRows, error) {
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
		r.columns = append(r.columns, JSONFormatter(c))
	}
	return r, nil
}

// Append appends a row as an object, without a line end.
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

// Format returns a value as Encode writes it.
func Format(c arrow.Array, i int) (string, error) {
	b, err := JSONFormatter(c)(nil, i)
	return string(b), err
}
