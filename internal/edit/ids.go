package edit

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A table with an id column keeps the first row of each id to arrive. That choice cannot be
// repeated: it depends on the timing of the splits, on the clock by which ids expire, and on rows
// that the input may have lost since. Results agree only if one node makes the choice for all of
// them.

func dropsRepeatedIDs(n *plan.Node) bool { return n.Top != nil && n.Top.OfIDs }

// sourceOfIDs returns the source whose repeated ids a node drops.
func (g *graph) sourceOfIDs(n *plan.Node) *plan.Node { return g.upstream(n, isSource)[0] }

// sharedIDs places n with the stored ids of a source that cannot be read twice, such as a queue. It
// returns nil for any other node, and if there are no such ids.
func (m *merger) sharedIDs(n *plan.Node) *placed {
	if !dropsRepeatedIDs(n) || !connectors.OfSource(m.next.sourceOfIDs(n).Impl).Transient {
		return nil
	}
	for _, s := range m.stored.Nodes {
		if !dropsRepeatedIDs(s) || !m.sameRows(n, s) || !m.canKeep(s) {
			continue
		}
		if p := m.newFollower(s, false).follow(n, s); p != nil {
			return p
		}
		// Another revision of the table has claimed s, which passes on whichever columns are read.
		if p := m.placed[s]; p != nil && !p.isVerbatim {
			return p
		}
	}
	return nil
}

// ids reports each new node that chooses among the rows of an id, although another node does so for
// the same table.
func (r *reporter) ids() {
	choosers := map[digest]int{}
	var added []*plan.Node
	for _, n := range r.plan.Nodes {
		if !dropsRepeatedIDs(n) {
			continue
		}
		choosers[sourceDigest(r.plan.sourceOfIDs(n))]++
		if r.plan.of(n).stored == nil {
			added = append(added, n)
		}
	}
	for _, n := range added {
		switch source := r.plan.sourceOfIDs(n); {
		case choosers[sourceDigest(source)] == 1:
		case r.servesOnlyRetries(n): // any start may retry a failed result, and must not be refused for that
			r.note(source, "", Changed, "its failed results may keep other rows of an id than its other results")
		default:
			r.note(source, "", Dropped, "it has an id_column, and the new results may keep other rows of an id "+
				"than the existing results: select from a materialized view of the table instead, or use "+
				"--allow-state-loss if all rows with one id are equal")
		}
	}
}

// servesOnlyRetries reports whether all results that read the ids of n have failed before.
func (r *reporter) servesOnlyRetries(n *plan.Node) bool {
	hasFailed := map[string]bool{}
	for _, failed := range checkpoint.FailedResults(r.manifest) {
		hasFailed[failed.Name] = true
	}
	names := r.plan.ResultNames()
	for _, x := range r.plan.Nodes {
		if x.IsResult() && !hasFailed[names[x.Name]] && slices.Contains(r.plan.upstream(x, dropsRepeatedIDs), n) {
			return false
		}
	}
	return true
}
