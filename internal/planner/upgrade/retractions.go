package upgrade

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/plan"
)

// cannotRetract explains why n's input could no longer retract the rows that it emitted under the
// old plan, or returns "". If n kept its state, it would count these rows forever.
func (d *decider) cannotRetract(n *plan.Node) string {
	was := d.was.Node(n.Name)
	if was == nil || len(was.Inputs) != len(n.Inputs) {
		return ""
	}
	for i, in := range n.Inputs {
		if n.Join != nil && d.now.Changelogs[d.now.Plan.Nodes[in].Name] && !sameOptions(was, n) {
			return "its options have changed, so a retraction would not undo the matches of its row"
		}
		if changed := d.breaksRetractions(d.was.Nodes[was.Inputs[i]], d.now.Plan.Nodes[in]); changed != "" {
			return fmt.Sprintf("its input has changed, and rows that came from %q before could not be retracted", changed)
		}
	}
	return ""
}

// breaksRetractions walks up the changelog that ends in n, and returns the first operator that has
// changed or lost its state, or "". Stateless operators may be renamed, because their names are
// often generated.
func (d *decider) breaksRetractions(was, n *plan.Node) string {
	if !d.now.Changelogs[n.Name] {
		return ""
	}
	stores := slices.ContainsFunc(d.now.Tables, func(t *pb.Table) bool { return t.Operator == n.Name })
	if stores && was.Name != n.Name || d.emptied[n.Name] || len(was.Inputs) != len(n.Inputs) || !sameOptions(was, n) {
		return n.Name
	}
	for i, in := range n.Inputs {
		if changed := d.breaksRetractions(d.was.Nodes[was.Inputs[i]], d.now.Plan.Nodes[in]); changed != "" {
			return changed
		}
	}
	return ""
}

// published returns an operator that can no longer retract the rows that a sink has published, or
// "".
func (d *decider) published(old, sink *plan.Node) string {
	for i, in := range sink.Inputs {
		// Match nodes by position where possible, because generated names shift.
		n := d.now.Plan.Nodes[in]
		was := d.was.Node(n.Name)
		if old != nil && i < len(old.Inputs) && (d.was.Nodes[old.Inputs[i]].Kind == n.Kind || d.now.Changelogs[n.Name]) {
			was = d.was.Nodes[old.Inputs[i]]
		}
		stores := slices.ContainsFunc(d.now.Tables, func(t *pb.Table) bool { return t.Operator == n.Name })
		switch {
		case d.now.Changelogs[n.Name] && was == nil:
			return n.Name
		case d.now.Changelogs[n.Name]:
			if changed := d.breaksRetractions(was, n); changed != "" {
				return changed
			}
		case !stores: // append-only output of a stateful operator is final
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
	if !slices.ContainsFunc(d.now.Tables, empty) {
		return
	}
	for _, in := range n.Inputs {
		if before := d.retainer(d.now.Plan.Nodes[in]); before != "" {
			d.report(n.Name, "", Refused, "it would start empty, but %q may retract rows that it emitted earlier: "+
				"rename %[1]q, too, "+
				"so that both start empty, or add the operator to a new job", before)
			return
		}
	}
}

// retainer returns the operator, n or upstream, whose kept rows n may retract, or "".
func (d *decider) retainer(n *plan.Node) string {
	if !d.now.Changelogs[n.Name] {
		return ""
	}
	stores := false
	for _, t := range d.now.Tables {
		if t.Operator == n.Name {
			if stores = true; d.kept[t.Name] != nil && d.stored[t.Name] > 0 {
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
