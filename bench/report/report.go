// Package report summarizes and prints benchmark results.
package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
)

// Figure is one measurement.
type Figure struct {
	Name   string   `json:"name"`
	Unit   string   `json:"unit"`
	Value  float64  `json:"value"`
	Target *float64 `json:"target,omitempty"` // upper limit, or lower limit for speeds; nil: none
}

// Print writes a figure, with an optional target, as one line of text or JSON.
func Print(w io.Writer, asJSON bool, name, unit string, value float64, target ...float64) error {
	f, suffix := Figure{Name: name, Unit: unit, Value: value}, ""
	if len(target) > 0 {
		f.Target, suffix = &target[0], " (target "+Format(target[0])+")"
	}
	if asJSON {
		return json.NewEncoder(w).Encode(f)
	}
	_, err := fmt.Fprintf(w, "%-62s %12s %s%s\n", name, Format(value), unit, suffix)
	return err
}

// Format rounds v to three significant digits, but keeps all digits before the decimal point.
func Format(v float64) string {
	if math.Abs(v) >= 100 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}

// Quantile sorts values and returns their q-quantile, or zero if there are none.
func Quantile[T cmp.Ordered](values []T, q float64) (zero T) {
	if len(values) == 0 {
		return zero
	}
	slices.Sort(values)
	return values[min(len(values)-1, int(q*float64(len(values))))]
}

// Median sorts values and returns their upper median.
func Median[T cmp.Ordered](values []T) T { return Quantile(values, 0.5) }
