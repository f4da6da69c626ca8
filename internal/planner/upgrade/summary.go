package upgrade

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// subject is a table, view, sink, index or mirror, under the name that its script gives it.
type subject struct{ kind, name string }

// subjectsOf returns the subjects of some plans by the labels of their nodes. It returns nil unless the first plan is
// written entirely in SQL.
func subjectsOf(plans ...*plan.Plan) map[string]subject {
	if !planner.IsSQL(plans[0]) {
		return nil
	}
	subjects := map[string]subject{}
	for _, p := range slices.Backward(plans) {
		relations := map[string]*plan.Relation{} // by node
		for _, r := range p.Relations {
			for _, name := range r.Nodes {
				relations[name] = r
			}
		}
		for _, n := range p.Nodes {
			label, r := cmp.Or(p.Origins[n.Name].Owner, n.Label()), relations[n.Name]
			switch {
			case n.IsMirrorCatalog():
				subjects[label] = subject{"mirror", n.Name}
			case n.Index != nil:
				subjects[label] = subject{"index", n.Index.Name}
			case r != nil && n.Lookup == nil: // a lookup has the label of its statement
				subjects[label] = subject{planner.KindName(r.Kind), cmp.Or(r.Name, plan.WithoutGeneration(label))}
			}
		}
	}
	return subjects
}

// Summary returns the items for display. A job in SQL has one for each table, view, sink, index and mirror, and one for
// each loss or refusal. Any other job has those of ByOperator.
func (d Decision) Summary() []Item {
	items := ByOperator(d.Items)
	if d.subjects == nil {
		return items
	}
	summary := []Item{}
	positions := map[subject]int{} // in summary
	for _, i := range items {
		s, isNamed := d.subjects[i.Operator]
		if isNamed {
			i.Kind, i.Operator = s.kind, s.name
		}
		if i.Reason == stepsChanged {
			i.Reason = "its query has changed"
		}
		at, isKnown := positions[s]
		switch {
		case i.Outcome >= Dropped, s.kind == "mirror" && i.Part != "":
			summary = append(summary, i)
		case !isNamed: // a shared index, a backfill or a copy of a view, which only serves other results
		case isKnown:
			summary[at] = merge(summary[at], i)
		default:
			positions[s] = len(summary)
			summary = append(summary, withoutPart(i))
		}
	}
	// A subject that loses state has no further item that only says that it has changed.
	isLost := map[subject]bool{}
	for _, i := range summary {
		isLost[subject{i.Kind, i.Operator}] = isLost[subject{i.Kind, i.Operator}] || i.Outcome >= Dropped
	}
	summary = slices.DeleteFunc(summary, func(i Item) bool {
		return i.Outcome < Dropped && i.Part == "" && isLost[subject{i.Kind, i.Operator}]
	})
	slices.SortStableFunc(summary, func(a, b Item) int {
		order := []string{"", "table", "mirror", "view", "index", "sink"}
		return cmp.Or(slices.Index(order, a.Kind)-slices.Index(order, b.Kind), strings.Compare(a.Operator, b.Operator))
	})
	return summary
}

// merge combines two items of a subject that loses nothing.
func merge(a, b Item) Item {
	b = withoutPart(b)
	if a.Outcome > b.Outcome {
		a, b = b, a
	}
	switch isTable := a.Kind == "table"; {
	case isTable && b.Outcome == Removed: // one of its sources has served results that are gone
		if a.Outcome == New {
			a.Outcome = Kept
		}
		return a
	case isTable && b.Outcome == New && a.Outcome != New:
		b.Reason = "for the results that are built, " + b.Reason
	case a.Outcome != b.Outcome:
		a.Outcome = Changed
	}
	if a.Reason == "" || b.Reason == "" || a.Reason == b.Reason {
		a.Reason = cmp.Or(a.Reason, b.Reason)
	} else {
		a.Reason += "; " + b.Reason
	}
	return a
}

// withoutPart returns an item about a whole subject, whose reason names the part.
func withoutPart(i Item) Item {
	if i.Part != "" {
		i.Part, i.Reason = "", strings.TrimSuffix(i.Part+": "+i.Reason, ": ")
	}
	return i
}
