package parser

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// days matches a leading day count, which time.ParseDuration does not support.
var days = regexp.MustCompile(`^(\d{1,5})d`)

// Duration parses a duration such as 90s, 1h30m or 7d. A day has 24 hours.
func Duration(text string) (time.Duration, error) {
	rest, sum := text, time.Duration(0)
	if m := days.FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[1]) // has up to five digits
		rest = text[len(m[0]):]
		sum = time.Duration(n) * 24 * time.Hour
		if rest == "" {
			return sum, nil
		}
	}
	d, err := time.ParseDuration(rest)
	if err != nil || (sum > 0 && (d < 0 || sum+d < sum)) {
		return 0, fmt.Errorf("%q is not a valid duration, such as 90s, 1h30m or 7d", text)
	}
	return sum + d, nil
}
