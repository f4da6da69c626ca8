package plan

// ResultNames returns the names by which the user knows the views and sinks, by the names of their
// nodes. It omits the tables of mirrors.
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
		case n.View != nil:
			names[n.Name] = n.View.Name
		case inSQL[n.Name] != "":
			names[n.Name] = inSQL[n.Name]
		case n.Sink != nil && !n.IsMirrored():
			names[n.Name] = n.Name
		}
	}
	return names
}
