package plan

// IndexInputs returns the backfill from which an index gets its rows, and the view that it replays.
func (p *Plan) IndexInputs(index *Node) (backfill, view *Node) {
	backfill = index
	for backfill.Kind != KindBackfill {
		backfill = p.Nodes[backfill.Inputs[0]]
	}
	return backfill, p.Nodes[backfill.Inputs[0]]
}

// UniqueSpec describes a node of KindUnique. Its input is keyed by the index's columns.
type UniqueSpec struct{}

// UniqueCheckOf returns the node of KindUnique before an index, or nil if the index is not unique.
func (p *Plan) UniqueCheckOf(index *Node) *Node {
	for n := index; n.Kind != KindBackfill; n = p.Nodes[n.Inputs[0]] {
		if n.Kind == KindUnique {
			return n
		}
	}
	return nil
}

// IndexScanRule lets a query read an index of a view instead of all its rows. Jobs read no indexes.
const IndexScanRule = "index-scan"

// QueryRules returns the names of the optimizations of a query that runs once.
func QueryRules() []string { return append(SQLRules(), IndexScanRule) }
