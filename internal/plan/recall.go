package plan

// RecallSpec describes the operator that follows a lookup from rows that change. Its input has at
// least one row for each change of such a row, which is the key. It stores the rows of an insert,
// and retracts these for a delete, whatever that has found in the table.
type RecallSpec struct {
	Change string `json:"change"` // the column with the kind of change: insert or delete
	// Time and Position are as in ArrivalSpec. Together they identify a change.
	Time     string `json:"time"`
	Position string `json:"position"`
	// Rows bounds the number of rows that are present at any one time. Their changes, which are the input, have no bound.
	Rows Bound `json:"rows"`
}

func (s RecallSpec) describe(n *Node) { n.Kind, n.Recall = KindRecall, &s }
