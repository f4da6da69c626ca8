package plan

// HistoryKind says how the changes of a table with a key become an append-only stream. Its rows
// have the columns of the table, followed by ChangeColumn and ChangeTimeColumn.
type HistoryKind string

// The kinds of history.
const (
	// Versions has a delete where a version of a row ends, and an insert where one begins. An
	// update is both, so the old version ends even if a later step fails on the new one.
	Versions HistoryKind = "versions"
	// Changes has one row for each insert, update and delete. The previous values follow, under
	// OldPrefix.
	Changes HistoryKind = "changes"
)

// The columns that a history adds.
const (
	ChangeColumn     = "_change"      // insert, update or delete
	ChangeTimeColumn = "_change_time" // the event time, if the rows have one
	OldPrefix        = "_old_"
)

// HistorySpec describes the operator that turns the upserts of a table into its history.
type HistorySpec NormalizeSpec

func (s HistorySpec) describe(n *Node) { n.Kind, n.History = KindHistory, new(NormalizeSpec(s)) }

// Normalization returns the options of a node that applies the upserts of a table, and nil for any
// other.
func (n *Node) Normalization() *NormalizeSpec {
	if n.History != nil {
		return n.History
	}
	return n.Normalize
}
