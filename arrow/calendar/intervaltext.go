package calendar

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// String returns v in PostgreSQL's default style, such as "1 year 2 mons -3 days +04:05:06.5".
func (v Interval) String() string { return string(v.Append(nil)) }

// Append appends the result of String.
func (v Interval) Append(dst []byte) []byte {
	start, afterNegative := len(dst), false
	begin := func(n int64) {
		if len(dst) > start {
			dst = append(dst, ' ')
		}
		if n < 0 {
			dst = append(dst, '-')
		} else if afterNegative {
			dst = append(dst, '+')
		}
		afterNegative = n < 0
	}
	names := [...]string{" year", " mon", " day"}
	for i, n := range [...]int32{v.Months / 12, v.Months % 12, v.Days} {
		if n == 0 {
			continue
		}
		begin(int64(n))
		dst = append(strconv.AppendInt(dst, abs(int64(n)), 10), names[i]...)
		if n != 1 {
			dst = append(dst, 's')
		}
	}
	if us := v.Micros; us != 0 || len(dst) == start {
		begin(us)
		dst = fmt.Appendf(dst, "%02d:%02d:%02d.%06d", abs(us/Hour), abs(us/Minute%60), abs(us/Second%60), abs(us%Second))
		dst = bytes.TrimSuffix(bytes.TrimRight(dst, "0"), []byte("."))
	}
	return dst
}

// MarshalText implements encoding.TextMarshaler.
func (v Interval) MarshalText() ([]byte, error) { return v.Append(nil), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *Interval) UnmarshalText(text []byte) error {
	var ok bool
	if *v, ok = ParseInterval(string(text)); !ok {
		return fmt.Errorf("%.40q is not a valid interval", text)
	}
	return nil
}

var (
	clockPart     = regexp.MustCompile(`^([+-]?)\s*(\d+):(\d\d?)(?::(\d\d?))?(\.\d*)?`)
	yearMonthPart = regexp.MustCompile(`^([+-]?)(\d+)-(1[01]|0?\d)(?:\s|$)`)
	quantityPart  = regexp.MustCompile(`^([+-]?)\s*(\d+\.?\d*|\.\d+)\s*([a-zµ]*)`)
	// Each half of an ISO 8601 duration has either units or the shape of a date or a clock.
	isoDuration = regexp.MustCompile(strings.ReplaceAll(
		`^p(?:(?:#y)?(?:#m)?(?:#w)?(?:#d)?|#(?:-#(?:-#)?)?)(?:t(?:(?:#h)?(?:#m)?(?:#s)?|#(?::#(?::#)?)?))?$`,
		"#", `(-?\d+\.?\d*|-?\.\d+)`))
	basicDate  = regexp.MustCompile(`^p(-?)(\d{4})(\d\d)(\d\d(?:\.\d*)?)(t|$)`)
	basicClock = regexp.MustCompile(`t(-?)(\d\d)(\d\d)(\d\d)(\.\d*)?$`)
)

// ParseInterval parses PostgreSQL's input forms, and reports whether s is valid: quantities such as
// "1.5 days ago" or "1h30m", the SQL standard's "1-2 3 04:05:06", and ISO 8601's "P1Y2M3DT4H".
func ParseInterval(s string) (Interval, bool) {
	var p intervalParser
	s = strings.ToLower(strings.TrimSpace(s))
	if strings.HasPrefix(s, "p") {
		s = basicDate.ReplaceAllString(s, "p$1$2-$1$3-$1$4$5")
		if m := basicClock.FindStringSubmatch(s); m != nil && m[5] != "" {
			return Interval{}, false // PostgreSQL takes the fraction of HHMMSS.5 for one of a microsecond
		}
		s = basicClock.ReplaceAllString(s, "t$1$2:$1$3:$1$4")
		order := [...]string{"y", "mon", "w", "d", "y", "mon", "d", "h", "m", "s", "h", "m", "s"}
		for i, number := range isoDuration.FindStringSubmatch(s) {
			if x, err := strconv.ParseFloat(number, 64); err == nil && strings.Contains(number, ".") {
				number = strconv.FormatFloat(x, 'f', 40, 64) // here, PostgreSQL has only the digits of a float
			}
			if i > 0 && number != "" {
				p.add(number, order[i-1])
			}
		}
		return p.sum, !p.failed && p.seen != nil
	}
	s, ago := strings.CutSuffix(strings.TrimLeft(s, "@ "), " ago")
	for s != "" && !p.failed {
		s = strings.TrimLeft(s[p.part(s):], " \t\n,@")
	}
	if p.failed || p.seen == nil {
		return Interval{}, false
	}
	if ago {
		return Interval{}.Sub(p.sum)
	}
	return p.sum, true
}

type intervalParser struct {
	sum    Interval
	seen   []Interval // each unit may occur once
	failed bool
}

// part adds the first part of s, and returns its length.
func (p *intervalParser) part(s string) int {
	if m := clockPart.FindStringSubmatch(s); m != nil {
		sign, hours, minutes, seconds, fraction := m[1], m[2], m[3], m[4], m[5]
		if seconds == "" && fraction != "" {
			hours, minutes, seconds = "0", hours, minutes
		}
		p.failed = number(minutes) > 59 || number(seconds) > 60
		p.add(sign+hours, "h")
		p.add(sign+minutes, "m")
		p.add(sign+seconds+fraction, "s")
		return len(m[0])
	}
	if m := yearMonthPart.FindStringSubmatch(s); m != nil {
		p.add(m[1]+m[2], "y")
		p.add(m[1]+m[3], "mon")
		return len(m[0])
	}
	m := quantityPart.FindStringSubmatch(s)
	if m == nil {
		p.failed = true
		return 0
	}
	unit, rest := m[3], s[len(m[0]):]
	switch {
	case unit == "" && rest == "":
		unit = "s"
	case unit == "" && clockPart.MatchString(rest):
		unit = "d"
	}
	p.add(m[1]+m[2], unit)
	return len(m[0])
}

// add adds a signed decimal number of a unit. A fraction spills into the smaller fields, except that
// fractions of years are rounded to months.
func (p *intervalParser) add(quantity, unitName string) {
	unit, known := units[unitAliases[unitName]]
	digits, decimals, _ := strings.Cut(strings.TrimLeft(quantity, "+-"), ".")
	n, err := strconv.ParseInt("0"+digits, 10, 64)
	fraction, _ := strconv.ParseFloat("0."+decimals, 64) // has only digits
	if strings.HasPrefix(quantity, "-") {
		n, fraction = -n, -fraction
	}
	spill := Interval{Months: int32(math.RoundToEven(fraction * float64(unit.Months)))}
	if unit.Months <= 1 {
		days, rest := math.Modf(fraction * float64(unit.Months*30+unit.Days))
		micros := rest*float64(Day) + fraction*float64(unit.Micros)
		spill = Interval{Days: int32(days), Micros: int64(math.Copysign(math.Ceil(math.Abs(micros)-0.5), micros))}
	}
	whole, ok := unit.Times(n)
	p.failed = p.failed || !known || !ok || err != nil || slices.Contains(p.seen, unit)
	p.seen = append(p.seen, unit)
	for _, v := range [...]Interval{whole, spill} {
		p.sum, ok = p.sum.Add(v)
		p.failed = p.failed || !ok
	}
}
