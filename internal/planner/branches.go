package planner

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// The trunk of a source consists of the source and the stateless steps that several results share,
// such as the computation of a table's event time. A lane can pass a row through these steps for
// only some of the results:
//
//	trunk                          branches
//	source ─> project ─> filter ─┬─> project ─> key-by ─> aggregate ─> view
//	                             └─> project ─> sink
//
// It cannot do so after a shuffle. SQL statements therefore share state only if they reject the
// same records; see algebra.Table.RejectsRecords.

// Branch is a set of consumers of a trunk that accept or reject a record together, because they
// lead to the same result. Both sides of a self-join are one branch.
type Branch struct {
	Consumers []*Node
	// Trunk has the source, and the steps through which its rows reach Consumers.
	Trunk []*Node
	// Results names the nodes of the first views and sinks downstream.
	Results []string
	// Holders names Results and the aggregations before them, from which an edit may build other
	// results. Unlike the names of the consumers, each name lasts as long as the node's rows.
	Holders []string
	// Head is a consumer that leads to all of Results, or nil if there is none.
	Head *Node

	uses    uses
	viewsOf map[*Node][]*Node
}

// Branches partitions the consumers of a source's trunk. It analyzes the whole graph.
func (g *Graph) Branches(source *Node) (branches []*Branch) {
	viewsOf := g.viewsByRows()
	trunk := []*Node{source}
	for _, n := range g.Nodes {
		if !slices.ContainsFunc(n.Spec.Inputs, func(id int) bool { return slices.Contains(trunk, g.Nodes[id]) }) {
			continue
		}
		b := newBranch(n, viewsOf)
		if n.isRowWise() && viewsOf[n] == nil && len(b.Results) > 1 {
			trunk = append(trunk, n)
			continue
		}
		var separate []*Branch
		for _, other := range branches {
			if slices.ContainsFunc(other.Results, func(name string) bool { return slices.Contains(b.Results, name) }) {
				b.merge(other)
			} else {
				separate = append(separate, other)
			}
		}
		branches = append(separate, b)
	}
	live := liveColumns(g.Nodes, func(*Node) bool { return false }, nil)
	for _, b := range branches {
		b.trace(trunk, live)
	}
	return branches
}

// ShufflesAtForks returns the shuffles that may be the heads of a source's branches. It is much
// cheaper than Graph.Branches.
func (n *Node) ShufflesAtForks() (shuffles []*Node) {
	seen := map[*Node]bool{}
	for queue := []*Node{n}; len(queue) > 0; queue = queue[1:] {
		for _, c := range queue[0].Consumers {
			if c.Shuffles() && len(queue[0].Consumers) > 1 {
				shuffles = append(shuffles, c)
			} else if c.isRowWise() && !seen[c] {
				queue, seen[c] = append(queue, c), true
			}
		}
	}
	return shuffles
}

// isRowWise reports whether n has no state, and emits the result of each row at once.
func (n *Node) isRowWise() bool {
	switch n.Spec.Kind {
	case plan.KindFilter, plan.KindProject, plan.KindEventTime, plan.KindUnion, plan.KindTrim,
		plan.KindUnnest, plan.KindLookup, plan.KindCall:
		return true
	}
	_, isFilter := n.Spec.Impl.(udf.FilterFunc) // Other Go functions pass no column on.
	return isFilter
}

// viewsByRows returns the views by the node whose rows they store. All other consumers of that node
// count as readers of the view.
func (g *Graph) viewsByRows() map[*Node][]*Node {
	isStatement := map[string]bool{}
	for _, q := range g.Plan.Queries {
		isStatement[q.Name] = true
	}
	views := map[*Node][]*Node{}
	for _, n := range g.Nodes {
		if n.Spec.View == nil {
			continue
		}
		// In a Go program, a view is merely one of the consumers of a stream.
		if rows := g.Nodes[g.Plan.RowsOfView(n.Spec).ID]; isStatement[n.Spec.View.Name] || !rows.isRowWise() {
			views[rows] = append(views[rows], n)
		}
	}
	return views
}

func newBranch(consumer *Node, viewsOf map[*Node][]*Node) *Branch {
	b := &Branch{Consumers: []*Node{consumer}, Head: consumer, viewsOf: viewsOf}
	b.walk(func(n *Node) bool {
		if n.Spec.IsResult() {
			b.Results = append(b.Results, n.Spec.Name)
		}
		if n.Spec.IsResult() || (operators.CanScan(n.Spec) && n.Spec.Delta == nil) {
			b.Holders = append(b.Holders, n.Spec.Name)
		}
		return true
	})
	return b
}

// trace sets Trunk and uses. It repeats the liveness analysis of a trunk as if that had no other
// branch. live is the result of liveColumns.
func (b *Branch) trace(trunk []*Node, live []uses) {
	own := map[int]uses{} // by node
	addInputs := func(n *Node, live uses) {
		for i, id := range n.Spec.Inputs {
			needed := n.needs(i, live)
			needed.addAll(own[id])
			own[id] = needed
		}
	}
	for _, n := range b.Consumers {
		addInputs(n, live[n.Spec.ID])
	}
	for _, n := range slices.Backward(trunk) {
		if needed, ok := own[n.Spec.ID]; ok {
			b.Trunk = append(b.Trunk, n)
			addInputs(n, needed)
		}
	}
	b.uses = own[trunk[0].Spec.ID]
}

// IsCoveredBy reports whether every path from the source to Results has one of the named nodes. If
// these nodes lack a record, so do all of Results.
func (b *Branch) IsCoveredBy(holders []string) bool {
	isCovered := len(b.Results) > 0
	b.walk(func(n *Node) bool {
		if slices.Contains(holders, n.Spec.Name) {
			return false
		}
		isCovered = isCovered && !n.Spec.IsResult()
		return true
	})
	return isCovered
}

// walk visits the nodes from Consumers to the first results, but does not pass one for which visit
// returns false. It omits the readers of a view, or a join of two views would tie the rows of each
// view to the columns of the other.
func (b *Branch) walk(visit func(*Node) bool) {
	seen := map[*Node]bool{}
	for queue := slices.Clone(b.Consumers); len(queue) > 0; queue = queue[1:] {
		switch x := queue[0]; {
		case seen[x] || !visit(x) || x.Spec.IsResult():
		case b.viewsOf[x] != nil:
			queue = append(queue, b.viewsOf[x]...)
		default:
			queue = append(queue, x.Consumers...)
		}
		seen[queue[0]] = true
	}
}

func (b *Branch) merge(other *Branch) {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(b.Results, other.Results))))
	if len(all) == len(other.Results) && other.Head != nil {
		b.Head = other.Head
	} else if len(all) > len(b.Results) {
		b.Head = nil
	}
	b.Results = all
	b.Holders = slices.Compact(slices.Sorted(slices.Values(slices.Concat(b.Holders, other.Holders))))
	b.Consumers = append(b.Consumers, other.Consumers...)
}

// ColumnsFor returns the columns and fields of a source that some of its branches need, including
// those of the event time. There are none if the branches only count rows.
func (n *Node) ColumnsFor(branches ...*Branch) *arrow.Schema {
	all := uses{}
	all.addInput(n, 0, nil)
	for _, b := range branches {
		all.addAll(b.uses)
	}
	return arrow.NewSchema(all.prune(n.Out.Columns), nil)
}
