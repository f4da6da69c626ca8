package web

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
)

// lineage divides the nodes of a plan among its tables, views and sinks. It is immutable.
type lineage struct {
	plan      *plan.Plan
	relations []*relation
	// owners has the relations for which each node works, by node ID. An index that several views
	// share has them all.
	owners [][]*relation
	// anchored has the relations by the names of their sources, lookups, views and sinks.
	anchored map[string]*relation
}

// mirrorRelation is the kind of a mirror. It owns the nodes that copy its tables, and the tables
// that queries name read from it.
const mirrorRelation plan.RelationKind = "mirror"

// relation is a plan.Relation, whether SQL has declared it or it is derived from a node.
type relation struct {
	plan.Relation
	schema  string       // the prefix of Name, without the dot; may be empty
	anchors []*plan.Node // those of Nodes that the plan has
	steps   []*plan.Node // all that it owns, in topological order
}

func lineageOf(p *plan.Plan) *lineage {
	l := &lineage{plan: p, owners: make([][]*relation, len(p.Nodes))}
	l.findRelations()
	l.assignOwners()
	l.findSchemas()
	isRead := map[string]bool{}
	for _, r := range l.relations {
		if r.Reads == nil && r.Kind != plan.TableRelation {
			r.Reads = l.inputsOf(r)
		}
		for _, n := range r.anchors {
			if n.Mirror != nil && n.Mirror.Role == plan.MirrorQuery {
				r.Reads = []string{mirrorRelation.ID(n.Mirror.Name)}
			}
		}
		for _, id := range r.Reads {
			isRead[id] = true
		}
	}
	// If the inputs come from the nodes, nothing leads to a plain view.
	l.relations = slices.DeleteFunc(l.relations, func(r *relation) bool { return r.anchors == nil && !isRead[r.ID] })
	return l
}

// find returns the relation with an ID, or nil.
func (l *lineage) find(id string) *relation {
	if i := slices.IndexFunc(l.relations, func(r *relation) bool { return r.ID == id }); i >= 0 {
		return l.relations[i]
	}
	return nil
}

// label returns the name by which the user knows a node.
func (l *lineage) label(n *plan.Node) string {
	if n.IsMirrored() {
		return n.Mirror.Name
	}
	return l.plan.LabelOf(n)
}

// findSchemas sets the schemas of the relations, and names mirrored tables as their database does.
func (l *lineage) findSchemas() {
	ofViews := map[string]string{}
	for _, s := range l.plan.Script {
		if s.IsClientView() && namespace.NameOf(s.Client) != s.Client.View {
			ofViews[s.Client.View] = s.Client.In
		}
	}
	ofTables := map[string]plan.MirrorTable{}
	for _, m := range l.plan.Mirrors {
		for _, t := range m.Tables {
			ofTables[plan.TableRelation.ID(m.Name+"."+t.Schema+"."+t.Table)] = t
		}
	}
	for _, r := range l.relations {
		if t, ok := ofTables[r.ID]; ok {
			r.schema = t.Schema
			r.Name = t.Schema + "." + t.Table
		} else {
			r.schema = ofViews[r.Name]
		}
	}
}

// findRelations fills in l.relations and l.anchored.
func (l *lineage) findRelations() {
	l.anchored = map[string]*relation{}
	for _, declared := range l.plan.Relations {
		r := &relation{Relation: *declared}
		l.relations = append(l.relations, r)
		for _, name := range r.Nodes {
			l.anchored[name] = r
		}
	}
	for _, n := range l.plan.Nodes {
		if l.anchored[n.Name] == nil {
			l.anchored[n.Name] = l.derive(n)
		}
		if r := l.anchored[n.Name]; r != nil {
			r.anchors = append(r.anchors, n)
		}
	}
}

// derive adds the relation for a node that no SQL has described. It returns nil for a mere step.
func (l *lineage) derive(n *plan.Node) *relation {
	r := &relation{}
	switch {
	case n.IsMirrored(): // a step of its mirror
		return nil
	case n.TakesRequests():
		return nil
	case n.IsMirrorCatalog():
		r.Kind, r.Name = mirrorRelation, n.Name
	case n.View != nil:
		r.Kind, r.Name = plan.MaterializedRelation, n.View.Name
		r.SQL = l.plan.Script.QueryOf(r.Name)
	case n.Sink != nil:
		r.Kind, r.Name = plan.SinkRelation, n.Name
	case n.Lookup != nil:
		r.Kind, r.Name, r.Columns = plan.TableRelation, l.label(n), n.Lookup.Columns
	case n.Source != nil && l.label(n) == n.Name: // the source of VALUES is a step of its statement
		r.Kind, r.Name = plan.TableRelation, n.TableName()
	default:
		return nil
	}
	r.ID = r.Kind.ID(r.Name)
	if known := l.find(r.ID); known != nil {
		return known
	}
	l.relations = append(l.relations, r)
	return r
}

// assignOwners fills in l.owners and the steps of the relations.
func (l *lineage) assignOwners() {
	nodes := l.plan.Nodes
	named := map[string]*relation{}     // by the labels of their anchors
	publishers := map[int][]*relation{} // the views whose rows a node emits
	for _, n := range nodes {
		r := l.anchored[n.Name]
		if r == nil || n.Lookup != nil { // a lookup works for its reader, not for its table
			continue
		}
		named[l.label(n)] = r
		if n.View != nil {
			rows := l.plan.RowsOfView(n)
			publishers[rows.ID] = append(publishers[rows.ID], r)
		}
	}
	// A node works for the relation after which it is named, or else for its nearest consumers.
	for _, n := range slices.Backward(nodes) {
		if r := named[l.label(n)]; r != nil {
			l.owners[n.ID] = []*relation{r}
		} else if views := publishers[n.ID]; views != nil {
			l.owners[n.ID] = views
		}
		for _, in := range n.Inputs {
			l.owners[in] = union(l.owners[in], l.owners[n.ID]...)
		}
	}
	for _, n := range nodes {
		if l.owners[n.ID] == nil && len(n.Inputs) > 0 { // the index of a view has no consumer
			l.owners[n.ID] = l.owners[n.Inputs[0]]
		}
		for _, r := range l.owners[n.ID] {
			r.steps = append(r.steps, n)
		}
	}
}

// inputsOf returns the IDs of the relations whose rows reach the steps of r.
func (l *lineage) inputsOf(r *relation) (ids []string) {
	for _, n := range r.steps {
		for _, in := range n.Inputs {
			if slices.Contains(l.owners[in], r) {
				continue
			}
			for _, owner := range l.owners[in] {
				ids = union(ids, owner.ID)
			}
		}
		if n.Lookup != nil {
			ids = union(ids, l.anchored[n.Name].ID)
		}
	}
	return ids
}

// union appends the elements that a list lacks.
func union[T comparable](list []T, more ...T) []T {
	for _, x := range more {
		if !slices.Contains(list, x) {
			list = append(list, x)
		}
	}
	return list
}
