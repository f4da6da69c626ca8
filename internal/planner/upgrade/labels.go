package upgrade

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan"
)

const stepsChanged = "its steps have changed"

// upstream returns the labels of the other operators that feed n.
func upstream(p *plan.Plan, n *plan.Node, label func(*plan.Node) string) (labels []string) {
	for _, id := range n.Inputs {
		if in := p.Nodes[id]; label(in) == label(n) {
			labels = append(labels, upstream(p, in, label)...)
		} else {
			labels = append(labels, label(in))
		}
	}
	return labels
}

// labelOf returns the user's name for a node of the new plan or, failing that, of the old one.
func (d *decider) labelOf(node string) string {
	if n := d.now.Plan.Node(node); n != nil {
		return n.Label()
	}
	return checkpoint.LabelOf(d.manifest, node)
}

func (i Item) label() string { return cmp.Or(i.Label, i.Operator) }

// ByOperator merges the items of each operator's steps, for display.
func ByOperator(items []Item) []Item {
	merged, mirrored := []Item{}, byMirror(items)
	items = slices.DeleteFunc(slices.Clone(items), func(i Item) bool { return i.table != nil })
	byLabel := map[string][]Item{}
	for _, i := range items {
		byLabel[i.label()] = append(byLabel[i.label()], i)
	}
	shown := map[Item]bool{}
	for _, i := range items {
		steps := byLabel[i.label()]
		isSummarized := slices.ContainsFunc(steps, func(other Item) bool { return other.summary })
		if i.summary || (isSummarized && i.Outcome >= Dropped) {
			merged = append(merged, Item{Operator: i.label(), Part: i.Part, Outcome: i.Outcome, Reason: i.Reason})
		}
		if isSummarized {
			continue
		}
		mixed := i.Part == "" && slices.ContainsFunc(steps, func(other Item) bool {
			return other.Operator != i.Operator && other.Part == "" && other.Outcome != i.Outcome
		})
		addedOrRemoved := slices.ContainsFunc(steps, func(owner Item) bool {
			isOwner := owner.Operator == i.label() && owner.Part == ""
			return isOwner && (owner.Outcome == New || owner.Outcome == Removed)
		})
		switch step := i.label() != i.Operator; {
		case mixed && i.Outcome == Kept, step && addedOrRemoved && i.Outcome < Dropped:
			continue
		case mixed && step && (i.Outcome == New || i.Outcome == Removed):
			i.Outcome, i.Reason = Changed, stepsChanged
		}
		i.Operator, i.Label = i.label(), ""
		if !shown[i] {
			merged, shown[i] = append(merged, i), true
		}
	}
	return append(merged, mirrored...)
}

// maxTablesNamed is the number of a mirror's tables with the same outcome that get an item each.
const maxTablesNamed = 5

// byMirror returns the items about the tables that change, as parts of their mirrors.
func byMirror(items []Item) (parts []Item) {
	type group struct {
		mirror  string
		outcome Outcome
	}
	counts, shown := map[group]int{}, map[group]bool{}
	items = slices.DeleteFunc(slices.Clone(items), func(i Item) bool { return i.table == nil || i.Outcome == Kept })
	for _, i := range items {
		counts[group{i.table.Name, i.Outcome}]++
	}
	for _, i := range items {
		g, table := group{i.table.Name, i.Outcome}, i.table.Schema+"."+i.table.Table
		part := Item{Operator: g.mirror, Part: "table " + table, Outcome: i.Outcome, Reason: i.Reason}
		if counts[g] > maxTablesNamed {
			if shown[g] {
				continue
			}
			shown[g] = true
			part.Part, part.Reason = fmt.Sprintf("%d tables", counts[g]), "such as "+table+": "+i.Reason
		}
		parts = append(parts, part)
	}
	return parts
}
