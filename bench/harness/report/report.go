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

// Figure is one measurement. Baseline and Ratio are zero unless it is a comparison.
type Figure struct {
	Name     string  `json:"name"`
	Unit     string  `json:"unit"`
	Value    float64 `json:"value"`
	Baseline float64 `json:"baseline,omitempty"`
	Ratio    float64 `json:"ratio,omitempty"` // how many times better than the baseline; below 1: worse
}

// Print writes a measurement as one line of text or JSON.
func Print(w io.Writer, asJSON bool, name, unit string, value float64) error {
	return Figure{Name: name, Unit: unit, Value: value}.print(w, asJSON)
}

// Compare is like Print for the CPU times, in seconds, of Sabot and of a baseline.
func Compare(w io.Writer, asJSON bool, name string, sabot, baseline float64) error {
	return Figure{Name: name, Unit: "s", Value: sabot, Baseline: baseline, Ratio: baseline / sabot}.print(w, asJSON)
}

func (f Figure) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(f)
	}
	suffix := ""
	if f.Baseline != 0 {
		suffix = fmt.Sprintf(" (baseline %s, ratio %.2f)", Format(f.Baseline), f.Ratio)
	}
	_, err := fmt.Fprintf(w, "%-62s %12s %s%s\n", f.Name, Format(f.Value), f.Unit, suffix)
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
