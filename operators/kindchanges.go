package operators

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/plan"
)

// changesKind turns a changelog into append-only rows that describe its changes.
type changesKind struct{ stateless }

// Bind implements Kind. The column with the kind of change follows those of the changelog.
func (changesKind) Bind(n *plan.Node, in []RowType) (RowType, error) {
	op := n.Changes.Op
	if _, taken := in[0].Columns.FieldsByName(op); taken {
		return RowType{}, fmt.Errorf("%q has a column %q already, which is the name of the column with the kind of change: "+
			"rename it with Select (select in a job file)", in[0].From, op)
	}
	out := RowType{Timed: in[0].Timed, Traits: in[0].Traits, Reads: [][]string{n.Changes.Key}, Passes: true}
	if n.Changes.Key != nil { // it waits for the barrier
		out.Timed, out.Dated, out.Upserts = false, nil, in[0].Changelog
		out.Collides = !in[0].isUnique(n.Changes.Key)
	}
	if in[0].Changelog { // a row may be inserted, deleted, and inserted again
		out.Changelog, out.Unique = false, nil
	}
	fields := append(in[0].Columns.Fields(), arrow.Field{Name: op, Type: arrow.BinaryTypes.String})
	out.Columns = arrow.NewSchema(fields, nil)
	return out, nil
}

// Open implements Kind.
func (changesKind) Open(n *Node, lane Lane) (Operator, error) {
	if n.Spec.Changes.Key != nil {
		return newKeyChanges(n, lane.Store), nil
	}
	return newChanges(n.In[0].Columns, n.Out.Columns), nil
}
