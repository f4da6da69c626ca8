package column

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
)

// MySQL rounds a double to 22 characters, which leave no room for all digits, a sign and a small
// exponent. So a checksum has the sign apart, and scales small numbers by a power of two, which is
// exact.
const (
	smallDouble = 1e-3
	smallScale  = 0x1p760
)

// Checksum returns an expression for the text that stands for the column's value in the checksum of
// a row. The text has no comma. It is null if the writer appends a null, or finds a zero date.
func (w *Writer) Checksum() string {
	name := Quote(w.Name)
	switch w.kind {
	case integer, year, bits, decimal:
		if w.as.ID() == arrow.BOOL {
			return "(" + name + " <> 0)"
		}
		return "(" + name + " + 0)" // without the padding of zerofill
	case float, double:
		return fmt.Sprintf("concat(if(%s < 0, '-', ''), "+
			"if(abs(%[1]s) < %[2]e, concat('*', abs(%[1]s) * %[3]v), abs(%[1]s)))",
			"("+name+" * 1e0)", smallDouble, smallScale)
	case date, datetime, timestamp:
		return fmt.Sprintf("if(day(%s) between 1 and day(last_day(%[1]s)), "+
			"date_format(%[1]s, '%%Y%%m%%d%%H%%i%%s.%%f'), null)", name)
	case duration:
		return "time_format(" + name + ", '%H:%i:%s.%f')"
	case uuid, inet:
		return "cast(" + name + " as char)"
	}
	if w.as.ID() != arrow.BINARY {
		name = "convert(" + name + " using utf8mb4)"
	}
	if w.isLong() {
		return "sha2(" + name + ", 256)"
	}
	return "lower(hex(" + name + "))"
}

// isLong reports whether values may be so long that their row exceeds max_allowed_packet, for which
// concat returns null.
func (w *Writer) isLong() bool {
	return w.kind == json || w.kind == geometry || strings.HasSuffix(w.Type.Name, "text") ||
		strings.HasSuffix(w.Type.Name, "blob")
}

// AppendChecksum appends the result of Checksum for a value of the writer's type.
func (w *Writer) AppendChecksum(dst []byte, v types.Value) []byte {
	const layout = "20060102150405.000000"
	switch w.kind {
	case integer, year, bits, decimal, uuid, inet:
		if w.as.ID() == arrow.BOOL {
			return strconv.AppendInt(dst, v.Int, 10)
		}
		return types.Describe(w.as).Format(dst, w.as, v)
	case float, double:
		if v.Float < 0 {
			dst = append(dst, '-')
		}
		if f := math.Abs(v.Float); f < smallDouble {
			return appendDouble(append(dst, '*'), f*smallScale)
		}
		return appendDouble(dst, math.Abs(v.Float))
	case date:
		return time.UnixMicro(v.Int*types.MicrosPerDay).UTC().AppendFormat(dst, layout)
	case datetime, timestamp:
		return time.UnixMicro(v.Int).UTC().AppendFormat(dst, layout)
	case duration:
		interval := types.IntervalOf(v.Bytes)
		if interval.Months != 0 || interval.Days != 0 { // the server has no such value
			return interval.Append(dst)
		}
		micros := interval.Micros
		if micros < 0 {
			dst, micros = append(dst, '-'), -micros
		}
		return fmt.Appendf(dst, "%02d:%02d:%02d.%06d", micros/3600e6, micros/60e6%60, micros/1e6%60, micros%1e6)
	}
	value := []byte(v.Bytes)
	if w.kind == json { // MySQL orders and spaces members as PostgreSQL does
		value = jsonb.AppendText(nil, value)
	}
	if w.isLong() {
		sum := sha256.Sum256(value)
		value = sum[:]
	}
	return hex.AppendEncode(dst, value)
}

// appendDouble appends the shortest digits of a number as the server does. It uses an exponent only
// if the digits are more than 14 places to the right of the point, or if more than 15 places are to
// the left, and none to the right.
func appendDouble(dst []byte, f float64) []byte {
	const maxPlaces = 15
	if math.IsNaN(f) || math.IsInf(f, 0) { // only a destination can have these
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	mantissa, exponentText, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	exponent, _ := strconv.Atoi(exponentText) // it is a number with a sign
	_, fraction, _ := strings.Cut(mantissa, ".")
	if exponent >= -maxPlaces && (exponent < maxPlaces || len(fraction) > exponent) {
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	return fmt.Appendf(dst, "%se%d", mantissa, exponent)
}
