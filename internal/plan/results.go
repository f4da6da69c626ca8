package plan

import "slices"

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
