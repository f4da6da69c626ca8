package edit

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// graph is a bound plan with indexes. The stored plan, the next plan and the merged plan each have one.
type graph struct {
	*plan.Plan
	named     map[string]*plan.Node
	consumers [][]*plan.Node         // by node
	tables    map[string][]*pb.Table // by operator
}

func newGraph(p *plan.Plan, tables []*pb.Table) *graph {
	g := &graph{
		Plan:      p,
		named:     make(map[string]*plan.Node, len(p.Nodes)),
		consumers: make([][]*plan.Node, len(p.Nodes)),
		tables:    map[string][]*pb.Table{},
	}
	for _, n := range p.Nodes {
		g.named[n.Name] = n
		for _, in := range n.Inputs {
			g.consumers[in] = append(g.consumers[in], n)
		}
	}
	for _, t := range tables {
		g.tables[t.Operator] = append(g.tables[t.Operator], t)
	}
	return g
}

func (g *graph) input(n *plan.Node, i int) *plan.Node { return g.Nodes[n.Inputs[i]] }

// table returns a table of a node by its name, or nil.
func (g *graph) table(n *plan.Node, name string) *pb.Table {
	for _, t := range g.tables[n.Name] {
		if t.Name == name {
			return t
		}
	}
	return nil
}

// isStateful reports whether a node has state from which it computes rows. The table of a sink only
// records the published rows.
func (g *graph) isStateful(n *plan.Node) bool { return n.Sink == nil && len(g.tables[n.Name]) > 0 }

// isStep reports whether a node has one input, and neither state nor a position.
func (g *graph) isStep(n *plan.Node) bool {
	return len(n.Inputs) == 1 && n.Kind != plan.KindBackfill && !g.isStateful(n)
}

// yieldsOnlyLateRows reports whether no node reads the results of a window.
func (g *graph) yieldsOnlyLateRows(n *plan.Node) bool {
	for _, consumer := range g.consumers[n.ID] {
		if consumer.Kind != plan.KindLateRows {
			return false
		}
	}
	return true
}

// skipSteps returns the nearest node, starting at n, that is not a step. It returns nil for nil.
func (g *graph) skipSteps(n *plan.Node) *plan.Node {
	for n != nil && g.isStep(n) {
		n = g.input(n, 0)
	}
	return n
}

// matching returns the nodes that match, in the order of the plan.
func (g *graph) matching(matches func(*plan.Node) bool) (found []*plan.Node) {
	for _, n := range g.Nodes {
		if matches(n) {
			found = append(found, n)
		}
	}
	return found
}

// upstream returns the matching nodes among n and the nodes upstream. The nearest come first.
func (g *graph) upstream(n *plan.Node, matches func(*plan.Node) bool) (found []*plan.Node) {
	g.WalkUpstream(n, func(x *plan.Node) bool {
		if matches(x) {
			found = append(found, x)
		}
		return true
	})
	return found
}

// mainInputs is like upstream, but omits the tables that rows only look up, and ends at the nodes that
// match.
func (g *graph) mainInputs(n *plan.Node, matches func(*plan.Node) bool) (found []*plan.Node) {
	seen := map[int]bool{}
	for queue := []*plan.Node{n}; len(queue) > 0; queue = queue[1:] {
		if matches(queue[0]) {
			found = append(found, queue[0])
			continue
		}
		for _, in := range queue[0].WatermarkInputs() {
			if !seen[in] {
				seen[in] = true
				queue = append(queue, g.Nodes[in])
			}
		}
	}
	return found
}

// tablesOf returns the names of the tables from which the rows of a node stem. It omits constants, and the tables that
// rows only look up.
func (g *graph) tablesOf(n *plan.Node) map[string]bool {
	tables := map[string]bool{}
	for _, source := range g.mainInputs(n, isSource) {
		if !source.Source.Constant {
			tables[source.TableName()] = true
		}
	}
	return tables
}

// nodeSet is a set of the nodes of one graph.
type nodeSet []bool

func (s nodeSet) has(n *plan.Node) bool { return s[n.ID] }

// downstreamOf returns the nodes that match, and all nodes that read these.
func (g *graph) downstreamOf(matches func(*plan.Node) bool) nodeSet {
	set := make(nodeSet, len(g.Nodes))
	for id, n := range g.Nodes {
		set[id] = matches(n)
		for _, in := range n.Inputs {
			set[id] = set[id] || set[in]
		}
	}
	return set
}

// upstreamOf returns the nodes that match, and all nodes that these read.
func (g *graph) upstreamOf(matches func(*plan.Node) bool) nodeSet {
	set := make(nodeSet, len(g.Nodes))
	for id, n := range slices.Backward(g.Nodes) {
		set[id] = set[id] || matches(n)
		for _, in := range n.Inputs {
			set[in] = set[in] || set[id]
		}
	}
	return set
}

// key returns the columns by which the rows of a node are partitioned.
func (g *graph) key(n *plan.Node) []string {
	for n.Kind != plan.KindKeyBy && len(n.Inputs) > 0 {
		n = g.input(n, 0)
	}
	return n.Key
}

// writtenName returns the name that a node has in the program.
func writtenName(n *plan.Node) string { return cmp.Or(n.Written, n.Name) }

// hasOwnName reports whether the user has named the node itself, and not a statement or an operator of
// which it is a part.
func hasOwnName(n *plan.Node) bool {
	written := plan.Node{Name: writtenName(n), Kind: n.Kind}
	return !written.HasGeneratedName() && (n.Owner == "" || n.Owner == written.Name)
}

func isSource(n *plan.Node) bool { return n.Source != nil }

// capturesTable reports whether n is a source that can provide all current rows of a table.
func capturesTable(n *plan.Node) bool {
	return n.Source != nil && n.Source.Capture != nil && !n.Source.Capture.ChangesOnly && n.Source.History == ""
}

// hasSnapshots reports whether n is a source that can take another snapshot of its table, even if
// its log has expired.
func hasSnapshots(n *plan.Node) bool { return capturesTable(n) && !n.Source.Capture.Events }

// isStream reports whether n is a source whose rows are never retracted.
func isStream(n *plan.Node) bool { return n.Source != nil && !capturesTable(n) && !n.Source.Constant }

// isPlainCopy reports whether n is a captured table whose upserts go straight to sinks.
func isPlainCopy(n *plan.Node) bool {
	return n.Source != nil && n.Source.Capture != nil && !n.Source.Capture.Normalized
}

func columnNames(n *plan.Node) []string {
	names := make([]string, len(n.Columns))
	for i, c := range n.Columns {
		names[i] = c.Name
	}
	return names
}
