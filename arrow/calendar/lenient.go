package calendar

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	compactClock = regexp.MustCompile(`^(\d{8})[T ](\d\d)(\d\d)(\d\d)?\b`)
	anyClock     = regexp.MustCompile(`(?i)[ ,T](\d\d?):(\d+)(?::(\d+)(?:\.(\d*))?)?\s*(?:([ap])m\b)?`)
	julianDay    = regexp.MustCompile(`^[Jj](\d{1,7})(\.\d{1,6})?([-+ Tt].*)?$`)
	eastOffset   = regexp.MustCompile(`(\d)\+`)
	dateField    = regexp.MustCompile(`[^-/.]+`)
)

// maxLenientBytes is far more than any date needs. It keeps slow patterns away from long texts.
const maxLenientBytes = 1024

// ParseLenient is like ParseTimestampIn for the other forms that PostgreSQL accepts with its
// default settings, such as 20240105, 1/5/24 and "Friday, January 5, 2024 10:00 PM EST". It is
// meant for explicit casts: type inference must not guess the order of month and day.
func ParseLenient(s string, absent *Zone) (local int64, zone *Zone, ok bool) {
	if len(s) > maxLenientBytes {
		return 0, UTC, false
	}
	if m := julianDay.FindStringSubmatch(s); m != nil {
		return parseJulian(m, absent)
	}
	s = eastOffset.ReplaceAllString(s, "$1 +")
	if m := compactClock.FindStringSubmatch(strings.Replace(s, "Z", " Z", 1)); m != nil {
		s = m[1] + " " + m[2] + ":" + m[3] + ":" + (m[4] + "00")[:2] + s[len(m[0]):]
	}
	clock, validClock := int64(0), true
	if m := anyClock.FindStringSubmatch(s); m != nil {
		clock, validClock = clockOf(m)
		s = strings.Replace(s, m[0], " ", 1)
	}
	var fields []string
	bc := false
	for word := range strings.FieldsSeq(strings.ReplaceAll(strings.ToLower(s), ",", " ")) {
		switch {
		case word == "bc":
			bc = true
		case word == "ad", nameIndex(dayNames, word) >= 0:
		case isDigit(word[0]), nameIndex(monthNames, dateField.FindString(word)) >= 0:
			fields = append(fields, dateField.FindAllString(word, -1)...)
		case zone != nil:
			return 0, UTC, false
		default:
			var err error
			if zone, err = LiteralZone(word); err != nil {
				return 0, UTC, false
			}
		}
	}
	if zone == nil {
		zone = absent
	}
	local, ok = dateOfFields(fields, bc)
	return local + clock, zone, ok && validClock
}

// parseJulian converts a match of julianDay, such as J2460000.5 or J2460000 10:00+01.
func parseJulian(m []string, absent *Zone) (local int64, zone *Zone, ok bool) {
	rest := m[3]
	if strings.HasPrefix(rest, "-") { // an offset, not another field of the date
		rest = " " + rest
	}
	clock, zone, ok := ParseLenient("19700101"+rest, absent)
	fraction, _ := strconv.ParseFloat("0"+m[2], 64) // has only digits
	return (number(m[1])-julianEpoch)*Day + int64(fraction*float64(Day)) + clock, zone, ok && clock >= 0
}

// nameIndex finds an English name or its abbreviation. It returns -1 for other words.
func nameIndex(names []string, word string) int {
	return slices.IndexFunc(names, func(name string) bool {
		name = strings.ToLower(name)
		return word == name || word == name[:3] || (word == "sept" && name == "september")
	})
}

// dateOfFields reads a year, a month and a day. The year comes first if it has more than two
// digits, and otherwise last. A month that is not a name precedes the day. Two fields are
// a year and its day, as in 2024-060.
func dateOfFields(f []string, bc bool) (int64, bool) {
	if len(f) == 1 && (len(f[0]) == len("YYMMDD") || len(f[0]) == len("YYYYMMDD")) {
		n := len(f[0]) - len("MMDD")
		f = []string{f[0][n : n+2], f[0][n+2:], f[0][:n]}
	}
	if len(f) == 2 && len(f[0]) == len("YYYY") && len(f[1]) == len("DDD") {
		january1, ok := dateOfFields([]string{f[0], "1", "1"}, bc)
		day := number(f[1])
		return january1 + (day-1)*Day, ok && isDigit(f[0][0]) && day >= 1 && day <= 366
	}
	if len(f) != 3 {
		return 0, false
	}
	if i := slices.IndexFunc(f, func(s string) bool { return nameIndex(monthNames, s) >= 0 }); i >= 0 {
		month := strconv.Itoa(nameIndex(monthNames, f[i]) + 1)
		if f = slices.Delete(f, i, i+1); len(f[0]) > 2 {
			slices.Reverse(f)
		}
		f = []string{month, f[0], f[1]}
	} else if len(f[0]) > 2 {
		f = []string{f[1], f[2], f[0]}
	}
	year := number(f[2])
	hasNonDigit := strings.Trim(strings.Join(f, ""), "0123456789") != ""
	if hasNonDigit || (year == 0 && (bc || len(f[2]) > 2)) {
		return 0, false
	}
	if bc {
		year = 1 - year
	} else if len(f[2]) <= 2 {
		year = 1970 + (year+30)%100
	}
	return Date(year, number(f[0]), number(f[1]))
}

// Rounding returns 1 if PostgreSQL rounds the fraction of a second in s up to the next microsecond,
// and otherwise 0. The parsers of this package drop such digits.
func Rounding(s string) int64 {
	point := strings.LastIndexByte(s, '.')
	end := point + 1
	for point >= 0 && end < len(s) && isDigit(s[end]) {
		end++
	}
	if end-point <= len(".000000") {
		return 0
	}
	fraction, _ := strconv.ParseFloat(s[point:end], 64) // has only digits
	return int64(math.RoundToEven(fraction*1e6)) - number(s[point+1:point+7])
}
