package parser

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var intervalPart = regexp.MustCompile(`^\s*(-?\d{1,9})\s*([A-Za-z]+)\s*`)

func intervalOf(length string) (sum time.Duration, err error) {
	if d, err := Duration(length); err == nil {
		return d, nil
	}
	for rest := length; rest != ""; {
		m := intervalPart.FindStringSubmatch(rest)
		if m == nil {
			return 0, fmt.Errorf("%q is not a valid interval, such as '7 days', '1 hour 30 minutes' or '90s'", length)
		}
		unit := unitOf(m[2])
		if unit == 0 {
			return 0, fmt.Errorf(
				"%q is not an interval unit: use days, hours, minutes, seconds, milliseconds or microseconds",
				m[2])
		}
		n, _ := strconv.ParseInt(m[1], 10, 64) // has up to nine digits
		d := time.Duration(n) * unit
		if d/unit != time.Duration(n) || (sum+d > sum) != (d > 0) {
			return 0, fmt.Errorf("the interval %q is too long", length)
		}
		sum, rest = sum+d, rest[len(m[0]):]
	}
	return sum, nil
}

// unitOf returns a unit by its name in SQL, or 0. Months and years have no fixed length.
func unitOf(name string) time.Duration {
	return units[strings.TrimSuffix(strings.ToLower(name), "s")]
}

var units = map[string]time.Duration{
	"week":        7 * 24 * time.Hour,
	"day":         24 * time.Hour,
	"hour":        time.Hour,
	"minute":      time.Minute,
	"second":      time.Second,
	"millisecond": time.Millisecond,
	"microsecond": time.Microsecond,
}
