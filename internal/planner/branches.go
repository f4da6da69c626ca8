package planner

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators"
)

// Branch is a set of consumers of a source that accept or reject a record together, because they
// lead to the same result. Both sides of a self-join are one branch.
type Branch struct {
	Consumers []*Node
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

// Branches partitions the consumers of a source. It analyzes the whole graph.
func (g *Graph) Branches(source *Node) (branches []*Branch) {
	needs := g.usesOfConsumers(source)
	viewsOf := map[*Node][]*Node{} // by the node whose rows they store
	for _, n := range g.Nodes {
		if n.Spec.View != nil {
			rows := g.Nodes[g.Plan.RowsOfView(n.Spec).ID]
			viewsOf[rows] = append(viewsOf[rows], n)
		}
	}
	for _, consumer := range source.Consumers {
		b := &Branch{Consumers: []*Node{consumer}, Head: consumer, uses: uses{}, viewsOf: viewsOf}
		b.walk(func(n *Node) bool {
			if n.Spec.IsResult() {
				b.Results = append(b.Results, n.Spec.Name)
			}
			if n.Spec.IsResult() || (operators.CanScan(n.Spec) && n.Spec.Delta == nil) {
				b.Holders = append(b.Holders, n.Spec.Name)
			}
			return true
		})
		b.uses.addAll(needs[consumer])
		// The reader of a view such as SELECT * may read the source, but must agree with the view.
		for _, view := range viewsOf[source] {
			for _, result := range b.Results {
				if slices.Contains(g.Plan.ViewsReadBy(result), view.Spec.View.Name) {
					b.uses.addAll(needs[g.Nodes[view.Spec.Inputs[0]]])
				}
			}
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
	return branches
}

// usesOfConsumers returns the columns and fields that each consumer needs from a source.
func (g *Graph) usesOfConsumers(source *Node) map[*Node]uses {
	needs := map[*Node]uses{}
	for _, consumer := range source.Consumers {
		needs[consumer] = uses{}
	}
	liveColumns(g.Nodes, func(*Node) bool { return false }, func(n *Node, input int, needed uses) {
		if n.Spec.Inputs[input] == source.Spec.ID {
			needs[n].addAll(needed)
		}
	})
	return needs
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
	b.uses.addAll(other.uses)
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
