package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Origin returns the table from which a column of n comes unchanged, and its index there. The table is nil if
// the column is computed, or may come from several tables.
func (n *Node) Origin(column string) (_ *Table, index int) {
	for n.Op != UnionOp {
		if n.Op == ScanOp || n.Op == ProjectOp {
			i := plan.IndexOfName(n.Exprs, column)
			if i < 0 || n.Exprs[i].Op != plan.OpCol {
				break
			}
			column = n.Exprs[i].Column
		}
		if n.Op == ScanOp {
			if found := n.Table.Schema.FieldIndices(column); found != nil { // see Withhold for the others
				return n.Table, found[0]
			}
			break
		}
		i := slices.IndexFunc(n.Inputs, func(in *Node) bool { return in.Has(column) })
		if i < 0 {
			break
		}
		n = n.Inputs[i]
	}
	return nil, 0
}
