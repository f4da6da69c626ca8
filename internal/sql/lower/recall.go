package lower

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// lookupFromChanges lowers a lookup from rows that can change. Only their inserts look at the
// table, and a retraction takes back what its insert has found:
//
//	changes -> arrival -> left lookup -> key-by(the row) -> recall -> drop the padding of an inner join
func (l *lowering) lookupFromChanges(n *algebra.Node, d demand) Stream {
	left, right := n.Inputs[0], n.Inputs[1]
	in := l.input(n, 0, d)
	if clause := in.rowType().Forgets; clause != "" {
		return in.failing(fmt.Errorf("with state_ttl, %s forgets keys without retracting their rows, so the lookup would keep "+
			"the old row of a key that returns: join before it, or turn the TTL off with state_ttl = 'off'", clause))
	}
	recall := plan.RecallSpec{
		Rows:     in.rowType().Size(),
		Change:   l.Columns.New("change", types.String),
		Time:     l.Columns.New("arrived", types.TimestampTZ),
		Position: l.Columns.New("arrival", types.Int64),
	}
	changes := left.Extend(algebra.Refs([]string{recall.Change, recall.Time, recall.Position})...)
	l.given[changes] = in.Select(l.atLeastOne(algebra.Refs(left.Columns()))...).
		Then(plan.ChangesSpec{Op: recall.Change}, plan.ArrivalSpec{Time: recall.Time, Position: recall.Position})

	var found string // a column that is null only in the padding
	if !right.Lookup {
		marker := l.Columns.Define("found", plan.Lit(true))
		marked := right.Extend(marker)
		l.given[marked] = l.input(n, 1, d).extend(marker)
		right, found = marked, marker.Name
	} else if keys, _ := n.SplitLookupCondition(); len(keys) > 0 { // otherwise the lookup is refused
		i := slices.IndexFunc(right.Exprs, func(e plan.Expr) bool { return e.Column == keys[0][1].Column })
		found = right.Exprs[i].Name
	}
	rows := l.lookup(&algebra.Node{Op: algebra.LookupOp, Inputs: []*algebra.Node{changes, right}, KeepEmpty: true,
		Exprs: append(slices.Clip(n.Exprs), plan.Col(recall.Change).Eq(connectors.OpInsert))}, d)

	var keys []string
	for _, column := range left.Columns() {
		key := l.Columns.ExactKey(column)
		if key.Op != plan.OpCol {
			key = l.Columns.Define("key", key)
			rows, key.Column = rows.extend(key), key.Name
		}
		keys = append(keys, key.Column)
	}
	rows = l.keyBy(rows, keys).Then(named(l.name("recall"), recall))
	if n.KeepEmpty {
		return rows
	}
	return filter(rows, []plan.Expr{plan.Col(found).IsNull().Not()})
}
