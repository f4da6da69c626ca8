package batch

import "slices"

// Invalid describes values of a changelog's row that could not be read, such as NaN in a decimal.
// They are null in the row. The row fails in each result that uses one of them, until a later change
// replaces it, and counts as usual in all other results.
type Invalid struct {
	Columns []string `json:"columns,omitempty"` // empty: no result can use the row
	Reason  string   `json:"reason"`
	Raw     string   `json:"raw,omitempty"` // the record, if the reason does not quote the value
}

// Unusable returns the first of b.Invalid that concerns a consumer of the given columns, or nil.
func (b *Batch) Unusable(columns []string) *Invalid {
	used := func(column string) bool { return slices.Contains(columns, column) }
	for i, v := range b.Invalid {
		if len(v.Columns) == 0 || slices.ContainsFunc(v.Columns, used) {
			return &b.Invalid[i]
		}
	}
	return nil
}
