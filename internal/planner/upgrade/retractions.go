package upgrade

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// cannotRetract explains why n's input could no longer retract the rows that it emitted under the
// old plan, or returns "". If n kept its state, it would count these rows forever.
func (d *decider) cannotRetract(n *plan.Node) string {
	was := d.was.Node(n.Name)
	if was == nil || len(was.Inputs) != len(n.Inputs) {
		return ""
	}
	for i := range n.Inputs {
		old, in := d.input(was, n, i)
		if n.Join != nil && d.retracts(in) && !sameRows(was, n) {
			return "its options have changed, so a retraction would not undo the matches of its row"
		}
		if changed := d.breaksRetractions(old, in); changed != "" {
			return fmt.Sprintf("its input has changed, and rows that came from %q before could not be retracted",
				d.labelOf(changed))
		}
	}
	return ""
}

// breaksRetractions returns an operator that keeps n from retracting the rows that was has emitted,
// or "". Columns that only one of them has do not count.
func (d *decider) breaksRetractions(was, n *plan.Node) string {
	if !d.retracts(n) {
		return ""
	}
	if was.Kind == n.Kind && !slices.Equal(was.Key, n.Key) {
		return n.Name
	}
	if changed := d.changesRows(was, n); changed != "" {
		return changed
	}
	for _, c := range d.now.Nodes[n.Name].Out.Names() {
		if was.ColumnIndex(c) >= 0 && !d.repeats(was, n, plan.Col(c), plan.Col(c), false) {
			for n.Kind == plan.KindKeyBy {
				n = d.now.Plan.Nodes[n.Inputs[0]]
			}
			return n.Name
		}
	}
	return ""
}

// changesRows walks up the changelog that ends in n, and returns the first operator that selects
// other rows or has lost its state, or "". Stateless operators may be renamed, because their names
// are often generated.
func (d *decider) changesRows(was, n *plan.Node) string {
	if !d.retracts(n) {
		return ""
	}
	was, _ = inline(&d.was, was, plan.Expr{})
	n, _ = inline(d.now.Plan, n, plan.Expr{})
	losesState := (d.stores(n) && was.Name != n.Name) || d.emptied[n.Name]
	if losesState || len(was.Inputs) != len(n.Inputs) || !sameRows(was, n) {
		return n.Name
	}
	for i := range n.Inputs {
		if changed := d.changesRows(d.input(was, n, i)); changed != "" {
			return changed
		}
	}
	if n.Filter != nil {
		if old, in := d.input(was, n, 0); !d.repeats(old, in, *was.Filter, *n.Filter, false) {
			return n.Name
		}
	} else if !d.stores(n) {
		for _, c := range slices.Concat(d.now.Nodes[n.Name].Out.Reads...) {
			if !d.inputsRepeat(was, n, c, true) {
				return n.Name
			}
		}
	}
	return ""
}

// sameRows is like sameOptions, but ignores the options that only add columns to the result.
func sameRows(was, n *plan.Node) bool {
	bare := func(n plan.Node) *plan.Node {
		n.Aggregate, n.Carry = nil, nil
		if n.Join != nil {
			n.Join = new(*n.Join)
			n.Join.Select = nil
		}
		if n.Over != nil {
			n.Over = new(*n.Over)
			n.Over.Aggs = nil
		}
		return &n
	}
	return sameOptions(bare(*was), bare(*n))
}

// published returns an operator that can no longer retract the rows that a sink has published, or
// "".
func (d *decider) published(old, sink *plan.Node) string {
	for i, in := range sink.Inputs {
		// Match nodes by position where possible, because generated names shift.
		n := d.now.Plan.Nodes[in]
		was := d.was.Node(n.Name)
		if old != nil && i < len(old.Inputs) && (d.was.Nodes[old.Inputs[i]].Kind == n.Kind || d.retracts(n)) {
			was = d.was.Nodes[old.Inputs[i]]
		}
		switch {
		case d.retracts(n) && was == nil:
			return n.Name
		case d.retracts(n):
			if changed := d.breaksRetractions(was, n); changed != "" {
				return changed
			}
		case !d.stores(n): // append-only output of a stateful operator is final
			if changed := d.published(was, n); changed != "" {
				return changed
			}
		}
	}
	return ""
}

// retractsUnseen refuses an operator that starts empty downstream of a changelog that keeps its
// state. It would receive retractions for rows that it has never seen.
func (d *decider) retractsUnseen(n *plan.Node) {
	empty := func(t *pb.Table) bool { return t.Operator == n.Name && d.kept[t.Name] == nil }
	if !slices.ContainsFunc(d.now.Tables, empty) || d.backfilled(n.Name) {
		return
	}
	for _, in := range n.Inputs {
		if before := d.retainer(d.now.Plan.Nodes[in]); before != "" {
			d.report(n.Name, "", Refused, "it would start empty, but %q may retract rows that it emitted earlier: "+
				"rename %[1]q, too, so that both start empty, or add the operator to a new job", d.labelOf(before))
			return
		}
	}
}

// retainer returns the operator, n or upstream, whose kept rows n may retract, or "".
func (d *decider) retainer(n *plan.Node) string {
	if !d.retracts(n) || d.beginsReplay(n) { // a backfill first inserts the kept rows
		return ""
	}
	stores := false
	for _, t := range d.now.Tables {
		if t.Operator == n.Name {
			stores = true
			if d.kept[t.Name] != nil && d.stored[t.Name] > 0 {
				return n.Name
			}
		}
	}
	if stores {
		return ""
	}
	for _, in := range n.Inputs {
		if before := d.retainer(d.now.Plan.Nodes[in]); before != "" {
			return before
		}
	}
	return ""
}
