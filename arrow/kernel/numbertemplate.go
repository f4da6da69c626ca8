package kernel

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
)

// numberTemplate is a compiled format of to_char or to_number, such as FM9,990.00.
type numberTemplate struct {
	items           []string // "9" for any digit, ".", ",", "MI", or literal text after a quote
	whole, fraction int      // numbers of digits
	zeroFrom        int      // the first digit that is written even if it is a leading zero
	zeroTo          int      // the end of the digits that are written even if they are trailing zeros
	compact         bool     // FM: no padding
	signs           string   // what precedes a positive and a negative number; empty if the sign is elsewhere
	signAfter       bool     // S follows the digits
}

var numberPattern = regexp.MustCompile(`(?s)"[^"]*"?|FM|fm|MI|mi|EEEE|eeee|PL|pl|PR|pr|RN|rn|SG|sg|TH|th|SP|sp|.`)

func newNumberTemplate(n node) (*numberTemplate, error) {
	literal, ok := n.(*constString)
	if !ok {
		return nil, errors.New("the format of a number must be a string literal, such as 'FM9,990.00'")
	}
	format := literal.v
	t, point, signed := &numberTemplate{zeroFrom: len(format), signs: " -"}, false, false
	for _, text := range numberPattern.FindAllString(format, -1) {
		switch p := strings.ToUpper(text); {
		case p == "9" || p == "0":
			if p == "0" {
				t.zeroFrom, t.zeroTo = min(t.zeroFrom, t.whole+t.fraction), t.whole+t.fraction+1
			}
			if t.items = append(t.items, "9"); point {
				t.fraction++
			} else {
				t.whole++
			}
			if t.signAfter {
				return nil, errors.New("the pattern S must precede or follow all digits")
			}
		case p == "FM":
			t.compact = true
		case (p == "," || p == "G") && !point:
			t.items = append(t.items, ",")
		case (p == "." || p == "D") && !point:
			t.items, point = append(t.items, "."), true
		case p == "S" && !signed && t.whole == 0 && !point:
			t.signs, signed = "+-", true
		case p == "S" && !signed:
			t.signs, t.signAfter, signed = "", true, true
		case p == "MI" && !signed:
			t.items, t.signs, signed = append(t.items, p), "", true
		case p[0] == '"' && !strings.Contains(p, `\`):
			t.items = append(t.items, `"`+strings.Trim(text, `"`))
		case len(p) > 1 && p[0] < 0x80, strings.Contains(`.,BCDGLSV\`, p):
			return nil, fmt.Errorf("the pattern %s is not supported here: numbers take 9, 0, commas, one point, FM, "+
				"and one of S and MI", text)
		default:
			t.items = append(t.items, `"`+text)
		}
	}
	if t.fraction == 0 && (point || t.whole == 0) {
		return nil, fmt.Errorf("the format %.40q lacks digits: write 9 or 0 for each", format)
	}
	return t, nil
}

// format formats a number that is given in digits, with at most t.fraction decimal places.
func (t *numberTemplate) format(number string) string {
	number, negative := strings.CutPrefix(number, "-")
	sign := func(signs string) string {
		if signs != "" && negative {
			return signs[1:]
		} else if signs == "" || signs[0] == ' ' && t.compact {
			return ""
		}
		return signs[:1]
	}
	digits, first, end := t.digits(number)
	var b strings.Builder
	i, started := 0, false
	for _, item := range t.items {
		if !started && (item == "." || item == "9" && i >= first) {
			b.WriteString(sign(t.signs))
			started = true
		}
		switch {
		case item == "MI":
			b.WriteString(sign(" -"))
		case item[0] == '"':
			b.WriteString(item[1:])
		case started && item != "9":
			b.WriteString(item)
		case started && i < end:
			b.WriteByte(digits[i])
		case !t.compact:
			b.WriteByte(' ')
		}
		if item == "9" {
			if i++; i == len(digits) && t.signAfter {
				b.WriteString(sign("+-"))
			}
		}
	}
	return b.String()
}

// digits returns one character for each digit of the template, and the range of those to write.
func (t *numberTemplate) digits(number string) (digits string, first, end int) {
	whole, fraction, _ := strings.Cut(number, ".")
	if end = t.whole + t.fraction; len(whole) > t.whole {
		return strings.Repeat("#", end), 0, end
	}
	first = t.whole - len(whole)
	digits = strings.Repeat("0", first) + whole + fraction + strings.Repeat("0", t.fraction-len(fraction))
	if t.compact {
		end = max(t.whole+len(strings.TrimRight(fraction, "0")), t.zeroTo)
	}
	if whole == "0" && end > t.whole { // a lone zero before decimal places is a leading zero
		first++
	}
	return digits, min(first, t.zeroFrom), end
}

// parse returns the sign, the digits and the point in s. As in Postgres, each item of the template
// consumes about one character, and other characters than the expected ones are ignored.
func (t *numberTemplate) parse(s string) string {
	sign, number, hasS, hasMI := "", "", t.signs == "+-" || t.signAfter, slices.Contains(t.items, "MI")
	skip := func(n int) { s = s[charOffset(s, n):] }
	takeSign := func() bool {
		if sign != "" || !strings.HasPrefix(s, "-") && !strings.HasPrefix(s, "+") {
			return false
		}
		sign, s = s[:1], s[1:]
		return true
	}
	for _, item := range t.items {
		switch {
		case item[0] == '"':
			skip(utf8.RuneCountInString(item) - 1)
		case item == "," && !t.compact:
			s = strings.TrimPrefix(s, ",")
		case item == "MI" && strings.HasPrefix(s, "-"):
			sign, s = "-", s[1:]
		case item == "MI" && strings.IndexAny(s, "0123456789.,+") != 0:
			skip(1)
		case item == "9" || item == ".":
			if s = strings.TrimPrefix(s, " "); item == "9" && strings.Trim(number, ".") == "" {
				takeSign()
			}
			_, fraction, point := strings.Cut(number, ".")
			digit := s != "" && s[0]-'0' < 10
			if digit && (!point || len(fraction) < t.fraction) || strings.HasPrefix(s, ".") && !point && t.fraction > 0 {
				if number, s = number+s[:1], s[1:]; hasS && number != "." {
					takeSign()
				}
			} else if digit || !hasMI || number == "" || !takeSign() {
				skip(1)
			}
		}
	}
	return sign + number
}

func toNumberOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	template, err := newNumberTemplate(args[1])
	if err != nil {
		return nil, nil, err
	}
	digits, t, err := stringFunction(template.parse).bind(args[:1], argTypes[:1])
	if err != nil {
		return nil, nil, err
	}
	return castOf(digits, t, fmt.Sprintf("decimal(%d, %d)", template.whole+template.fraction, template.fraction))
}

// numberToCharOf compiles to_char of a number.
func numberToCharOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	template, err := newNumberTemplate(args[1])
	if err != nil {
		return nil, nil, err
	}
	n, t := unsignedOf(args[0], argTypes[0])
	if isFloat(t) {
		return rowByRow([]node{n}, types.String, func(a arguments) (string, error) {
			x := a.float(0)
			whole := strings.TrimPrefix(strconv.FormatFloat(x, 'f', 0, 64), "-")
			if !isFinite(x) || len(whole)+template.fraction > reliableDigits(t) && template.fraction > 0 {
				return "", fmt.Errorf("%v has fewer digits than the format: cast it to numeric", x)
			}
			return template.format(strconv.FormatFloat(x, 'f', template.fraction, 64)), nil
		}), types.String, nil
	}
	n, from, _ := toDecimal(n, t)
	to := min(from, int32(template.fraction))
	return rowByRow([]node{withScale(n, from, to)}, types.String, func(a arguments) (string, error) {
		return template.format(decimal.Format(a.decimal(0), to)), nil
	}), types.String, nil
}
