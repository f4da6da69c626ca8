package postgres

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
)

// copyEncoder streams rows in the text format of COPY. Unlike the binary format, it lets the server
// convert each value to the column's type, including enums and domains.
type copyEncoder struct {
	rows    array.RecordReader
	columns []boundColumn
	// merge is set if the rows are staged for a merge. Each row then ends with a delete flag and a
	// sequence number, and the encoder records deletes and truncates in merge.
	merge   *merge
	op      int // index of connectors.OpColumn, or -1
	rec     arrow.RecordBatch
	row     int    // next row of rec
	buf     []byte // encoded bytes that have not been read yet
	scratch []byte // the backing array of buf

	mu      sync.Mutex
	stopped bool
}

// stop waits for a Read in progress and fails all later calls. If its connection breaks, pgx
// returns from a COPY while its goroutine may still be reading rows that the caller is about to
// release.
func (c *copyEncoder) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
}

// Read implements io.Reader.
func (c *copyEncoder) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return 0, io.ErrClosedPipe
	}
	for len(c.buf) == 0 {
		if c.rec == nil || c.row == int(c.rec.NumRows()) {
			if !c.rows.Next() {
				if err := c.rows.Err(); err != nil {
					return 0, err
				}
				return 0, io.EOF
			}
			c.rec, c.row = c.rows.RecordBatch(), 0
		}
		c.encode(max(len(p), 32<<10))
	}
	n := copy(p, c.buf)
	c.buf = c.buf[n:]
	return n, nil
}

// encode fills buf with about size bytes from the current batch.
func (c *copyEncoder) encode(size int) {
	b := c.scratch[:0]
	for ; c.row < int(c.rec.NumRows()) && len(b) < size; c.row++ {
		if c.merge == nil {
			b = append(appendRow(b, c.columns, c.rec, c.row, false), '\n')
			continue
		}
		c.merge.rows++
		switch op := connectors.OpAt(c.rec, c.op, c.row); {
		case op == connectors.OpTruncate:
			c.merge.from = c.merge.rows + 1
			for _, column := range c.columns {
				if column.isChangeTime {
					c.merge.truncatedAt = string(appendValue(nil, c.rec.Column(column.index), c.row))
				}
			}
			continue
		case op != connectors.OpDelete:
			b = append(appendRow(b, c.columns, c.rec, c.row, false), "\tf\t"...)
		case c.merge.isView: // Its key may be null, and a table that lacks the key finds the row by its values.
			b = append(appendRow(b, c.columns, c.rec, c.row, c.merge.key[0] != connectors.RowID), "\tt\t"...)
		case nullKey(c.columns, c.rec, c.row) != "":
			continue // the table has no such row
		default:
			c.merge.deletes = true
			b = append(appendRow(b, c.columns, c.rec, c.row, true), "\tt\t"...)
		}
		b = append(strconv.AppendInt(b, c.merge.rows, 10), '\n')
	}
	c.buf, c.scratch = b, b
}

// nullKey returns the name of a key column that is null in a row, or "".
func nullKey(columns []boundColumn, rec arrow.RecordBatch, row int) string {
	for i := range columns {
		if c := &columns[i]; c.key && rec.Column(c.index).IsNull(row) {
			return c.name
		}
	}
	return ""
}

// appendRow appends the values of a row. With keyOnly, columns outside the key are null.
func appendRow(b []byte, columns []boundColumn, rec arrow.RecordBatch, row int, keyOnly bool) []byte {
	for i := range columns {
		if i > 0 {
			b = append(b, '\t')
		}
		if c := &columns[i]; keyOnly && !c.key && !c.isChangeTime {
			b = append(b, `\N`...)
		} else {
			b = c.appendCell(b, rec.Column(c.index), row)
		}
	}
	return b
}

// appendCell appends a value in the form that the column's type expects. Nested values are JSON,
// except for a list in an array column.
func (c *targetColumn) appendCell(b []byte, values arrow.Array, row int) []byte {
	if list, ok := values.(*array.List); ok && c.isArray() && list.IsValid(row) {
		return c.appendList(b, list, row)
	}
	if c.isInteger() {
		return appendInteger(b, values, row)
	}
	return appendValue(b, values, row)
}

// appendInteger appends a value for an integer column, which accepts neither an exponent nor a
// decimal point. A value with a fraction stays as it is, so the server rejects it.
func appendInteger(b []byte, col arrow.Array, i int) []byte {
	if t := col.DataType(); types.IsBigNumeric(t) && col.IsValid(i) {
		return types.NumberOf(t, vector.ValueAt(col, i)).Trim().Append(b)
	}
	v := math.NaN()
	switch c := col.(type) {
	case *array.Float64:
		v = c.Value(i)
	case *array.Float32:
		v = float64(c.Value(i))
	case *array.Decimal128:
		if c.DataType().(*arrow.Decimal128Type).Scale > 0 {
			return bytes.TrimSuffix(bytes.TrimRight(appendValue(b, col, i), "0"), []byte("."))
		}
	}
	if v == math.Trunc(v) && math.Abs(v) < 1e19 && col.IsValid(i) {
		return strconv.AppendFloat(b, v, 'f', 0, 64)
	}
	return appendValue(b, col, i)
}

// appendValue appends a value in the text format of COPY.
func appendValue(b []byte, col arrow.Array, i int) []byte {
	if col.IsNull(i) {
		return append(b, `\N`...)
	}
	switch c := col.(type) {
	case *array.Int64:
		return strconv.AppendInt(b, c.Value(i), 10)
	case *array.Int32:
		return strconv.AppendInt(b, int64(c.Value(i)), 10)
	case *array.Int16:
		return strconv.AppendInt(b, int64(c.Value(i)), 10)
	case *array.Int8:
		return strconv.AppendInt(b, int64(c.Value(i)), 10)
	case *array.Uint64:
		return strconv.AppendUint(b, c.Value(i), 10)
	case *array.Uint32:
		return strconv.AppendUint(b, uint64(c.Value(i)), 10)
	case *array.Uint16:
		return strconv.AppendUint(b, uint64(c.Value(i)), 10)
	case *array.Uint8:
		return strconv.AppendUint(b, uint64(c.Value(i)), 10)
	case *array.Float64:
		return appendFloat(b, c.Value(i), 64)
	case *array.Float32:
		return appendFloat(b, float64(c.Value(i)), 32)
	case *array.Boolean:
		return strconv.AppendBool(b, c.Value(i))
	case *array.String:
		return appendEscaped(b, c.Value(i))
	case *array.Binary:
		return hex.AppendEncode(append(b, `\\x`...), c.Value(i))
	case *array.Timestamp:
		// The extreme values stand for PostgreSQL's infinities, which are spelled as for floats.
		if v := int64(c.Value(i)); v == infinity || v == -infinity {
			return appendFloat(b, math.Inf(int(v>>63|1)), 64)
		}
		layout := "-01-02 15:04:05.999999+00"
		if types.IsLocalTimestamp(c.DataType()) {
			layout = "-01-02 15:04:05.999999"
		}
		return appendTime(b, time.UnixMicro(int64(c.Value(i))).UTC(), layout)
	case *array.Time64:
		return types.Describe(types.Time).Format(b, types.Time, types.Value{Int: int64(c.Value(i))})
	case *array.Date32:
		if v := c.Value(i); v == math.MaxInt32 || v == -math.MaxInt32 {
			return appendFloat(b, math.Inf(int(v>>31|1)), 64)
		}
		return appendTime(b, c.Value(i).ToTime(), "-01-02")
	case *array.Decimal128:
		return append(b, decimal.Format(c.Value(i), c.DataType().(*arrow.Decimal128Type).Scale)...)
	}
	if types.LayoutOf(col.DataType()) == types.Null {
		return append(b, `\N`...)
	}
	if types.IsText(col.DataType()) { // as in the server's own casts, a char(n) loses its padding
		return appendEscaped(b, vector.ValueAt(col, i).Bytes)
	}
	return appendEscaped(b, types.Format(col.DataType(), vector.ValueAt(col, i)))
}

func appendFloat(b []byte, v float64, bits int) []byte {
	switch {
	case math.IsInf(v, 1):
		return append(b, "Infinity"...)
	case math.IsInf(v, -1):
		return append(b, "-Infinity"...)
	}
	return strconv.AppendFloat(b, v, 'g', -1, bits)
}

// appendTime appends a time whose year may have any number of digits or precede the common era.
func appendTime(b []byte, t time.Time, rest string) []byte {
	year := t.Year()
	if year > 0 && year < 10000 {
		return t.AppendFormat(b, "2006"+rest)
	}
	if year > 0 {
		return t.AppendFormat(strconv.AppendInt(b, int64(year), 10), rest)
	}
	return append(t.AppendFormat(fmt.Appendf(b, "%04d", 1-year), rest), " BC"...)
}

// appendEscaped appends a string with COPY's escapes. PostgreSQL can store neither NUL nor invalid
// UTF-8, so both become U+FFFD.
func appendEscaped(b []byte, s string) []byte {
	// Copy unescaped runs in one piece; from marks the start of the current run.
	from := 0
	for i := 0; i < len(s); {
		c := s[i]
		if c >= ' ' && c != '\\' && c < utf8.RuneSelf {
			i++
			continue
		}
		size, with := 1, ""
		switch {
		case c == '\\':
			with = `\\`
		case c == '\n':
			with = `\n`
		case c == '\r':
			with = `\r`
		case c == '\t':
			with = `\t`
		case c == 0:
			with = "\uFFFD"
		case c >= utf8.RuneSelf:
			var r rune
			if r, size = utf8.DecodeRuneInString(s[i:]); r == utf8.RuneError && size == 1 {
				with = "\uFFFD"
			}
		}
		if with != "" {
			b = append(append(b, s[from:i]...), with...)
			from = i + size
		}
		i += size
	}
	return append(b, s[from:]...)
}
