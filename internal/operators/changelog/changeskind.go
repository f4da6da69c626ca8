package changelog

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ChangesKind turns a changelog into append-only rows that describe its changes.
type ChangesKind struct{ operator.Stateless }

// Bind implements Kind. The operation column is appended to the input columns.
func (ChangesKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	op := n.Changes.Op
	if _, taken := in[0].Columns.FieldsByName(op); taken {
		return operator.RowType{}, fmt.Errorf("%q already has a column %q, which is needed for the operation: select "+
			"it under another name, with AS", in[0].From, op)
	}
	out := operator.RowType{Timed: in[0].Timed, Traits: in[0].Traits, Reads: [][]string{n.Changes.Key}, Passes: true}
	if n.Changes.Key != nil { // upserts are emitted at the barrier, without an event time
		out.Timed, out.TimeKeys, out.Upserts = false, nil, in[0].Changelog
		out.Collides = !in[0].IsUnique(n.Changes.Key)
	}
	if in[0].Changelog { // a row may be inserted, deleted, and inserted again
		out.Changelog, out.Unique = false, nil
	}
	if n.Changes.Key == nil && in[0].Size() != plan.BoundedByEnd { // even a small table can change forever
		out.Extent = plan.Unbounded
	}
	fields := append(in[0].Columns.Fields(), arrow.Field{Name: op, Type: arrow.BinaryTypes.String})
	out.Columns = arrow.NewSchema(fields, nil)
	return out, nil
}

// Open implements Kind.
func (ChangesKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	if n.Spec.Changes.Key != nil {
		c := newUpsertBuffer(n, lane.Store)
		c.duplicates = lane.KeepsDuplicates && n.Out.Upserts && n.Out.Collides
		return c, nil
	}
	return newChanges(n.In[0].Columns, n.Out.Columns), nil
}

// Features implements operator.Optimizable.
func (ChangesKind) Features(n *operator.Node) operator.Features {
	if n.Spec.Changes.Key != nil {
		return 0
	}
	return operator.ForwardsDictionaries
}
