// Package amount has the numbers of rows, events and keys that people write on command lines: 200000, 500k
// or 10M.
package amount

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Count is a whole number, which is not negative.
type Count int64

// Rate is a number per second, which is not negative and may have a fraction.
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

// parse returns a number with an optional suffix. It accepts only numbers that a Count represents exactly.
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
