package planner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Extent and Forgets pass through every operator that does not set them. A Kind that omitted one
// would hide a warning or allow a wrong result, so the planner passes them on instead.

// inheritExtent completes the type of a bound node with its operator.RowType.Extent.
func (n *Node) inheritExtent(in []operator.RowType) {
	switch source := n.Spec.Source; {
	case n.Out.Extent != 0: // its kind knows better
	case source == nil:
		for _, t := range in {
			n.Out.Extent = max(n.Out.Extent, t.Extent)
		}
	case source.Retracts || isCaptured(n.Spec):
		n.Out.Extent = plan.BoundedByTable
	case source.Constant || connectors.OfSource(n.Spec.Impl).Fixed:
		n.Out.Extent = plan.BoundedByEnd
	default:
		n.Out.Extent = plan.Unbounded
	}
}

// hasOneKey reports whether a KeyBy gives all rows of its input the same key.
func hasOneKey(keyBy *plan.Node, input *plan.Node) bool {
	for _, column := range plan.Visible(keyBy.Key) {
		if i := plan.IndexOfName(input.Project, column); i < 0 || input.Project[i].Op != plan.OpLit {
			return false
		}
	}
	return true
}

// ttlRemedy completes the errors about a TTL that a statement cannot have.
const ttlRemedy = "or turn the TTL off with state_ttl = 'off'"

// inheritForgetting completes the type of a bound node with operator.RowType.Forgets. It returns an
// error if the node would mistake a replaced row for an additional one.
func (n *Node) inheritForgetting(in []operator.RowType) error {
	i := slices.IndexFunc(in, func(t operator.RowType) bool { return t.Forgets != "" })
	if i < 0 {
		return nil
	}
	spec, rows := n.Spec, in[i]
	if spec.Filter != nil && !isSubset(spec.Filter.Columns(), rows.UpsertKey) {
		n.Out.UpsertKey = nil // it may drop the row that would replace the old one
	}
	isKeyed := spec.Changes != nil && spec.Changes.Key != nil
	problem := fmt.Sprintf("with state_ttl, %s forgets keys without retracting their rows, so ", rows.Forgets)
	switch {
	case (spec.View != nil || isKeyed) && !rows.HasUpsertKey(rows.Key):
		return errors.New(problem + "the row of a key that returns must replace the old one. That needs one row for " +
			"each key, no condition on its other columns, and that key among the columns of a view, or as the key of a " +
			"table. Write the changes to a table with changes = true, " + ttlRemedy)
	case spec.View != nil && spec.View.History > 0:
		return errors.New(problem + "the history would lack their deletion: remove the option history, " + ttlRemedy)
	case spec.Changes != nil: // it has no further use for the key
	case spec.View != nil || n.Out.Keeps == nil:
		// Append-only rows without that key are just a stream in which some rows repeat.
		if n.Out.Changelog || n.Out.UpsertKey != nil {
			n.Out.Forgets = rows.Forgets
		}
	case rows.Changelog:
		return fmt.Errorf("%s%s would count a key twice if it returns: compute that when you read the view, %s",
			problem, spec.Clause(), ttlRemedy)
	}
	return nil
}

func isSubset(columns, of []string) bool {
	for _, column := range columns {
		if !slices.Contains(of, column) {
			return false
		}
	}
	return true
}
