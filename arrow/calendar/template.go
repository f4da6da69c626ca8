package calendar

import (
	"strings"
	"unicode/utf8"
)

// Template is a compiled format of PostgreSQL's to_char, to_date and to_timestamp, such as
// YYYY-MM-DD HH24:MI. Names are always in English.
type Template struct {
	items []templateItem
	exact bool // FX: parsing does not skip white space
}

// templateItem is a pattern, or one literal character if pattern is nil.
type templateItem struct {
	*pattern
	text    string // as written; its case determines the case of a name
	quoted  bool
	compact bool   // FM: no padding
	ordinal string // TH, th or empty
}

// component is a quantity that a pattern writes or reads.
type component int

// Intervals have the components up to ofCentury.
const (
	ofYear component = iota
	ofMonth
	ofDay
	ofHour
	ofHour12
	ofMinute
	ofSecond
	ofFraction
	ofDaySecond
	ofMeridiem
	ofYearDay
	ofCentury
	ofQuarter
	ofEra
	ofWeekday
	ofMonthWeek
	ofYearWeek
	ofISOYear
	ofISOWeek
	ofISOWeekday
	ofISOYearDay
	ofJulian
	ofZone
	ofZoneHour
	ofZoneMinute
	components
)

type pattern struct {
	of    component
	width int      // of the padded output
	names []string // for the values from 1; nil for a number
}

var (
	monthNames = strings.Fields("January February March April May June July August September October November December")
	dayNames   = strings.Fields("Sunday Monday Tuesday Wednesday Thursday Friday Saturday")
)

var patterns = map[string]*pattern{
	"Y,YYY": {ofYear, 5, nil}, "YYYY": {ofYear, 4, nil}, "YYY": {ofYear, 3, nil}, "YY": {ofYear, 2, nil},
	"Y": {ofYear, 1, nil}, "CC": {ofCentury, 2, nil}, "Q": {ofQuarter, 1, nil}, "MM": {ofMonth, 2, nil},
	"WW": {ofYearWeek, 2, nil}, "W": {ofMonthWeek, 1, nil}, "J": {ofJulian, 1, nil},
	"DDD": {ofYearDay, 3, nil}, "DD": {ofDay, 2, nil}, "D": {ofWeekday, 1, nil},

	"IYYY": {ofISOYear, 4, nil}, "IYY": {ofISOYear, 3, nil}, "IY": {ofISOYear, 2, nil}, "I": {ofISOYear, 1, nil},
	"IW": {ofISOWeek, 2, nil}, "IDDD": {ofISOYearDay, 3, nil}, "ID": {ofISOWeekday, 1, nil},

	"HH24": {ofHour, 2, nil}, "HH12": {ofHour12, 2, nil}, "HH": {ofHour12, 2, nil}, "MI": {ofMinute, 2, nil},
	"SS": {ofSecond, 2, nil}, "SSSS": {ofDaySecond, 1, nil}, "SSSSS": {ofDaySecond, 1, nil},
	"MS": {ofFraction, 3, nil}, "US": {ofFraction, 6, nil}, "FF1": {ofFraction, 1, nil}, "FF2": {ofFraction, 2, nil},
	"FF3": {ofFraction, 3, nil}, "FF4": {ofFraction, 4, nil}, "FF5": {ofFraction, 5, nil}, "FF6": {ofFraction, 6, nil},
	"TZH": {ofZoneHour, 2, nil}, "TZM": {ofZoneMinute, 2, nil}, "OF": {ofZone, 2, nil},

	"TZ":    {ofZone, 0, []string{"", "UTC"}},
	"MONTH": {ofMonth, 9, monthNames},
	"MON":   {ofMonth, 3, strings.Fields("Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec")},
	"RM":    {ofMonth, 4, strings.Fields("I II III IV V VI VII VIII IX X XI XII")},
	"DAY":   {ofWeekday, 9, dayNames},
	"DY":    {ofWeekday, 3, strings.Fields("Sun Mon Tue Wed Thu Fri Sat")},
	"AM":    {ofMeridiem, 0, []string{"AM", "PM"}},
	"PM":    {ofMeridiem, 0, []string{"AM", "PM"}},
	"A.M.":  {ofMeridiem, 0, []string{"A.M.", "P.M."}},
	"P.M.":  {ofMeridiem, 0, []string{"A.M.", "P.M."}},
	"AD":    {ofEra, 0, []string{"AD", "BC"}},
	"BC":    {ofEra, 0, []string{"AD", "BC"}},
	"A.D.":  {ofEra, 0, []string{"A.D.", "B.C."}},
	"B.C.":  {ofEra, 0, []string{"A.D.", "B.C."}},
}

var powersOfTen = [...]int64{1, 10, 100, 1e3, 1e4, 1e5, 1e6}

// NewTemplate compiles a format. Every format is valid, because other text stands for itself.
func NewTemplate(format string) *Template {
	t, quoted := &Template{}, false
	modifier := func(name string) (text string) {
		if !quoted && (strings.HasPrefix(format, name) || strings.HasPrefix(format, strings.ToLower(name))) {
			text, format = format[:2], format[2:]
		}
		return text
	}
	for format != "" {
		t.exact = modifier("FX") != "" || t.exact
		item := templateItem{quoted: quoted, compact: modifier("FM") != ""}
		translated := modifier("TM") != ""
		if p, n := patternAt(format); p != nil && !quoted {
			item.pattern, item.text, format = p, format[:n], format[n:]
			item.ordinal = modifier("TH")
			item.compact = item.compact || (translated && p.names != nil)
		} else if rest, ok := strings.CutPrefix(format, `"`); ok || format == "" {
			format, quoted = rest, !quoted
			continue
		} else {
			if len(format) > 1 && format[0] == '\\' && (quoted || format[1] == '"') {
				format = format[1:]
			}
			_, n := utf8.DecodeRuneInString(format)
			item.text, format = format[:n], format[n:]
		}
		t.items = append(t.items, item)
	}
	return t
}

// patternAt returns the longest pattern at the start of s, and its length. Patterns are in upper or
// lower case; the names of months and days may also be capitalized.
func patternAt(s string) (*pattern, int) {
	for n := min(len(s), len("MONTH")); n > 0; n-- {
		upper := strings.ToUpper(s[:n])
		switch s[:n] {
		case upper, strings.ToLower(upper), "Month", "Mon", "Day", "Dy":
			if p := patterns[upper]; p != nil {
				return p, n
			}
		}
	}
	return nil, 0
}
