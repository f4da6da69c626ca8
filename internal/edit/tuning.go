package edit

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// The length of a TTL and the delay of a watermark decide which rows a node emits, but an edit may
// tune them and keep the state. So a digest cannot contain their values. It must not ignore them
// either, or a view would take the state of another view, and then forget rows whenever that one
// does.
//
// Each such stored node therefore has at most one heir in the next plan, from which it takes these
// options, and its digest contains the name of that heir. Results share the node only if the next
// plan says so.

// isTunable reports whether a result can tune a node. The retention of ids belongs to a table, and
// so is the same for all results.
func isTunable(n *plan.Node) bool {
	if n.Top != nil && n.Top.OfIDs {
		return false
	}
	return n.KeysReturn || n.Time != nil
}

// findHeirs returns the heirs of the tunable stored nodes. The digesters must ignore tuning.
func findHeirs(stored, next *digester) map[*plan.Node]*plan.Node {
	heirs := map[*plan.Node]*plan.Node{}
	if !slices.ContainsFunc(stored.Nodes, isTunable) {
		return heirs
	}
	// pair gives each node that has no heir the first free candidate with the same rows.
	pair := func(nodes, candidates []*plan.Node, fits func(n, s *plan.Node) bool) {
		isTaken := map[*plan.Node]bool{}
		for _, s := range nodes {
			isTaken[heirs[s]] = true
		}
		for _, s := range nodes {
			for _, n := range candidates {
				if heirs[s] == nil && !isTaken[n] && fits(n, s) && next.rows(n) == stored.rows(s) {
					heirs[s], isTaken[n] = n, true
				}
			}
		}
	}
	// The name of a node identifies it, unless an edit has shifted a generated number.
	ofStored, ofNext := stored.matching(isTunable), next.matching(isTunable)
	pair(ofStored, ofNext, func(n, s *plan.Node) bool { return n.Name == writtenName(s) && !n.HasGeneratedName() })

	// A changed statement has new names, but still belongs to the same view or sink.
	results := viewsByName(next.graph)
	for _, was := range stored.matching((*plan.Node).IsResult) {
		now := next.named[was.Name]
		if was.View != nil {
			now = results[was.View.Name]
		}
		if now != nil {
			own, candidates := stored.upstream(was, isTunable), next.upstream(now, isTunable)
			pair(own, candidates, sameTuning)
			pair(own, candidates, func(_, _ *plan.Node) bool { return true })
		}
	}

	// The result of any other node has been renamed or removed.
	pair(ofStored, ofNext, sameTuning)
	return heirs
}

func sameTuning(n, s *plan.Node) bool { return n.TTL == s.TTL && sameJSON(n.Time, s.Time) }

// tuningNames returns digester.tunedAs for the nodes of both plans.
func tuningNames(stored, next *graph, heirs map[*plan.Node]*plan.Node) map[*plan.Node]string {
	names := map[*plan.Node]string{}
	for _, n := range next.matching(isTunable) {
		names[n] = n.Name
	}
	for _, s := range stored.matching(isTunable) {
		names[s] = names[heirs[s]] // without an heir, it equals no node of the next plan
	}
	return names
}

// retune gives the verbatim copy of a stored node the TTL or the watermark of the next plan.
func (c *comparison) retune(node, s *plan.Node) {
	n := cmp.Or(c.heirs[s], c.next.named[writtenName(s)])
	switch {
	case n == nil:
	case n.KeysReturn && s.KeysReturn:
		node.TTL = n.TTL
	case n.Time != nil && n == c.heirs[s]:
		tuned := *n.Time
		tuned.TimeCol, tuned.TimeExpr = s.Time.TimeCol, s.Time.TimeExpr
		node.Time = &tuned
	}
}
