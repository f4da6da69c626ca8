package formats

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/base"
)

// CSV is the format of messages that are one CSV record each (RFC 4180), without a header. Its
// fields are the declared columns in their order. An empty field is a null and "" is an empty text,
// or a null in columns of other types.
type CSV struct {
	Comma rune     // separates fields; 0: ','
	Null  []string // fields that stand for null, in addition to the empty one
}

// Validate implements Format.
func (f CSV) Validate() error {
	if c := f.Comma; c < 0 || c >= utf8.RuneSelf || c == '"' || c == '\n' || c == '\r' {
		return base.WithKind(base.Invalid,
			fmt.Errorf("%q cannot separate fields; set Comma (comma in a job file) to another ASCII character",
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

// NewDecoder implements Format. Columns that are not among those of the topic are null.
func (f CSV) NewDecoder(_ context.Context, t Topic, columns []Column) (Decoder, error) {
	if t.Columns == nil {
		return nil, base.WithKind(base.Invalid, errors.New("decode CSV: the order of the columns is not known"))
	}
	d := &csvDecoder{format: f, columns: columns, width: t.Columns.NumFields()}
	for _, c := range columns {
		at := slices.IndexFunc(t.Columns.Fields(), func(f arrow.Field) bool { return f.Name == c.Name })
		d.fieldOf = append(d.fieldOf, at)
	}
	return d, nil
}

type csvDecoder struct {
	format  CSV
	columns []Column
	fieldOf []int // by column: its field, or -1
	width   int   // number of fields of a record
	fields  []text.CSVField
}

// Decode implements Decoder.
func (d *csvDecoder) Decode(_ context.Context, to *batch.Builder, message []byte) error {
	if message == nil {
		return appendNulls(to, d.columns)
	}
	if !text.ValidUTF8(message) {
		return errNotText
	}
	fields, err := text.SplitCSV(message, d.format.Separator(), d.fields[:0])
	if err != nil {
		return &Bad{Reason: err.Error()}
	}
	d.fields = fields
	if len(fields) != d.width {
		return &Bad{Reason: fmt.Sprintf("it has %d fields, but there are %d columns", len(fields), d.width)}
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

// isNull reports whether a field stands for null. Quotes matter only for text: in records that
// quote every field, "" in a numeric column is a missing number.
func (f CSV) isNull(v text.CSVField, t arrow.DataType) bool {
	if v.Quoted && (t.ID() == arrow.STRING || t.ID() == arrow.BINARY) {
		return false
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
	texts := make([]text.Formatter, rows.NumCols())
	for k, c := range rows.Columns() {
		texts[k] = text.PlainFormatter(c)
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
			if to.Data, err = texts[k](to.Data, i); err != nil {
				return err
			}
			to.Data = quoteField(to.Data, from, e.comma)
		}
		to.End()
	}
	return nil
}

// AppendField appends a text as a CSV field.
func (f CSV) AppendField(dst []byte, text string) []byte {
	return quoteField(append(dst, text...), len(dst), f.Separator())
}

// quoteField puts the field that begins at a position of b into quotes if it needs them. An empty
// text does, because an empty field is a null.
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
	for to := len(b) - 2; end > from; to-- { // from the end, so that nothing is overwritten
		end--
		if b[to] = b[end]; b[end] == '"' {
			to--
			b[to] = '"'
		}
	}
	b[from] = '"'
	return b
}
