package formats

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
)

// JSONValues decodes single values into columns by the rules of [JSON], for a caller that has already
// found the members of a row. It is not safe for concurrent use.
type JSONValues struct{ decoder *jsonDecoder }

// NewJSONValues returns a decoder for some columns.
func NewJSONValues(columns []Column) JSONValues {
	return JSONValues{newJSONDecoder(Topic{}, columns)}
}

// StartRow must precede the values of each row, whose size is limited as a whole.
func (j JSONValues) StartRow() {
	d := j.decoder
	d.message, d.cells, d.extras = d.message+1, 0, d.extras[:0]
}

// Append appends a valid JSON value, without white space around it, to column i. An error is a *Bad,
// after which the caller must truncate the column. It names the column unless the whole row is bad.
func (j JSONValues) Append(to *batch.Builder, i int, value []byte) error {
	if !text.ValidUTF8(value) {
		return errInvalidUTF8
	}
	d := j.decoder
	v, cells := &d.fields[i], d.cells
	switch end, err := d.value(to, v, v.At, value, 0); {
	case err != nil:
		d.cells = cells // the caller may keep the row without the value
		return inside(err, "."+v.Name).bad()
	case end < 0: // it is nested too deeply for a member of a row
		return invalidJSON(value, end)
	}
	return nil
}
