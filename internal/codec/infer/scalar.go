package infer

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

// typeSet is a bit set of the types that can be inferred.
type typeSet uint8

const (
	intType typeSet = 1 << iota
	floatType
	boolType
	timestampType
	unzonedType // no timestamp has an offset
)

// guess infers a scalar type by elimination.
type guess struct {
	seen     bool    // some value is not null
	excluded typeSet // types that cannot represent every value exactly
}

// observe eliminates the types that cannot represent s. Most types are eliminated within a few rows
// and are not tested again.
func (c *guess) observe(s string) {
	c.seen = true
	if c.excluded&intType == 0 && !exactInt(s) {
		c.excluded |= intType
	}
	short := c.excluded&intType == 0 && len(s) <= 15 // always exact as a float64
	if c.excluded&floatType == 0 && !short && !exactFloat(s) {
		c.excluded |= floatType
	}
	if c.excluded&boolType == 0 && s != "true" && s != "false" {
		c.excluded |= boolType
	}
	switch {
	case c.excluded&timestampType != 0:
	case !exactTime(s):
		c.excluded |= timestampType
	case strings.LastIndexAny(s, "Z+-") > len(time.DateOnly):
		c.excluded |= unzonedType
	}
}

// scalar returns the narrowest remaining type, falling back to string.
func (c *guess) scalar() arrow.DataType {
	switch {
	case !c.seen:
	case c.excluded&intType == 0:
		return arrow.PrimitiveTypes.Int64
	case c.excluded&floatType == 0:
		return arrow.PrimitiveTypes.Float64
	case c.excluded&boolType == 0:
		return arrow.FixedWidthTypes.Boolean
	case c.excluded&(timestampType|unzonedType) == 0:
		return types.Timestamp
	case c.excluded&timestampType == 0: // any values without an offset count as UTC
		return types.TimestampTZ
	}
	return types.String
}

// exactInt reports whether s round-trips through int64. 02134 and +49 do not.
func exactInt(s string) bool {
	digits := strings.TrimPrefix(s, "-")
	if digits == "" || digits[0] == '+' || (digits[0] == '0' && len(s) > 1) {
		return false
	}
	_, err := strconv.ParseInt(s, 10, 64)
	return err == nil
}

// exactFloat reports whether s round-trips through float64. It accepts 12.50 and 1.5e-07, but not
// 02.5, +1.5, Inf, 12e5 (usually an identifier) or 0.1234567890123456789. An integer must fit
// int64.
func exactFloat(s string) bool {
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

// exactTime reports whether s is a time with at most microsecond precision.
func exactTime(s string) bool {
	t, ok := types.ParseTime(s)
	return ok && t.Nanosecond()%int(time.Microsecond) == 0
}

// jsonNumber appends v with an explicit exponent sign, so that exactFloat accepts it. In JSON, an
// unquoted 12e5 is always a number.
func jsonNumber(v, dst []byte) []byte {
	dst = append(dst, v...)
	if i := bytes.IndexAny(dst, "eE") + 1; i > 0 && i < len(dst) && dst[i] != '-' && dst[i] != '+' {
		return slices.Insert(dst, i, '+')
	}
	return dst
}
