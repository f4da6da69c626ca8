package plan

import "time"

// DuringSpec describes an operator that keeps expressions of the wall clock up to date. It stamps each
// row with a time at which these have the same values as now. Once that no longer holds, it retracts the
// row, and inserts it with a later stamp.
type DuringSpec struct {
	// Stamp is a timestamptz column of the input, which the operator overwrites. In the expressions below, it
	// stands for the clock.
	Stamp string `json:"stamp"`
	// Watches are the values on which a row depends. Each may assume that the earlier ones stay the same.
	Watches []Watch `json:"watches,omitempty"`
	// Where, if set, is the only use of the stamp. A row is left out while it is false or null. A row for
	// which it fails is passed on, so that a filter downstream can report that.
	Where *Expr `json:"where,omitempty"`
}

// Watch is a step function of the clock for each row. Its next step is found by binary search, so it must
// be monotonic: it never returns to an earlier value.
//
// Calendar arithmetic is only piecewise monotonic. For example, a month before both March 30 and March 31
// is the last day of February. Offsets and Slack describe such exceptions.
type Watch struct {
	Value Expr `json:"value"`
	// Value is monotonic while all Offsets stay the same. None may return to a value within 12 hours.
	Offsets []Expr `json:"offsets,omitempty"`
	// Value is also monotonic over any times that are at least Slack apart.
	Slack time.Duration `json:"slack,omitempty"`
}

// Columns returns the columns that the operator reads, with repetitions.
func (s *DuringSpec) Columns() []string {
	columns := []string{s.Stamp}
	for _, w := range s.Watches {
		columns = w.Value.columns(columns)
		for _, offset := range w.Offsets {
			columns = offset.columns(columns)
		}
	}
	if s.Where != nil {
		columns = s.Where.columns(columns)
	}
	return columns
}
