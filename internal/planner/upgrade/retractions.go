package upgrade

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/plan"
)

// cannotRetract returns why the input of n could not take back rows that it returned before, or "" if it can or never
// has to. An operator that stored such rows, or added them up, would then count them forever.
func (d *decider) cannotRetract(n *plan.Node) string {
	was := d.was.Node(n.Name)
	if was == nil || len(was.Inputs) != len(n.Inputs) {
		return ""
	}
	for i, in := range n.Inputs {
		if changed := d.forgetful(d.was.Nodes[was.Inputs[i]], d.now.Plan.Nodes[in]); changed != "" {
			return fmt.Sprintf("its input has changed, and rows that came from %q before could not be taken back", changed)
		}
	}
	return ""
}

// forgetful returns the name of the operator because of which the rows of n are retracted in another form than they had
// behind was, or not at all. That is an operator between n and the last rows that are never retracted. Operators without
// state may have other names, because these are often numbers.
func (d *decider) forgetful(was, n *plan.Node) string {
	if !d.now.Changelogs[n.Name] {
		return ""
	}
	stores := slices.ContainsFunc(d.now.Tables, func(t *pb.Table) bool { return t.Operator == n.Name })
	if stores && was.Name != n.Name || d.emptied[n.Name] || len(was.Inputs) != len(n.Inputs) || !sameOptions(was, n) {
		return n.Name
	}
	for i, in := range n.Inputs {
		if changed := d.forgetful(d.was.Nodes[was.Inputs[i]], d.now.Plan.Nodes[in]); changed != "" {
			return changed
		}
	}
	return ""
}

// published returns the name of the operator whose rows a sink has published and may not be told to take back, or "" if
// there is none. The sink may get them as rows that describe changes.
func (d *decider) published(sink *plan.Node) string {
	for _, in := range sink.Inputs {
		n := d.now.Plan.Nodes[in]
		stores := slices.ContainsFunc(d.now.Tables, func(t *pb.Table) bool { return t.Operator == n.Name })
		switch was := d.was.Node(n.Name); {
		case d.now.Changelogs[n.Name] && was == nil:
			return n.Name
		case d.now.Changelogs[n.Name]:
			if changed := d.forgetful(was, n); changed != "" {
				return changed
			}
		case !stores: // the rows of an operator with state are final
			if changed := d.published(n); changed != "" {
				return changed
			}
		}
	}
	return ""
}

// retractsUnseen refuses an operator that starts empty behind one that keeps its rows. The one before it would take back
// rows that this one has never seen, which no operator with state can do.
func (d *decider) retractsUnseen(n *plan.Node) {
	empty := func(t *pb.Table) bool { return t.Operator == n.Name && d.kept[t.Name] == nil }
	if !slices.ContainsFunc(d.now.Tables, empty) {
		return
	}
	for _, in := range n.Inputs {
		if before := d.remembers(d.now.Plan.Nodes[in]); before != "" {
			d.report(n.Name, "", Refused, "it would start empty, but %q can take back rows that it returned before: rename %[1]q, too, "+
				"so that both start empty, or add the operator to a new job", before)
			return
		}
	}
}

// remembers returns the name of the operator that still has the rows which n may take back, or "" if there are none.
func (d *decider) remembers(n *plan.Node) string {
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
		if before := d.remembers(d.now.Plan.Nodes[in]); before != "" {
			return before
		}
	}
	return ""
}
