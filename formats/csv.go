package formats

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// CSV is the format with one RFC 4180 record per message, and no header. Fields map to the declared
// columns by position. An empty field is null. A quoted empty field is an empty value in string and
// binary columns, and null in other columns.
type CSV struct {
	Comma rune     // the field separator; defaults to ','
	Null  []string // additional spellings of null
}

// Validate implements Format.
func (f CSV) Validate() error {
	if c := f.Comma; c < 0 || c >= utf8.RuneSelf || c == '"' || c == '\n' || c == '\r' {
		return base.WithKind(base.Invalid,
			fmt.Errorf("%q cannot separate fields; set the option comma to another ASCII character",
				c))
	}
	return nil
}

// Separator returns the character that separates fields.
func (f CSV) Separator() byte {
	if f.Comma == 0 {
		return ','
	}
	return byte(f.Comma)
}

// Describe implements Format.
func (f CSV) Describe(_ context.Context, t Topic) (*arrow.Schema, error) { return t.declared("CSV") }

// NewDecoder implements Format. Columns that the topic does not declare are null.
func (f CSV) NewDecoder(_ context.Context, t Topic, columns []Column) (Decoder, error) {
	if t.Columns == nil {
		return nil, base.WithKind(base.Invalid, errors.New("decode CSV: the order of the columns is not known"))
	}
	d := &csvDecoder{format: f, columns: withRules(t, columns), width: t.Columns.NumFields()}
	for _, c := range columns {
		at := slices.IndexFunc(t.Columns.Fields(), func(f arrow.Field) bool { return f.Name == c.Name })
		d.fieldOf = append(d.fieldOf, at)
	}
	return d, nil
}

type csvDecoder struct {
	format  CSV
	columns []Column
	fieldOf []int // the field index of each column, or -1
	width   int   // fields per record
	fields  []text.CSVField
}

// Decode implements Decoder.
func (d *csvDecoder) Decode(_ context.Context, to *batch.Builder, message []byte) error {
	if message == nil {
		return appendNulls(to, d.columns)
	}
	if !text.ValidUTF8(message) {
		return errInvalidUTF8
	}
	message = trimFraming(message)
	fields, err := text.SplitCSV(message, d.format.Separator(), d.fields[:0])
	if err != nil {
		return &Bad{Reason: err.Error()}
	}
	d.fields = fields
	if len(fields) != d.width {
		return &Bad{Reason: fmt.Sprintf("it has %d fields, but there are %d columns", len(fields), d.width)}
	}
	if d.format.IsBlank(message) {
		return &Bad{Reason: "all of its fields are empty"}
	}
	for i, k := range d.fieldOf {
		c := &d.columns[i]
		if k < 0 || d.format.isNull(fields[k], c.Type) {
			err = AppendNull(to, c)
		} else {
			err = AppendText(to, c, fields[k].Text)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// trimFraming removes the byte order mark and the line end with which CSV writers frame a record.
func trimFraming(message []byte) []byte {
	if n := len(message); n > 0 && message[n-1] == '\n' {
		message = bytes.TrimSuffix(message[:n-1], []byte("\r"))
	}
	return bytes.TrimPrefix(message, []byte("\uFEFF"))
}

// IsBlank reports whether a record has several fields, but only their separators. Spreadsheets save their
// unused rows like that.
func (f CSV) IsBlank(record []byte) bool {
	comma := f.Separator()
	return len(record) > 0 && record[0] == comma && bytes.Count(record, record[:1]) == len(record)
}

// isNull reports whether a field is null. Quotes matter only for strings, because producers that
// quote every field write a missing number as "".
func (f CSV) isNull(v text.CSVField, t arrow.DataType) bool {
	if v.Quoted && types.IsString(t) {
		return false
	}
	if v.Quoted && types.IsExtension(t) { // for some, such as citext, the empty string is a value
		if _, isValue := types.Parse(t, text.UnsafeString(v.Text)); isValue {
			return false
		}
	}
	return len(v.Text) == 0 || slices.Contains(f.Null, text.UnsafeString(v.Text))
}

// NewEncoder implements Format.
func (f CSV) NewEncoder(context.Context, Topic, *arrow.Schema) (Encoder, error) {
	return csvEncoder{f.Separator()}, nil
}

type csvEncoder struct{ comma byte }

// Encode implements Encoder.
func (e csvEncoder) Encode(_ context.Context, to *Messages, rows arrow.RecordBatch) error {
	formatters := make([]text.Formatter, rows.NumCols())
	for k, c := range rows.Columns() {
		formatters[k] = text.PlainFormatter(c)
	}
	for i := range int(rows.NumRows()) {
		for k, c := range rows.Columns() {
			if k > 0 {
				to.Data = append(to.Data, e.comma)
			}
			if c.IsNull(i) {
				continue
			}
			from := len(to.Data)
			var err error
			if to.Data, err = formatters[k](to.Data, i); err != nil {
				return err
			}
			to.Data = quoteField(to.Data, from, e.comma)
		}
		to.End()
	}
	return nil
}

// AppendField appends a string as a CSV field, quoted if necessary.
func (f CSV) AppendField(dst []byte, text string) []byte {
	return quoteField(append(dst, text...), len(dst), f.Separator())
}

// quoteField quotes b[from:] in place if necessary. An empty string needs quotes to distinguish it
// from null.
func quoteField(b []byte, from int, comma byte) []byte {
	quotes, special := 0, len(b) == from
	for _, c := range b[from:] {
		if c == '"' {
			quotes++
		}
		special = special || c == '"' || c == comma || c == '\n' || c == '\r'
	}
	if !special {
		return b
	}
	end := len(b)
	b = append(b, make([]byte, quotes+2)...)
	b[len(b)-1] = '"'
	for to := len(b) - 2; end > from; to-- { // copy backward, because the ranges overlap
		end--
		b[to] = b[end]
		if b[end] == '"' {
			to--
			b[to] = '"'
		}
	}
	b[from] = '"'
	return b
}
