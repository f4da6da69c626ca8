package session

import (
	"cmp"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

// TextEncoder returns a function like AppendText. It rounds floats unless extra_float_digits is positive.
func (c Column) TextEncoder(settings Settings) func(dst []byte, v types.Value) []byte {
	extra, _ := strconv.Atoi(settings.Value("extra_float_digits"))
	digits := map[arrow.Type]int{arrow.FLOAT32: 6, arrow.FLOAT64: 15}[c.Type.ID()]
	if digits == 0 || extra > 0 {
		return c.AppendText
	}
	return func(dst []byte, v types.Value) []byte {
		if math.IsInf(v.Float, 0) {
			return c.AppendText(dst, v)
		}
		return strconv.AppendFloat(dst, v.Float, 'g', max(1, digits+extra), 64)
	}
}

// LineEncoder writes rows in the text or CSV format of COPY. It is not safe for concurrent use.
type LineEncoder struct {
	format   *parser.CopyFormat
	columns  []Column
	encoders []func([]byte, types.Value) []byte
	forced   []bool    // by column: FORCE_QUOTE
	special  [256]bool // the bytes that need quotes or an escape sequence
	scratch  []byte
}

// controls are the characters that the text format writes as a backslash and one of controlLetters.
const controls, controlLetters = "\b\f\n\r\t\v", "bfnrtv"

// NewLineEncoder fails if the format is binary, or names a column that the result lacks.
func NewLineEncoder(f *parser.CopyFormat, columns []Column, settings Settings) (*LineEncoder, error) {
	if f.Binary {
		return nil, problem(sqlstate.Unsupported, "only the server writes FORMAT binary: use text or csv")
	}
	for _, name := range f.Quoted {
		if !slices.ContainsFunc(columns, func(c Column) bool { return c.Name == name }) {
			return nil, problem(sqlstate.UndefinedColumn, "FORCE_QUOTE names %q, which is not a copied column", name)
		}
	}
	e := &LineEncoder{format: f, columns: columns}
	for _, c := range columns {
		e.encoders = append(e.encoders, c.TextEncoder(settings))
		e.forced = append(e.forced, f.QuoteAll || slices.Contains(f.Quoted, c.Name))
	}
	special := []byte(controls + `\`)
	if f.CSV {
		special = []byte{'\r', '\n', f.Quote}
	}
	for _, b := range append(special, f.Delimiter) {
		e.special[b] = true
	}
	return e, nil
}

// AppendHeader appends a line with the names of the columns.
func (e *LineEncoder) AppendHeader(dst []byte) []byte {
	for c, column := range e.columns {
		if c > 0 {
			dst = append(dst, e.format.Delimiter)
		}
		dst = e.escape(append(dst, column.Name...), len(dst), false)
	}
	return append(dst, '\n')
}

// AppendRow appends the line for row i of the columns.
func (e *LineEncoder) AppendRow(dst []byte, columns []vector.Vector, i int) []byte {
	for c := range columns {
		if c > 0 {
			dst = append(dst, e.format.Delimiter)
		}
		if columns[c].IsNull(i) {
			dst = append(dst, e.format.Null...)
		} else {
			dst = e.escape(e.encoders[c](dst, columns[c].Value(i)), len(dst), e.forced[c])
		}
	}
	return append(dst, '\n')
}

// escape quotes or escapes the value in line[start:], if that is necessary or forced.
func (e *LineEncoder) escape(line []byte, start int, forced bool) []byte {
	f, value := e.format, line[start:]
	// Without quotes, these would mean a null and the end of the data.
	isAmbiguous := f.CSV && (string(value) == f.Null || (len(e.columns) == 1 && string(value) == `\.`))
	if !forced && !isAmbiguous && !slices.ContainsFunc(value, func(b byte) bool { return e.special[b] }) {
		return line
	}
	e.scratch = append(e.scratch[:0], value...)
	if f.CSV {
		return e.appendQuoted(line[:start], e.scratch)
	}
	return e.appendEscaped(line[:start], e.scratch)
}

func (e *LineEncoder) appendQuoted(dst, value []byte) []byte {
	dst = append(dst, e.format.Quote)
	for _, b := range value {
		if b == e.format.Quote || b == e.format.Escape {
			dst = append(dst, e.format.Escape)
		}
		dst = append(dst, b)
	}
	return append(dst, e.format.Quote)
}

func (e *LineEncoder) appendEscaped(dst, value []byte) []byte {
	for _, b := range value {
		if e.special[b] {
			dst = append(dst, '\\')
			if i := strings.IndexByte(controls, b); i >= 0 {
				b = controlLetters[i]
			}
		}
		dst = append(dst, b)
	}
	return dst
}

// CSV returns an output that prints the results of queries as COPY (FORMAT csv, HEADER) does in
// Postgres.
func CSV(w io.Writer) Output {
	return Lines(w, &parser.CopyFormat{CSV: true, Header: true, Delimiter: ',', Quote: '"', Escape: '"'})
}

// Lines returns an output that prints the results of queries in the text or CSV format of COPY.
func Lines(w io.Writer, f *parser.CopyFormat) Output { return &lineOutput{w: w, format: f} }

type lineOutput struct {
	w        io.Writer
	format   *parser.CopyFormat
	encoder  *LineEncoder
	pending  []byte
	encoding *settings.Encoding
}

func (o *lineOutput) Begin(columns []Column) (err error) {
	if o.encoding, err = settings.FindEncoding(cmp.Or(o.format.Encoding, "UTF8")); err != nil {
		return err
	}
	o.encoder, err = NewLineEncoder(o.format, columns, Settings{})
	if err == nil && o.format.Header {
		o.pending = o.encoder.AppendHeader(o.pending)
	}
	return err
}

func (o *lineOutput) Rows(rec arrow.RecordBatch) error {
	const flushBytes = 64 << 10
	columns := Vectors(rec)
	for i := range int(rec.NumRows()) {
		o.pending = o.encoder.AppendRow(o.pending, columns, i)
		if len(o.pending) < flushBytes {
			continue
		}
		if err := o.flush(); err != nil {
			return err
		}
	}
	return o.flush()
}

func (o *lineOutput) End(string) error { return o.flush() }

func (o *lineOutput) flush() (err error) {
	o.pending, err = o.encoding.Encode(o.pending, 0)
	if err == nil && len(o.pending) > 0 {
		_, err = o.w.Write(o.pending)
	}
	o.pending = o.pending[:0]
	return err
}

// Vectors returns the columns of a batch. They share its memory.
func Vectors(rec arrow.RecordBatch) []vector.Vector {
	columns := make([]vector.Vector, rec.NumCols())
	for c := range columns {
		columns[c].Reset(rec.Column(c))
	}
	return columns
}
