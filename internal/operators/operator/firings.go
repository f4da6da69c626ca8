package operator

import (
	"fmt"
	"slices"
)

// Firings is the trait of a stream in which a window may fire more than once because of late rows.
// An operator that combines such rows would count the window twice, unless it reads the firing
// number (the column pane). The zero value means that there are no repeated firings.
type Firings struct {
	Window  string   // the window operator
	Columns []string // columns derived from the firing number
}

// project renames the columns; see Traits.Project.
func (p Firings) project(names func(column string) []string) Firings {
	out := Firings{Window: p.Window}
	for _, c := range p.Columns {
		out.Columns = append(out.Columns, names(c)...)
	}
	return out
}

// After returns the trait downstream of an operator that reads the given columns. An operator that
// reads the firing number is assumed to handle repeated firings.
func (p Firings) After(reads []string) Firings {
	if p.In(reads) {
		return Firings{}
	}
	return p
}

// In reports whether any of the columns is derived from the firing number.
func (p Firings) In(columns []string) bool {
	return slices.ContainsFunc(p.Columns, func(c string) bool { return slices.Contains(columns, c) })
}

// CheckDoubleCounting returns an error if an operator that reads the given columns would count a window
// twice.
func (p Firings) CheckDoubleCounting(reads []string) error {
	if p.Window == "" || p.In(reads) {
		return nil
	}
	return fmt.Errorf("after a late row, %q fires a window again, and this operator would count both: "+
		"raise MaxDelay at the source instead of the lateness, or keep the latest result of each window first, "+
		`with window_start in a KeyBy, and Top(name, 1, Desc("pane"))`, p.Window)
}
