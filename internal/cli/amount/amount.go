// Package amount parses flag values with an optional SI suffix, such as 200000, 500k or 10M.
package amount

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Count is a non-negative integer.
type Count int64

// Rate is a non-negative number per second.
type Rate float64

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Count) UnmarshalText(text []byte) error {
	n, ok := parse(string(text))
	if !ok || n != math.Trunc(n) {
		return fmt.Errorf("%q is not a whole number, such as 200000, 500k or 10M", text)
	}
	*c = Count(n)
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (c Count) MarshalText() ([]byte, error) {
	switch {
	case c > 0 && c%1e6 == 0:
		return fmt.Appendf(nil, "%dM", c/1e6), nil
	case c > 0 && c%1e3 == 0:
		return fmt.Appendf(nil, "%dk", c/1e3), nil
	}
	return strconv.AppendInt(nil, int64(c), 10), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Rate) UnmarshalText(text []byte) error {
	n, ok := parse(string(text))
	if !ok {
		return fmt.Errorf("%q is not a number per second, such as 0.5, 2000 or 10k", text)
	}
	*r = Rate(n)
	return nil
}

// parse parses a number with an optional suffix. The upper bound keeps integers exact in a float64.
func parse(text string) (n float64, ok bool) {
	factor := 1.0
	for suffix, f := range map[string]float64{"k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9} {
		if digits, found := strings.CutSuffix(text, suffix); found {
			text, factor = digits, f
			break
		}
	}
	n, err := strconv.ParseFloat(text, 64)
	n *= factor
	return n, err == nil && n >= 0 && n < 1e15
}
