package file

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// kinds is a set of types that values in text form may have.
type kinds uint8

const (
	integer kinds = 1 << iota
	real
	boolean
	moment
)

// guess is the evidence for the type of one column.
type guess struct {
	name string
	seen bool  // some value is not null
	not  kinds // types that cannot represent every value exactly
}

// guesses holds the columns seen so far, in order of appearance.
type guesses struct {
	all []*guess
	at  map[string]int
	buf []byte // for numbers
}

func newGuesses(names ...string) *guesses {
	g := &guesses{at: map[string]int{}}
	for _, n := range names {
		g.column(n)
	}
	return g
}

// column returns the guess for a column, and adds one if necessary.
func (g *guesses) column(name string) *guess {
	i, ok := g.at[name]
	if !ok {
		i = len(g.all)
		g.at[name] = i
		g.all = append(g.all, &guess{name: name})
	}
	return g.all[i]
}

// add adds the evidence of other.
func (g *guesses) add(other *guesses) {
	for _, o := range other.all {
		c := g.column(o.name)
		c.seen, c.not = c.seen || o.seen, c.not|o.not
	}
}

// text adds a value. A type is tested only as long as it is still possible, since most columns
// settle within a few rows.
func (c *guess) text(s string) {
	c.seen = true
	if c.not&integer == 0 && !exactInt(s) {
		c.not |= integer
	}
	short := c.not&integer == 0 && len(s) <= 15 // a float64 can represent such an integer as well
	if c.not&real == 0 && !short && !exactReal(s) {
		c.not |= real
	}
	if c.not&boolean == 0 && s != "true" && s != "false" {
		c.not |= boolean
	}
	if c.not&moment == 0 && !exactTime(s) {
		c.not |= moment
	}
}

// field returns the column with the narrowest type that represents every value exactly. Text
// represents everything.
func (c *guess) field() arrow.Field {
	f := arrow.Field{Name: c.name, Type: arrow.BinaryTypes.String, Nullable: true}
	switch {
	case !c.seen:
	case c.not&integer == 0:
		f.Type = arrow.PrimitiveTypes.Int64
	case c.not&real == 0:
		f.Type = arrow.PrimitiveTypes.Float64
	case c.not&boolean == 0:
		f.Type = arrow.FixedWidthTypes.Boolean
	case c.not&moment == 0:
		f.Type = &arrow.TimestampType{Unit: arrow.Microsecond}
	}
	return f
}

// exactInt reports whether s is an int64 that prints as s. 02134 and +49 are not.
func exactInt(s string) bool {
	digits := strings.TrimPrefix(s, "-")
	if digits == "" || digits[0] == '+' || digits[0] == '0' && len(s) > 1 {
		return false
	}
	_, err := strconv.ParseInt(s, 10, 64)
	return err == nil
}

// exactReal reports whether s is a number that a float64 prints back with as many digits. 12.50 and
// 1.5e-07 are. 02.5, +1.5, Inf, 12e5 (more often a code) and 0.1234567890123456789 are not. A whole
// number must also be an int64.
func exactReal(s string) bool {
	digits := strings.TrimPrefix(s, "-")
	mantissa, exponent := digits, ""
	if i := strings.IndexAny(digits, "eE"); i >= 0 {
		mantissa, exponent = digits[:i], digits[i+1:]
		if exponent == "" || !strings.ContainsAny(exponent[:1], "+-") && !strings.Contains(mantissa, ".") {
			return false
		}
	}
	whole, fraction, point := strings.Cut(mantissa, ".")
	if len(whole) > 1 && whole[0] == '0' || whole+fraction == "" || !allDigits(whole) || !allDigits(fraction) {
		return false
	}
	if !point && exponent == "" && len(whole) > 18 {
		if _, err := strconv.ParseInt(s, 10, 64); err != nil {
			return false
		}
	}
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

func allDigits(s string) bool {
	for _, c := range []byte(s) {
		if c < '0' || c > '9' {
			return false
		}
	}
	return true
}

// exactTime reports whether s is a time with at most microsecond precision.
func exactTime(s string) bool {
	t, ok := types.ParseTime(s)
	return ok && t.Nanosecond()%int(time.Microsecond) == 0
}

// seeCSV adds a CSV record and reports whether it fits the columns.
func (s Source) seeCSV(rec []byte, g *guesses) bool {
	fields, err := text.SplitCSV(rec, s.comma(), nil)
	if err != nil || len(fields) != len(g.all) {
		return false
	}
	for i, f := range fields {
		if len(f.Text) > 0 && !slices.Contains(s.CSV.Null, string(f.Text)) {
			g.all[i].text(text.UnsafeString(f.Text))
		}
	}
	return true
}

// seeJSON adds a record and reports whether it is a JSON object.
func seeJSON(rec []byte, g *guesses) bool {
	i := -1
	return text.Members(rec, func(name []byte, first byte, value []byte) {
		var c *guess
		if i++; i < len(g.all) && g.all[i].name == string(name) { // the usual case
			c = g.all[i]
		} else {
			c = g.column(string(name))
		}
		switch first {
		case 'n':
		case '"':
			c.not |= integer | real | boolean // a number in quotes is text
			c.text(text.UnsafeString(value))
		case 't', 'f':
			c.seen = true
			c.not |= integer | real | moment
		case '{', '[': // kept as JSON
			c.seen = true
			c.not |= integer | real | boolean | moment
		default:
			c.not |= boolean | moment
			g.buf = jsonNumber(value, g.buf[:0])
			c.text(text.UnsafeString(g.buf))
		}
	})
}

// jsonNumber appends a number as it is written, but always with a sign in its exponent: in JSON,
// 12e5 cannot be a code.
func jsonNumber(v, dst []byte) []byte {
	dst = append(dst, v...)
	if i := bytes.IndexAny(dst, "eE") + 1; i > 0 && i < len(dst) && dst[i] != '-' && dst[i] != '+' {
		return slices.Insert(dst, i, '+')
	}
	return dst
}
