package column

import (
	binaryorder "encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/collation"
	"github.com/sabot-stream/sabot/arrow/types"
)

// AppendWeight appends bytes that are equal for two cells exactly if the server considers the values
// equal, as for a foreign key: by the collation, with its padding. The bytes start with their length,
// so the weights of several columns may be concatenated.
//
// It reports false if the column's collation is not implemented. The bytes are then equal only for
// identical values, apart from trailing spaces under PAD SPACE.
func (w *Writer) AppendWeight(dst []byte, v Cell) ([]byte, bool) {
	if v.Null {
		return binaryorder.BigEndian.AppendUint32(dst, math.MaxUint32), true
	}
	start, exact := len(dst), true
	dst = append(dst, 0, 0, 0, 0)
	switch w.kind {
	case float, double:
		dst = binaryorder.BigEndian.AppendUint64(dst, types.OrderedFloat(math.Float64frombits(v.Number)))
	case integer, year, bits, enum, set:
		dst = binaryorder.BigEndian.AppendUint64(dst, v.Number)
	case text:
		dst, exact = w.appendTextWeight(dst, v.Text)
	case date, datetime, timestamp:
		day, clock, _ := strings.Cut(v.Text, " ")
		dst = binaryorder.BigEndian.AppendUint64(append(dst, day...), uint64(parseTime(clock)))
	case duration:
		dst = binaryorder.BigEndian.AppendUint64(dst, uint64(parseTime(v.Text)))
	case decimal: // a query returns the leading zeros of zerofill, but the log does not
		dst = append(dst, strings.TrimLeft(v.Text, "0")...)
	case inet: // the server and Go abbreviate some addresses differently
		address, _ := netip.ParseAddr(v.Text)
		dst = address.AppendTo(dst)
	default:
		dst = append(dst, v.Text...)
	}
	binaryorder.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst, exact
}

func (w *Writer) appendTextWeight(dst []byte, s string) ([]byte, bool) {
	decoded, ok := "", false
	if w.charset != nil {
		decoded, ok = w.charset.decode(s, true)
	}
	switch {
	case !ok:
		return append(append(dst, 0xFF, 0xFF), s...), false // no text starts with these bytes
	case w.order != nil && w.order.IsDeterministic():
		return append(dst, decoded...), true
	case w.order != nil:
		return w.order.AppendKeyForm(dst, decoded), true
	}
	if !strings.Contains(w.Collation, "_0900_") && !strings.Contains(w.Collation, "_nopad") {
		decoded = strings.TrimRight(decoded, " ")
	}
	return append(dst, decoded...), strings.HasSuffix(w.Collation, "_bin")
}

// orderOf returns nil for a collation that is not implemented.
func orderOf(name string) *collation.Collation {
	if name == "" {
		return nil
	}
	order, _ := collation.Named(name)
	return order
}

// Parse is the inverse of Append followed by types.Format: it returns the cell of a key's value, in
// the column's character set. It reports false if no value of the column has that text.
func (w *Writer) Parse(text string) (Cell, bool) {
	if w.kind == enum || w.kind == set {
		return w.parseLabels(text)
	}
	v, ok := types.Parse(w.as, text)
	if !ok {
		return Cell{}, false
	}
	switch w.kind {
	case integer, year, bits:
		return w.parseInteger(text)
	case float, double:
		return Cell{Number: math.Float64bits(v.Float)}, !math.IsNaN(v.Float) && !math.IsInf(v.Float, 0)
	case binary, geometry:
		return Cell{Text: v.Bytes}, true
	case date, datetime, timestamp:
		return w.parseInstant(text, v.Int)
	case duration:
		micros, _ := types.IntervalOf(v.Bytes).TotalMicros()
		return Cell{Text: formatTime(micros, w.Type.Number(0))}, true
	case decimal, json, uuid, inet:
		return Cell{Text: types.Format(w.as, v)}, true
	}
	if w.as.ID() == arrow.BINARY {
		return Cell{Text: v.Bytes}, true
	}
	s, ok := w.charset.encode(text)
	return Cell{Text: s}, ok
}

func (w *Writer) parseInteger(text string) (Cell, bool) {
	switch {
	case w.as.ID() == arrow.BOOL && text == "true":
		return Cell{Number: 1}, true
	case w.as.ID() == arrow.BOOL:
		return Cell{}, text == "false"
	case w.isSigned:
		n, err := strconv.ParseInt(text, 10, 64)
		return Cell{Number: uint64(n)}, err == nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	return Cell{Number: n}, err == nil
}

// parseLabels returns the cell of an enum or a set.
func (w *Writer) parseLabels(text string) (v Cell, ok bool) {
	members := strings.Split(text, ",")
	for i, label := range w.Type.Arguments {
		if w.kind == enum && label == text {
			v.Number = uint64(i + 1)
			break
		}
		if w.kind == set && len(members) > 0 && members[0] == label {
			v.Number, members = v.Number|1<<i, members[1:]
		}
	}
	v.Text, ok = w.charset.encode(text)
	isKnown := text == "" || len(members) == 0 || (w.kind == enum && v.Number > 0)
	return v, ok && isKnown
}

// A key cannot be null, so the zero date is read as zeroDateInKey there. That is not January 1, which many
// applications store themselves. The zero timestamp is read as the epoch, which the server cannot store.
const (
	zeroDate      = "0000-00-00"
	zeroDateInKey = "0001-01-02"
)

// replaceInKey is parseDateTime for a key in which the zero date is replaced.
func (w *Writer) replaceInKey(s string) (micros int64, err error) {
	clock, isZero := strings.CutPrefix(s, zeroDate)
	switch {
	case isZero && w.kind == timestamp:
		return 0, nil
	case isZero:
		s = zeroDateInKey + clock
	case strings.HasPrefix(s, zeroDateInKey):
		return 0, errReserved
	}
	if micros, ok := parseDateTime(s); ok {
		return micros, nil
	}
	return 0, ErrZeroDate
}

// parseInstant returns the cell of a date or timestamp, given its text and its physical value.
func (w *Writer) parseInstant(text string, n int64) (Cell, bool) {
	if strings.HasSuffix(text, "infinity") {
		return Cell{}, false
	}
	if w.kind == date {
		n *= types.MicrosPerDay
	}
	t := time.UnixMicro(n).UTC()
	s := t.Format(time.DateOnly)
	isReplaced := w.ReplacesZeroDates && w.isKey
	if isReplaced && (s == zeroDateInKey || (w.kind == timestamp && n == 0)) {
		s = zeroDate
	}
	if w.kind != date {
		s += " " + formatTime(t.Sub(t.Truncate(24*time.Hour)).Microseconds(), w.Type.Number(0))
	}
	return Cell{Text: s}, true
}

// formatTime is the inverse of parseTime, with the given number of fractional digits.
func formatTime(micros int64, precision int) string {
	sign := ""
	if micros < 0 {
		sign, micros = "-", -micros
	}
	seconds := micros / 1_000_000
	s := fmt.Sprintf("%s%02d:%02d:%02d.%06d", sign, seconds/3600, seconds/60%60, seconds%60, micros%1_000_000)
	return strings.TrimSuffix(s[:len(s)-6+precision], ".")
}

// IsAmbiguous reports whether Append gives a cell the same value as a different one. That is the case for the
// error value of an enum that also has an empty label.
func (w *Writer) IsAmbiguous(v Cell) bool {
	return w.kind == enum && !v.Null && v.Number == 0 && slices.Contains(w.Type.Arguments, "")
}
