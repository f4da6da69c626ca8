package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ChargedResults returns the results that share the cost of each node, all by the names of their
// nodes. A view pays for its indexes, but not for the views that it reads.
func (p *Plan) ChargedResults() map[string][]string {
	isRowsOfView := map[*Node]bool{}
	for _, n := range p.Nodes {
		if n.View != nil {
			isRowsOfView[n], isRowsOfView[p.RowsOfView(n)] = true, true
		}
	}
	charged := map[string][]string{}
	for _, n := range p.Nodes {
		result := n
		if n.Index != nil {
			_, result = p.IndexInputs(n)
		}
		if !result.IsResult() || result.IsMirrored() {
			continue
		}
		p.WalkUpstream(n, func(x *Node) bool {
			isOwn := !isRowsOfView[x] || x == n || (n.View != nil && x == p.RowsOfView(n))
			if isOwn {
				charged[x.Name] = append(charged[x.Name], result.Name)
			}
			return isOwn
		})
	}
	return charged
}

// ResultNames returns the names by which the user knows the views and sinks, by the names of their
// nodes. It omits the sinks of mirrors.
func (p *Plan) ResultNames() map[string]string {
	inSQL := map[string]string{} // a node's name cannot have all characters
	for _, r := range p.Relations {
		if r.Kind == SinkRelation && len(r.Nodes) > 0 {
			inSQL[r.Nodes[0]] = r.Name
		}
	}
	names := map[string]string{}
	for _, n := range p.Nodes {
		switch {
		case n.IsMirrorSink():
		case n.View != nil:
			names[n.Name] = n.View.Name
		case inSQL[n.Name] != "":
			names[n.Name] = inSQL[n.Name]
		case n.Sink != nil:
			names[n.Name] = n.Name
		}
	}
	return names
}

// UserNames maps the names and the labels of nodes to the names that messages use.
type UserNames map[string]string

// Of returns the user's name for a node or a label. It returns its argument if the plan has no such node.
func (u UserNames) Of(name string) string { return cmp.Or(u[name], name) }

// UserNames returns the name that messages use for each node. For SQL, that is the name of the node's table, view
// or sink. Node.Label will not do, because it cannot have all characters, and has suffixes that distinguish twins
// and the revisions of a view.
func (p *Plan) UserNames() UserNames {
	tables, results := p.tableNames(), p.ResultNames()
	byLabel := map[string]string{}
	origins := make([]string, len(p.Nodes)) // the table of each node's first input
	for _, n := range p.Nodes {
		origins[n.ID] = tables[n.Name]
		if len(n.Inputs) > 0 {
			origins[n.ID] = origins[n.Inputs[0]]
		}
		// The job shares these among its statements, so their labels name none of them.
		isSharedJoin := len(n.Inputs) > 1 && p.Nodes[n.Inputs[0]].IsShared
		if n.Source != nil || n.Kind == KindBackfill || n.IsShared || isSharedJoin {
			byLabel[p.LabelOf(n)] = origins[n.ID]
		}
	}
	for _, n := range p.Nodes {
		if n.Index != nil {
			byLabel[p.LabelOf(n)] = n.Index.Name
		} else if n.IsResult() {
			byLabel[p.LabelOf(n)] = results[n.Name]
		}
	}
	names := make(UserNames, len(p.Nodes))
	maps.Copy(names, byLabel)
	for _, n := range p.Nodes {
		names[n.Name] = cmp.Or(tables[n.Name], results[n.Name], byLabel[p.LabelOf(n)], p.ownerOf(n), n.TableName())
	}
	return names
}

// LabelOf is like Node.Label, but also works for a stored plan, whose nodes lack their owners.
func (p *Plan) LabelOf(n *Node) string { return cmp.Or(p.ownerOf(n), n.Name) }

func (p *Plan) ownerOf(n *Node) string { return cmp.Or(n.Owner, p.Origins[n.Name].Owner) }

// tableNames returns the names of the tables that SQL reads, by the names of their sources. A mirrored table has
// the name that it has in its database.
func (p *Plan) tableNames() map[string]string {
	isMirror := map[string]bool{}
	for _, n := range p.Nodes {
		if n.Mirror != nil {
			isMirror[n.Mirror.Name] = true
		}
	}
	names := map[string]string{}
	for _, r := range p.Relations {
		if r.Kind != TableRelation {
			continue
		}
		name := r.Name
		if mirror, table, ok := strings.Cut(name, "."); ok && isMirror[mirror] {
			name = table
		}
		name = cmp.Or(name, r.File)
		for _, source := range r.Nodes {
			names[source] = name
		}
	}
	return names
}

// RowsOfView returns the node whose output a view stores. Other results may read that node instead
// of the view.
func (p *Plan) RowsOfView(view *Node) *Node {
	rows := p.Nodes[view.Inputs[0]]
	if rows.Kind == KindKeyBy {
		return p.Nodes[rows.Inputs[0]]
	}
	return rows
}

// Downstream returns n and the nodes that its rows reach, in the order of the plan.
func (p *Plan) Downstream(n *Node) (nodes []*Node) {
	reached := make([]bool, len(p.Nodes))
	for id, x := range p.Nodes {
		reached[id] = x == n || slices.ContainsFunc(x.Inputs, func(in int) bool { return reached[in] })
		if reached[id] {
			nodes = append(nodes, x)
		}
	}
	return nodes
}

// WalkUpstream visits n and the nodes upstream once each. It skips the inputs of a node if visit
// returns false.
func (p *Plan) WalkUpstream(n *Node, visit func(*Node) bool) {
	seen := map[int]bool{}
	for queue := []*Node{n}; len(queue) > 0; queue = queue[1:] {
		if !visit(queue[0]) {
			continue
		}
		for _, in := range queue[0].Inputs {
			if !seen[in] {
				seen[in] = true
				queue = append(queue, p.Nodes[in])
			}
		}
	}
}

// ViewsReadBy returns the materialized views that the SQL of a result reads, including itself. It takes the name of
// the result's node.
func (p *Plan) ViewsReadBy(result string) (views []string) {
	relations := map[string]*Relation{}
	var queue []string
	for _, r := range p.Relations {
		relations[r.ID] = r
		if slices.Contains(r.Nodes, result) {
			queue = append(queue, r.ID)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		r := relations[queue[0]]
		if r == nil {
			continue
		}
		delete(relations, r.ID)
		queue = append(queue, r.Reads...)
		if r.Kind == MaterializedRelation {
			views = append(views, r.Name)
		}
	}
	return views
}
