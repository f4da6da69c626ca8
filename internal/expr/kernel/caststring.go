package kernel

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
)

func castFromString(n node, to arrow.DataType) node {
	if isBinary(to) {
		return rowByRow([]node{n}, to, codec(strfunc.ParseBytea).apply)
	}
	return &parseString{n, to}
}

// parseString casts strings to another type.
type parseString struct {
	a  node
	to arrow.DataType
}

func (o *parseString) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(layoutOf(o.to), a.Nulls)
	for i := range f.n {
		if out.IsNull(i) {
			continue
		}
		s := a.str(i)
		v, ok := types.Parse(o.to, s)
		switch {
		case ok && out.Layout == types.Float:
			ok = isFloatInput(s, v.Float)
		case ok:
		case out.Layout == types.Bool:
			v, ok = parseBoolWord(s)
		default:
			v, ok = parseRounded(o.to, s)
		}
		if !ok || hasStraySpace(o.to, s) {
			f.fail(i, invalidInput(s, o.to))
		}
		switch out.Layout {
		case types.Bool:
			out.Bools[i] = v.Int != 0
		case types.Int:
			out.Ints[i] = v.Int
		case types.Float:
			out.Floats[i] = v.Float
		case types.Decimal:
			out.Decimals[i] = v.Decimal
		}
	}
	return out
}

// The decoders of formats share types.Parse with casts, and are more lenient than the input functions of Postgres.
// The following functions find the strings that only a cast must reject.

// asciiSpace has the characters that Postgres ignores around most values.
const asciiSpace = " \t\n\v\f\r"

// hasStraySpace reports whether s begins or ends with white space that Postgres does not allow for type t.
func hasStraySpace(t arrow.DataType, s string) bool {
	isGraphic := func(c byte) bool { return c > ' ' && c < utf8.RuneSelf }
	switch {
	case s == "" || (isGraphic(s[0]) && isGraphic(s[len(s)-1])):
		return false
	case types.Is(t, types.UUID), types.IsNetwork(t):
		return strings.TrimSpace(s) != s
	case types.IsText(t), types.IsEnum(t), types.IsOpaque(t): // The space is part of the value.
		return false
	}
	return strings.TrimSpace(s) != strings.Trim(s, asciiSpace)
}

// hasUnicodeSpace reports whether s contains white space outside of ASCII, which no date or range may.
func hasUnicodeSpace(s string) bool {
	for _, c := range s {
		if c >= utf8.RuneSelf && unicode.IsSpace(c) {
			return true
		}
	}
	return false
}

// isFloatInput reports whether Postgres accepts a string that Go has parsed as x. It rejects underscores, and a
// number that underflows to zero.
func isFloatInput(s string, x float64) bool {
	if x != 0 {
		return strings.IndexByte(s, '_') < 0
	}
	exponent := strings.TrimLeft(s, asciiSpace+"+-0.xX")
	exponentMarks := "eE"
	if strings.ContainsAny(s, "xX") {
		exponentMarks = "pP"
	}
	return exponent == "" || (strings.Contains(exponentMarks, exponent[:1]) && !strings.Contains(exponent, "_"))
}

// checkJSONBEscapes returns an error if JSON text has an escape that denotes no character of a string in Postgres.
func checkJSONBEscapes(s string) error {
	codeAt := func(s string) rune {
		if len(s) < len(`\u0000`) || !strings.HasPrefix(s, `\u`) {
			return -1
		}
		code, err := strconv.ParseUint(s[2:6], 16, 16)
		if err != nil {
			return -1
		}
		return rune(code)
	}
	for {
		at := strings.IndexByte(s, '\\')
		if at < 0 || at+1 == len(s) {
			return nil
		}
		switch code := codeAt(s[at:]); {
		case code == 0:
			return sqlstate.Untranslatable.Errorf(`jsonb cannot contain \u0000: remove it with replace, or cast to json`)
		case !utf16.IsSurrogate(code):
			s = s[at+2:]
		case utf16.DecodeRune(code, codeAt(s[at+6:])) == unicode.ReplacementChar:
			return sqlstate.InvalidText.Errorf("jsonb cannot contain %s, which is half of a surrogate pair: remove it "+
				"with replace, or cast to json", s[at:at+6])
		default:
			s = s[at+12:]
		}
	}
}

// parseRounded accepts values that are too precise for t. Unlike a decoder, an explicit cast may
// round the digits of a decimal.
func parseRounded(t arrow.DataType, s string) (types.Value, bool) {
	if t, ok := t.(*arrow.Decimal128Type); ok {
		v, ok := decimal.ParseRounded(strings.TrimSpace(s), t.Scale)
		return types.Value{Decimal: v}, ok && decimal.Fits(v, t.Precision)
	}
	return types.Value{}, false
}

// parseBoolWord accepts the unique prefixes of the words that Postgres has for booleans.
func parseBoolWord(s string) (types.Value, bool) {
	s = strings.ToLower(strings.TrimSpace(s))
	i := slices.IndexFunc([]string{"false", "true", "no", "yes", "off", "on"},
		func(word string) bool { return strings.HasPrefix(word, s) })
	return types.Value{Int: int64(i & 1)}, i >= 0 && s != "" && s != "o"
}

// reliableDigits returns the number of decimal digits that a float type always preserves.
func reliableDigits(t arrow.DataType) int {
	if t.ID() == arrow.FLOAT32 {
		return 6
	}
	return 15
}

// floatText returns Postgres' text form of a float: the shortest digits that round-trip.
func floatText(x float64, t arrow.DataType) string {
	if math.IsInf(x, 0) {
		return strings.TrimPrefix(fmt.Sprint(x), "+") + "inity"
	}
	format := byte('g') // has an exponent below 1e-4
	if size := math.Abs(x); size >= math.Pow10(reliableDigits(t)) {
		format = 'e'
	} else if size >= 1 {
		format = 'f'
	}
	return strconv.FormatFloat(x, format, -1, 8*types.Describe(t).Width)
}

// formatString casts values of another type to strings.
type formatString struct {
	a    node
	from arrow.DataType
}

func (o *formatString) eval(f *frame) *result {
	v := o.a.eval(f)
	a, t := v.Vector, o.from
	a.Layout = layoutOf(t)
	switch {
	case isFloat(t):
		return lazyStrings(a.Nulls, func(i int) string { return floatText(a.Floats[i], t) })
	case isBinary(t):
		return lazyStrings(a.Nulls, func(i int) string { return fmt.Sprintf(`\x%x`, v.str(i)) })
	}
	d, buf := types.Describe(t), []byte(nil)
	return lazyStrings(a.Nulls, func(i int) string {
		buf = d.Format(buf[:0], t, a.Value(i))
		return string(buf)
	})
}

// coerceLiteral parses a string literal that is compared with a temporal type, so that
// at >= '2024-02-29' needs no cast. It returns any other operand unchanged.
func coerceLiteral(n node, t, other arrow.DataType) (node, arrow.DataType, error) {
	c, ok := n.(*constString)
	if !ok || !isTemporal(other) {
		return n, t, nil
	}
	return temporalLiteral(c.v, other)
}

// toVarchar checks a value for a column of type varchar(n). Only trailing spaces may be dropped.
func toVarchar(a arguments) (string, error) {
	s, err := leftChars(a)
	if err == nil && strings.Trim(a.str(0)[len(s):], " ") != "" {
		err = sqlstate.TooLong.Errorf("%.40q is too long for varchar(%d)", a.str(0), a.int(1))
	}
	return s, err
}

// assert fails the row with a message, and optionally an SQLSTATE, if a condition is false.
func assert(a arguments) (bool, error) {
	if !a.values[0].Bools[a.row] {
		code := sqlstate.Code(strings.Clone(a.strOr(2, string(sqlstate.DataException))))
		return false, code.Errorf("%s", a.str(1))
	}
	return true, nil
}
