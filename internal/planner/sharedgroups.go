package planner

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/groupagg"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
)

// shareGroups decides whether a view with plan.ViewSpec.SharesGroups can do without rows of its
// own, and otherwise clears that option. The stages must be final.
func (g *Graph) shareGroups(n *Node) {
	view := n.Spec.View
	if view == nil || !view.SharesGroups {
		return
	}
	n.Groups = g.groupsOf(n)
	if view.SharesGroups = n.Groups != nil; !view.SharesGroups {
		return
	}
	n.Out.Keeps = n.Out.Keeps[1:] // only its history is left
	effect := "reads its rows from the groups of " + n.Groups.Aggregation.Spec.Label()
	n.Applied = append(n.Applied, AppliedRule{Name: plan.SharedAggregationRule, Effect: effect})
}

// groupsOf returns the aggregation whose groups determine the rows of a view, and have the same
// keys. It returns nil if there is none.
func (g *Graph) groupsOf(view *Node) *operator.SharedGroups {
	names, from := view.In[0].Names(), g.Nodes[view.Spec.Inputs[0]]
	for ; from.Spec.Aggregate == nil; from = g.Nodes[from.Spec.Inputs[0]] {
		selected := from.selectedColumns()
		if selected == nil {
			return nil
		}
		for i, name := range names {
			names[i] = selected[name]
		}
	}
	shared := &operator.SharedGroups{Aggregation: &from.Node}
	for _, name := range names {
		shared.Columns = append(shared.Columns, from.Out.Columns.FieldIndices(name)[0])
	}
	var key []int
	for _, name := range view.In[0].Key {
		key = append(key, shared.Columns[view.In[0].Columns.FieldIndices(name)[0]])
	}
	if !view.In[0].HasUpsertKey(view.In[0].Key) || !groupagg.CanShare(shared, key) {
		return nil
	}
	return shared
}

// selectedColumns maps the output columns of n to its input columns, if n passes all rows on within
// their lane, and only selects and renames columns. Otherwise it returns nil. Even a computed
// column that is dropped later counts, because it could fail for some rows.
func (n *Node) selectedColumns() map[string]string {
	selected := map[string]string{}
	switch n.Spec.Kind {
	case plan.KindProject:
		for _, e := range stateless.ColumnsOfProject(n.Spec, n.In[0]) {
			if e.Op != plan.OpCol {
				return nil
			}
			selected[e.Name] = e.Column
		}
	case plan.KindKeyBy, plan.KindTrim, plan.KindView:
		if n.Shuffles() {
			return nil
		}
		for _, name := range n.Out.Names() {
			selected[name] = name
		}
	default:
		return nil
	}
	for _, f := range n.Out.Columns.Fields() { // a struct may have lost fields
		if in, ok := n.In[0].Columns.FieldsByName(selected[f.Name]); !ok || !arrow.TypeEqual(in[0].Type, f.Type) {
			return nil
		}
	}
	return selected
}

// StateOwner returns the name of the node whose state holds the rows of n.
func (n *Node) StateOwner() string {
	if n.Groups != nil {
		return n.Groups.Aggregation.Spec.Name
	}
	return n.Spec.Name
}

// CountingConsumers returns all nodes downstream of an aggregation if they do nothing with its
// results but count them, because they lead only to views that share its groups. Otherwise it
// returns nil.
func (n *Node) CountingConsumers() []*Node {
	if n.Spec.Aggregate == nil {
		return nil
	}
	// A lane looks for new labels in the enums that reach a view.
	hasEnum := func(f arrow.Field) bool { return types.Contains(f.Type, types.IsEnum) }
	all := slices.Clone(n.Consumers)
	for i := 0; i < len(all); i++ {
		c := all[i]
		if c.selectedColumns() == nil {
			return nil
		}
		if view := c.Spec.View; view != nil {
			if c.Groups == nil || view.History > 0 || slices.ContainsFunc(c.Out.Columns.Fields(), hasEnum) {
				return nil
			}
		}
		all = append(all, c.Consumers...)
	}
	return all
}
