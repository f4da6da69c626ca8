package operator

import (
	"fmt"
	"slices"
)

// Firings is the trait of rows among which a window may have several results, because its lateness lets
// late rows correct it. An operator that combines rows would count such a window more than once, unless it reads
// the number of the pane. The zero value is the trait of all other rows.
type Firings struct {
	Window  string   // the operator
	Columns []string // depend on the number of the pane
}

// project returns the trait of rows that hold some columns of others; see Traits.copied.
func (p Firings) project(names func(column string) []string) Firings {
	out := Firings{Window: p.Window}
	for _, c := range p.Columns {
		out.Columns = append(out.Columns, names(c)...)
	}
	return out
}

// After returns the trait of the rows behind an operator that reads some columns. If the number of the pane is
// among them, the operator was written with several results in mind.
func (p Firings) After(reads []string) Firings {
	if p.In(reads) {
		return Firings{}
	}
	return p
}

// In reports whether one of the columns depends on the number of the pane.
func (p Firings) In(columns []string) bool {
	return slices.ContainsFunc(p.Columns, func(c string) bool { return slices.Contains(columns, c) })
}

// CountedOnce returns an error if an operator that reads some columns would combine several results of one
// window.
func (p Firings) CountedOnce(reads []string) error {
	if p.Window == "" || p.In(reads) {
		return nil
	}
	return fmt.Errorf("after a late row, %q gives the result of a window again, and this operator would count both: "+
		"raise max_delay at the source instead of the lateness, or keep the latest result of each window first, "+
		"by an operator with window_start in its key_by and top: {n: 1, by: [pane desc]}", p.Window)
}
