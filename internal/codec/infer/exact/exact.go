// Package exact decides which strings a type can hold without changing them. Inference chooses types by these rules, and
// decoders apply them to the later values of an inferred column.
package exact

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Holds reports whether inference could have chosen the type t for a value, which must be valid for t. It is
// called for each value of an inferred column, so it avoids parsing the usual ones again.
func Holds(t arrow.DataType, s string, isJSONNumber bool) bool {
	switch t.ID() {
	case arrow.INT64:
		return isJSONNumber || isShortPlainNumber(s) || Int(s)
	case arrow.FLOAT64:
		if isJSONNumber && strings.ContainsAny(s, "eE") {
			s = string(JSONNumber([]byte(s), nil))
		}
		return isShortPlainNumber(s) || Float(s)
	case arrow.BOOL:
		return s == "true" || s == "false"
	case arrow.TIMESTAMP: // A local time has no room for an offset.
		return types.HasZone(t) || !HasOffset(s)
	}
	return true
}

// isShortPlainNumber reports whether s has at most 15 characters, all of them digits or a point, and no leading zero.
func isShortPlainNumber(s string) bool {
	if len(s) == 0 || len(s) > 15 || (s[0] == '0' && len(s) > 1 && s[1] != '.') {
		return false
	}
	for i := range len(s) {
		if s[i]-'0' > 9 && s[i] != '.' {
			return false
		}
	}
	return true
}

// HasOffset reports whether a valid time names its zone.
func HasOffset(s string) bool { return strings.LastIndexAny(s, "Z+-") > len(time.DateOnly) }

// Int reports whether s round-trips through int64. 02134 and +49 do not.
func Int(s string) bool {
	digits := strings.TrimPrefix(s, "-")
	if digits == "" || digits[0] == '+' || (digits[0] == '0' && len(s) > 1) {
		return false
	}
	_, err := strconv.ParseInt(s, 10, 64)
	return err == nil
}

// Float reports whether s round-trips through float64. It accepts 12.50 and 1.5e-07, but not
// 02.5, +1.5, Inf, 12e5 (usually an identifier) or 0.1234567890123456789. An integer must fit
// int64.
func Float(s string) bool {
	digits := strings.TrimPrefix(s, "-")
	mantissa, exponent := digits, ""
	if i := strings.IndexAny(digits, "eE"); i >= 0 {
		mantissa, exponent = digits[:i], digits[i+1:]
		if exponent == "" || (!strings.ContainsAny(exponent[:1], "+-") && !strings.Contains(mantissa, ".")) {
			return false
		}
	}
	whole, fraction, point := strings.Cut(mantissa, ".")
	leadingZero := len(whole) > 1 && whole[0] == '0'
	if leadingZero || whole+fraction == "" || !allDigits(whole) || !allDigits(fraction) {
		return false
	}
	if !point && exponent == "" && len(whole) > 18 {
		if _, err := strconv.ParseInt(s, 10, 64); err != nil {
			return false
		}
	}
	// The syntax is acceptable. Now check that parsing loses no significant digit.
	v, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return false
	}
	significant := strings.TrimLeft(whole+fraction, "0")
	if len(significant) <= 15 && (v == 0 || math.Abs(v) > 1e-300) { // a float64 represents any 15 digits
		return v != 0 || significant == ""
	}
	var buf [64]byte
	if len(significant) > len(buf)-16 {
		return false
	}
	printed := strconv.AppendFloat(buf[:0], math.Abs(v), 'e', len(significant)-1, 64)
	return printed[0] == significant[0] && strings.HasPrefix(string(printed[min(2, len(printed)):]), significant[1:])
}

func allDigits(s string) bool { return strings.Trim(s, "0123456789") == "" }

// JSONNumber appends v with an explicit exponent sign, so that Float accepts it. In JSON, an
// unquoted 12e5 is always a number.
func JSONNumber(v, dst []byte) []byte {
	dst = append(dst, v...)
	if i := bytes.IndexAny(dst, "eE") + 1; i > 0 && i < len(dst) && dst[i] != '-' && dst[i] != '+' {
		return slices.Insert(dst, i, '+')
	}
	return dst
}
