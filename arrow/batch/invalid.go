package batch

// Invalid describes values of a changelog's row that could not be read, such as NaN in a decimal.
// They are null in the row. The row fails in each result that uses one of them, until a later change
// replaces it, and counts as usual in all other results.
type Invalid struct {
	Columns []string `json:"columns,omitempty"` // empty: no result can use the row
	Reason  string   `json:"reason"`
	Raw     string   `json:"raw,omitempty"` // the record, if the reason does not quote the value
}
