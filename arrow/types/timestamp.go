package types

import (
	"strings"
	"time"
)

// timeLayouts is indexed by the length of the zone offset (none, Z, +01, +0100, +01:00, +010000 or
// +01:00:00), and then by the separator (T or space).
var timeLayouts = func() (all [10][2]string) {
	zones := map[int]string{0: "", 1: "Z07", 3: "Z07", 5: "Z0700", 6: "Z07:00", 7: "Z070000", 9: "Z07:00:00"}
	for n, zone := range zones {
		all[n] = [2]string{"2006-01-02T15:04:05" + zone, "2006-01-02 15:04:05" + zone}
	}
	return all
}()

// ParseTime parses a timestamp such as 2024-01-02T03:04:05Z or 2024-01-02 03:04:05+01, with
// nanosecond precision. Any ISO 8601 offset is accepted, optionally after a space. The default is
// UTC.
func ParseTime(s string) (time.Time, bool) {
	const date, clock = len("2006-01-02"), len("2006-01-02T15:04:05")
	if len(s) < clock {
		return time.Time{}, false
	}
	zone, separator := "", 0
	if i := strings.LastIndexAny(s, "Z+-"); i > date {
		zone = s[i:]
		if s[i-1] == ' ' {
			s = s[:i-1] + zone
		}
	}
	if s[date] == ' ' {
		separator = 1
	}
	if len(zone) >= len(timeLayouts) {
		return time.Time{}, false
	}
	t, err := time.Parse(timeLayouts[len(zone)][separator], s)
	return t, err == nil
}

// ParseMicros is like ParseTime, but returns microseconds since 1970, rounded down.
func ParseMicros(s string) (int64, bool) {
	if us, ok := parseUTC(s); ok {
		return us, true
	}
	t, ok := ParseTime(s)
	return t.UnixMicro(), ok
}

// parseUTC is the fast path for UTC timestamps, several times faster than time.Parse. If it fails,
// the caller falls back to ParseTime.
func parseUTC(s string) (us int64, ok bool) {
	if len(s) < len("2006-01-02T15:04:05") {
		return 0, false
	}
	separated := s[10] == 'T' || s[10] == ' '
	if s[4] != '-' || s[7] != '-' || !separated || s[13] != ':' || s[16] != ':' {
		return 0, false
	}
	// The date and the clock have fixed positions, so digits are validated once, at the end.
	bad := uint(0)
	two := func(at int) int {
		tens, ones := uint(s[at])-'0', uint(s[at+1])-'0'
		if tens > 9 || ones > 9 {
			bad = 1
		}
		return int(tens*10 + ones)
	}
	year, month, day := two(0)*100+two(2), two(5), two(8)
	hour, minute, second := two(11), two(14), two(17)
	if bad != 0 || month < 1 || month > 12 || hour > 23 || minute > 59 || second > 59 {
		return 0, false
	}
	if day < 1 || (day > 28 && day > daysIn(year, month)) {
		return 0, false
	}
	rest := s[19:]
	if len(rest) > 0 && rest[len(rest)-1] == 'Z' {
		rest = rest[:len(rest)-1]
	}
	// The fraction has up to nine digits. All are validated, but only the first six are kept.
	fraction := int64(0)
	if len(rest) > 0 {
		if rest[0] != '.' || len(rest) < 2 || len(rest) > 10 {
			return 0, false
		}
		for i := 1; i < 7; i++ {
			fraction *= 10
			if i < len(rest) {
				fraction += int64(rest[i]) - '0'
			}
		}
		for i := 1; i < len(rest); i++ {
			if rest[i]-'0' > 9 {
				return 0, false
			}
		}
	}
	seconds := int64(daysSince1970(year, month, day))*86400 + int64(hour*3600+minute*60+second)
	return seconds*1_000_000 + fraction, true
}

func daysIn(year, month int) int {
	if month == 2 {
		if year%4 == 0 && (year%100 != 0 || year%400 == 0) {
			return 29
		}
		return 28
	}
	return 30 + (month+month>>3)&1
}

// daysSince1970 converts a date in the proleptic Gregorian calendar. It starts years in March,
// which puts the leap day last (Howard Hinnant's days_from_civil).
func daysSince1970(year, month, day int) int {
	year += 400 // keeps the dividends positive
	if month < 3 {
		year--
		month += 12
	}
	return year*365 + year/4 - year/100 + year/400 + (153*(month-3)+2)/5 + day - 1 - (719468 + 146097)
}
