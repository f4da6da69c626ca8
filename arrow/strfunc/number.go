package strfunc

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// NumberTemplate is a compiled format of to_char or to_number, such as FM9,990.00.
type NumberTemplate struct {
	items           []string // "9" for any digit, ".", ",", "MI", or literal text after a quote
	Whole, Fraction int      // numbers of digits
	zeroFrom        int      // the first digit that is written even if it is a leading zero
	zeroTo          int      // the end of the digits that are written even if they are trailing zeros
	compact         bool     // FM: no padding
	signs           string   // what precedes a positive and a negative number; empty if the sign is elsewhere
	signAfter       bool     // S follows the digits
}

var numberPattern = regexp.MustCompile(`(?s)"[^"]*"?|FM|fm|MI|mi|EEEE|eeee|PL|pl|PR|pr|RN|rn|SG|sg|TH|th|SP|sp|.`)

// NewNumberTemplate compiles a format. It refuses the patterns that it does not implement.
func NewNumberTemplate(format string) (*NumberTemplate, error) {
	t, point, signed := &NumberTemplate{zeroFrom: len(format), signs: " -"}, false, false
	for _, text := range numberPattern.FindAllString(format, -1) {
		switch p := strings.ToUpper(text); {
		case p == "9" || p == "0":
			if p == "0" {
				t.zeroFrom, t.zeroTo = min(t.zeroFrom, t.Whole+t.Fraction), t.Whole+t.Fraction+1
			}
			t.items = append(t.items, "9")
			if point {
				t.Fraction++
			} else {
				t.Whole++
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
		case p == "S" && !signed && t.Whole == 0 && !point:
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
	if t.Fraction == 0 && (point || t.Whole == 0) {
		return nil, fmt.Errorf("the format %.40q lacks digits: write 9 or 0 for each", format)
	}
	return t, nil
}

// Format formats a number that is given in digits, with at most t.Fraction decimal places.
func (t *NumberTemplate) Format(number string) string {
	number, negative := strings.CutPrefix(number, "-")
	sign := func(signs string) string {
		if signs != "" && negative {
			return signs[1:]
		} else if signs == "" || (signs[0] == ' ' && t.compact) {
			return ""
		}
		return signs[:1]
	}
	digits, first, end := t.digits(number)
	var b strings.Builder
	i, started := 0, false
	for _, item := range t.items {
		if !started && (item == "." || (item == "9" && i >= first)) {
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
func (t *NumberTemplate) digits(number string) (digits string, first, end int) {
	whole, fraction, _ := strings.Cut(number, ".")
	end = t.Whole + t.Fraction
	if len(whole) > t.Whole {
		return strings.Repeat("#", end), 0, end
	}
	first = t.Whole - len(whole)
	digits = strings.Repeat("0", first) + whole + fraction + strings.Repeat("0", t.Fraction-len(fraction))
	if t.compact {
		end = max(t.Whole+len(strings.TrimRight(fraction, "0")), t.zeroTo)
	}
	if whole == "0" && end > t.Whole { // a lone zero before decimal places is a leading zero
		first++
	}
	return digits, min(first, t.zeroFrom), end
}

// Parse returns the sign, the digits and the point in s. As in Postgres, each item of the template
// consumes about one character, and other characters than the expected ones are ignored.
func (t *NumberTemplate) Parse(s string) string {
	sign, number, hasS, hasMI := "", "", t.signs == "+-" || t.signAfter, slices.Contains(t.items, "MI")
	skip := func(n int) {
		for range n {
			_, size := utf8.DecodeRuneInString(s)
			s = s[size:]
		}
	}
	takeSign := func() bool {
		if sign != "" || (!strings.HasPrefix(s, "-") && !strings.HasPrefix(s, "+")) {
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
			s = strings.TrimPrefix(s, " ")
			if item == "9" && strings.Trim(number, ".") == "" {
				takeSign()
			}
			_, fraction, point := strings.Cut(number, ".")
			digit := s != "" && s[0]-'0' < 10
			takesDigit := digit && (!point || len(fraction) < t.Fraction)
			takesPoint := strings.HasPrefix(s, ".") && !point && t.Fraction > 0
			if takesDigit || takesPoint {
				number, s = number+s[:1], s[1:]
				if hasS && number != "." {
					takeSign()
				}
			} else if digit || !hasMI || number == "" || !takeSign() {
				skip(1)
			}
		}
	}
	return sign + number
}
