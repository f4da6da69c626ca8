package calendar

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

// Parse returns the local time in s, and its offset from UTC, if TZH or TZM has read one.
// It is as lenient as PostgreSQL: any separator matches any other, s may end early or have trailing
// text, and missing fields default to the start of 1 BC.
func (t *Template) Parse(s string) (local, offset int64, hasOffset bool, err error) {
	p := templateParser{input: s, exact: t.exact, zoneSign: 1}
	p.skipSpace()
	for i := 0; i < len(t.items) && p.at < len(s); i++ {
		if item := &t.items[i]; item.pattern == nil {
			p.skipLiteral(item)
		} else if err := p.read(item, t.hasFixedWidth(i)); err != nil {
			return 0, 0, false, err
		}
	}
	day, validDate := p.date()
	clock, validClock := p.clock()
	if !validDate || !validClock || !p.within(ofZoneHour, 0, 15) || !p.within(ofZoneMinute, 0, 59) {
		return 0, 0, false, sqlstate.TimeOverflow.Errorf("a field is out of range, or conflicts with another")
	}
	offset = p.zoneSign * (p.values[ofZoneHour]*Hour + p.values[ofZoneMinute]*Minute)
	return day + clock, offset, p.has[ofZoneHour] || p.has[ofZoneMinute], nil
}

// hasFixedWidth reports whether other digits directly follow item i, as in YYYYMMDD.
func (t *Template) hasFixedWidth(i int) bool {
	if i+1 == len(t.items) || t.items[i].compact || t.items[i].ordinal != "" {
		return false
	}
	next := &t.items[i+1]
	if next.pattern == nil {
		return isDigit(next.text[0])
	}
	return next.names == nil && next.of != ofZoneHour
}

type templateParser struct {
	input     string
	at        int
	exact     bool
	surplus   int // characters skipped since the last field that the template lacks
	values    [components]int64
	has       [components]bool
	zoneSign  int64
	shortYear bool // the year has at most two digits, so a century applies
}

func isDigit(c byte) bool { return c-'0' < 10 }

func isSeparator(c byte) bool { return c < 0x7f && !isDigit(c) && (c|0x20)-'a' >= 26 }

func (p *templateParser) skipSpace() {
	for !p.exact && p.at < len(p.input) && p.input[p.at] <= ' ' {
		p.at++
		p.surplus++
	}
}

func (p *templateParser) skipLiteral(item *templateItem) {
	separator := !item.quoted && isSeparator(item.text[0])
	if !p.exact {
		separatorMissing := separator && !isSeparator(p.input[p.at])
		alreadySkipped := !separator && p.surplus > 0
		if separatorMissing || alreadySkipped {
			p.surplus--
			return
		}
	}
	_, n := utf8.DecodeRuneInString(p.input[p.at:])
	p.at += n
}

// read consumes the field of a pattern.
func (p *templateParser) read(item *templateItem, fixedWidth bool) error {
	if item.of == ofZone {
		return fmt.Errorf("the pattern %s only formats: use TZH:TZM to read an offset", item.text)
	}
	p.skipSpace()
	rest := p.input[p.at:]
	if item.of == ofZoneHour && rest != "" {
		// A separator in the template may have consumed the sign.
		signConsumed := rest[0] != '+' && p.surplus > 0 && p.input[p.at-1] == '-'
		if rest[0] == '-' || signConsumed {
			p.zoneSign = -1
		}
		rest = strings.TrimLeft(rest, "+-")
	}
	var value int64
	var n int
	if item.names == nil {
		rest = strings.TrimLeft(rest, " ")
		value, n = item.scanNumber(rest, fixedWidth)
	}
	for i, name := range item.names {
		if len(name) > n && len(name) <= len(rest) && strings.EqualFold(name, rest[:len(name)]) {
			value, n = int64(i+1), len(name)
		}
	}
	if was := p.values[item.of]; n == 0 || (was != 0 && was != value) {
		return fmt.Errorf("%.12q is not a valid value for %s", rest, item.text)
	}
	p.values[item.of], p.has[item.of] = value, true
	p.shortYear = p.shortYear || (item.of == ofYear && item.width <= 2)
	p.at, p.surplus = len(p.input)-max(0, len(rest)-n-len(item.ordinal)), 0
	p.skipSpace()
	return nil
}

// scanNumber returns the value at the start of s and its length, which is 0 if there is none.
func (item *templateItem) scanNumber(s string, fixedWidth bool) (value int64, n int) {
	grouped := item.of == ofYear && item.width == len("Y,YYY")
	accepts := func(i int) bool {
		isSign := i == 0 && (s[0] == '-' || s[0] == '+')
		isGroupSeparator := grouped && i == 1 && s[1] == ','
		return isDigit(s[i]) || isSign || isGroupSeparator
	}
	for n < len(s) && (!fixedWidth || n < item.width) && accepts(n) {
		n++
	}
	value, err := strconv.ParseInt(strings.ReplaceAll(s[:n], ",", ""), 10, 32)
	switch {
	case err != nil || (fixedWidth && n < item.width):
		return 0, 0
	case item.of == ofFraction:
		unit := powersOfTen[6-item.width]
		value *= powersOfTen[6-min(n, 6)]
		tooPrecise := n > 6 || (n > 3 && strings.EqualFold(item.text, "MS"))
		if tooPrecise || value < 0 {
			return 0, 0
		}
		return FloorTo(value+unit/2, unit), n
	case (item.of != ofYear && item.of != ofISOYear) || item.width >= 4 || n >= 4:
		return value, n
	// An abbreviated year means the year that is closest to 2020.
	case value >= 520:
		return value + 1000, n
	case value >= 70 && value < 100:
		return value + 1900, n
	}
	return value + 2000, n
}

func (p *templateParser) within(c component, low, high int64) bool {
	return p.values[c] >= low && p.values[c] <= high
}

func (p *templateParser) clock() (int64, bool) {
	v, seconds := &p.values, p.values[ofDaySecond]
	hour := cmp.Or(v[ofHour], v[ofHour12], seconds/3600)
	ok := hour >= 0 && hour < 24 && seconds >= 0 && p.within(ofMinute, 0, 59) && p.within(ofSecond, 0, 59)
	if p.has[ofHour12] || p.has[ofMeridiem] {
		ok, hour = ok && hour >= 1 && hour <= 12, hour%12+v[ofMeridiem]/2*12
	}
	minute, second := cmp.Or(v[ofMinute], seconds/60%60), cmp.Or(v[ofSecond], seconds%60)
	return hour*Hour + minute*Minute + second*Second + v[ofFraction], ok
}

func (p *templateParser) year() int64 {
	year := cmp.Or(p.values[ofYear], p.values[ofISOYear])
	if century := p.values[ofCentury]; century > 0 && (year == 0 || p.shortYear) {
		year = (century-1)*100 + (cmp.Or(year, 1)-1)%100 + 1
	}
	if p.values[ofEra] == 2 {
		year = -year
	}
	if year < 0 {
		year++
	}
	return year
}

func (p *templateParser) date() (int64, bool) {
	v, year := &p.values, p.year()
	if v[ofJulian] != 0 {
		return (v[ofJulian] - julianEpoch) * Day, p.within(ofJulian, 0, 365*maxYears)
	}
	if v[ofYearWeek] != 0 {
		v[ofYearDay] = v[ofYearWeek]*7 - 6
	}
	if v[ofMonthWeek] != 0 {
		v[ofDay] = v[ofMonthWeek]*7 - 6
	}
	date, ok := Date(year, cmp.Or(v[ofMonth], 1), cmp.Or(v[ofDay], 1))
	iso := p.has[ofISOYear] || p.has[ofISOWeek] || p.has[ofISOWeekday] || p.has[ofISOYearDay]
	gregorian := p.has[ofYear] || p.has[ofMonth] || v[ofDay] != 0 || v[ofYearDay] != 0
	switch {
	case iso && gregorian:
		return 0, false
	case v[ofISOWeek] != 0 || v[ofISOYearDay] != 0:
		if v[ofWeekday] != 0 {
			v[ofISOWeekday] = (v[ofWeekday]+5)%7 + 1
		}
		day := cmp.Or(v[ofISOYearDay], (v[ofISOWeek]-1)*7+cmp.Or(v[ofISOWeekday], 1))
		january4 := date + 3*Day // is always in week 1
		return january4 + (day-isoWeekday(january4))*Day, ok && day >= 1 && day <= 53*7
	case v[ofYearDay] != 0 && v[ofMonth] <= 1 && v[ofDay] <= 1:
		date += (v[ofYearDay] - 1) * Day
		return date, ok && year != 0 && p.within(ofYearDay, 1, 366) && int64(civil(date).Year()) == year
	}
	return date, ok
}
