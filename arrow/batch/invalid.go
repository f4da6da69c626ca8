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

// InvalidIn returns copies of the values that concern some columns, without their other columns. It returns nil if
// there are none.
func InvalidIn(values []Invalid, columns []string) (found []Invalid) {
	isOther := func(name string) bool { return !slices.Contains(columns, name) }
	for _, v := range values {
		v.Columns = slices.DeleteFunc(slices.Clone(v.Columns), isOther)
		if len(v.Columns) > 0 {
			found = append(found, v)
		}
	}
	return found
}
