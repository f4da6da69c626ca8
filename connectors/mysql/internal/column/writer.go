package column

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/collation"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
)

// Cell is a value of a column. Its Number is an integer, the bits of a float64, the index of an enum, or the members
// of a set. Its Text is anything else, and the labels of an enum or a set. That may be valid only until the next row
// is read.
type Cell = ledger.Value

// A Writer returns these errors for a value that its type cannot hold.
var (
	ErrZeroDate = errors.New("is not a date of the calendar")
	errReserved = errors.New("stands for the zero date in a key")
	errMisfit   = errors.New("does not fit its type")
)

// Writer appends the cells of a column to a batch.
type Writer struct {
	*Column
	// ReplacesZeroDates makes Append replace a date that does not exist by null. For a key, see
	// zeroDateInKey.
	ReplacesZeroDates bool

	as       arrow.DataType
	kind     kind
	charset  charset              // nil if it is not supported
	order    *collation.Collation // nil if it is not supported
	isSigned bool
	isKey    bool
}

// Writer returns a writer for a type that the column is ReadableAs.
func (c *Column) Writer(as arrow.DataType, isKey bool) *Writer {
	w := &Writer{Column: c, as: as, kind: c.kind(), order: orderOf(c.Collation), isKey: isKey}
	if load := charsets()[c.Charset]; load != nil {
		w.charset = load()
	}
	w.isSigned = w.kind == integer && !c.Type.Unsigned
	return w
}

// Append appends a cell to column col of a builder. If it returns an error, it has appended
// nothing.
func (w *Writer) Append(to *batch.Builder, col int, v Cell) error {
	if v.Null {
		to.AppendNull(col)
		return nil
	}
	if w.DiscardedBytes(v) > 0 {
		return ErrDiscarded
	}
	switch w.kind {
	case integer, year, bits:
		return w.appendInteger(to, col, v.Number)
	case float, double:
		to.AppendFloat(col, math.Float64frombits(v.Number))
	case binary, geometry:
		to.AppendString(col, v.Text)
	case text, set, enum:
		return w.appendText(to, col, v)
	case date, datetime, timestamp:
		return w.appendInstant(to, col, v.Text)
	case duration:
		to.Append(col, types.IntervalValue(calendar.Interval{Micros: parseTime(v.Text)}))
	default:
		as := w.as
		if w.kind == json { // even as a string, because the server and the library space it differently
			as = types.JSON
		}
		parsed, ok := types.Parse(as, v.Text)
		if !ok {
			return errMisfit
		}
		to.Append(col, parsed)
	}
	return nil
}

func (w *Writer) appendInteger(to *batch.Builder, col int, n uint64) error {
	switch id := w.as.ID(); {
	case id == arrow.BOOL:
		to.AppendBool(col, n != 0)
	case id == arrow.DECIMAL128:
		to.AppendDecimal(col, decimal128.FromU64(n))
	case !w.isSigned && n > math.MaxInt64:
		return errMisfit
	default:
		to.AppendInt(col, int64(n))
	}
	return nil
}

func (w *Writer) appendInstant(to *batch.Builder, col int, s string) (err error) {
	micros, exists := parseDateTime(s)
	switch {
	case w.ReplacesZeroDates && w.isKey:
		if micros, err = w.replaceInKey(s); err != nil {
			return err
		}
	case w.ReplacesZeroDates && !exists:
		to.AppendNull(col)
		return nil
	case !exists:
		return ErrZeroDate
	}
	if w.kind == date {
		micros /= types.MicrosPerDay
	}
	to.AppendInt(col, micros)
	return nil
}

func (w *Writer) appendText(to *batch.Builder, col int, v Cell) error {
	if w.as.ID() == arrow.BINARY {
		to.AppendString(col, v.Text)
		return nil
	}
	s, ok := w.charset.decode(v.Text, w.isKey)
	switch {
	case !ok:
		return errMisfit
	case w.kind == enum && !types.IsText(w.as):
		to.Append(col, types.EnumValue(types.Label{Text: s, Order: float32(v.Number)}))
	default:
		to.AppendString(col, s)
	}
	return nil
}

// Format returns a cell as text, for messages.
func (w *Writer) Format(v Cell) string {
	switch {
	case v.Null:
		return `\N`
	case w.isSigned:
		return strconv.FormatInt(int64(v.Number), 10)
	case w.kind == integer, w.kind == year, w.kind == bits:
		return strconv.FormatUint(v.Number, 10)
	case w.kind == float, w.kind == double:
		return strconv.FormatFloat(math.Float64frombits(v.Number), 'e', -1, 64)
	}
	return v.Text
}

// Literal returns a cell in SQL, such that the server compares it with the column in the order of
// an index.
func (w *Writer) Literal(v Cell) string {
	switch w.kind {
	case enum, set: // a label would compare as text
		return strconv.FormatUint(v.Number, 10)
	case text:
		return fmt.Sprintf("_%s x'%x' collate %s", w.Charset, v.Text, w.Collation)
	case binary:
		return fmt.Sprintf("x'%x'", v.Text)
	case date, datetime, timestamp, duration, uuid, inet:
		return "'" + v.Text + "'"
	}
	return strings.Clone(w.Format(v))
}

// parseDateTime returns the microseconds since 1970 of "2006-01-02" or "2006-01-02
// 15:04:05.999999". Depending on its SQL mode, the server also stores months and days that are
// zero, and February 30.
func parseDateTime(s string) (micros int64, ok bool) {
	if len(s) < len(time.DateOnly) {
		return 0, false
	}
	month, day := time.Month(digits(s[5:7])), int(digits(s[8:10]))
	midnight := time.Date(int(digits(s[:4])), month, day, 0, 0, 0, 0, time.UTC)
	if month == 0 || day == 0 || (day > 28 && midnight.Day() != day) {
		return 0, false
	}
	return midnight.UnixMicro() + parseTime(s[min(len(s), len(time.DateOnly)+1):]), true
}

// parseTime returns the microseconds of a time such as "-838:59:58.5", and 0 for the empty string.
func parseTime(s string) int64 {
	s, negative := strings.CutPrefix(s, "-")
	clock, fraction, _ := strings.Cut(s, ".")
	n := len(clock)
	if n < len(time.TimeOnly) {
		return 0
	}
	micros := digits(fraction)
	for range 6 - len(fraction) {
		micros *= 10
	}
	micros += (digits(clock[:n-6])*3600 + digits(clock[n-5:n-3])*60 + digits(clock[n-2:])) * 1_000_000
	if negative {
		return -micros
	}
	return micros
}

func digits(s string) (n int64) {
	for _, c := range []byte(s) {
		n = n*10 + int64(c-'0')
	}
	return n
}

// stringOf converts without copying.
func stringOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
