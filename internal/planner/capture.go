package planner

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/changecodec"
	"github.com/sabot-stream/sabot/internal/plan"
)

// capturePlanner rewrites a plan for its captured tables. Their sources emit upserts, but operators
// expect retractions, so each source gets one of two plans:
//
//	plain copy:  source -> column selections -> sink with the table's key      no state, no shuffle
//	otherwise:   source -> key-by(table key) -> normalize -> the job's operators
//
// Change events may be redelivered, so a source of change events is never a plain copy. Nor is a
// table whose key must be checked.
type capturePlanner struct {
	plan      *plan.Plan
	nodes     []*plan.Node // copies of the user's nodes, by their original id
	consumers [][]*plan.Node
	after     map[int][]*plan.Node // by node: a chain to insert between it and its consumers
	before    map[int][]*plan.Node // by node: a node to insert on each of its inputs
	removed   map[int]bool
}

// planCaptures returns p with the operators that its captured tables need. It does not modify p.
//
// It also returns the schemas with the columns of package changecodec.
func planCaptures(p *plan.Plan, schemas map[string]*arrow.Schema) (
	*plan.Plan, map[string]*arrow.Schema, error) {
	if !slices.ContainsFunc(p.Nodes, isCaptured) {
		return p, schemas, nil
	}
	c := &capturePlanner{
		plan:      p,
		consumers: make([][]*plan.Node, len(p.Nodes)),
		after:     map[int][]*plan.Node{},
		before:    map[int][]*plan.Node{},
		removed:   map[int]bool{},
	}
	// Index all consumers first, because the plan of a source depends on everything downstream.
	for _, original := range p.Nodes {
		n := *original
		c.nodes = append(c.nodes, &n)
		for _, in := range n.Inputs {
			c.consumers[in] = append(c.consumers[in], &n)
		}
	}
	var bad []error
	schemas = maps.Clone(schemas)
	for _, n := range c.nodes {
		if schema := schemas[n.Name]; isCaptured(n) && schema != nil {
			schema, err := changecodec.AddColumns(schema, connectors.OfSource(n.Impl).Changes)
			if err == nil {
				schemas[n.Name] = schema
			}
			if err == nil && !n.IsMirrored() { // a mirror has made it a plain copy
				err = c.source(n, schema)
			}
			if err != nil {
				bad = append(bad, fmt.Errorf("%s: source %q: %w", n.At, n.Name, err))
			}
		}
	}
	// This needs to know which sources are normalized. It must precede rebuild, because the edits
	// are indexed by the original ids.
	c.adaptConsumers()
	out := *p
	out.Nodes = c.rebuild()
	// State is identified by operator name, so a generated name must not collide with a user's.
	taken := map[string]bool{}
	for _, n := range out.Nodes {
		if taken[n.Name] {
			bad = append(bad, fmt.Errorf("%s: the name %q is reserved for a captured table: choose another", n.At, n.Name))
		}
		taken[n.Name] = true
	}
	return &out, schemas, errors.Join(bad...)
}

func isCaptured(n *plan.Node) bool {
	return n.Source != nil && connectors.OfSource(n.Impl).IsChangelog()
}

// source chooses the plan of one captured table.
func (c *capturePlanner) source(n *plan.Node, schema *arrow.Schema) error {
	key, ok := connectors.ChangeKey(schema)
	if !ok {
		return errors.New("the key of its table is unknown")
	}
	spec := *n.Source
	events := connectors.OfSource(n.Impl).Changes
	capture := connectors.OfSource(n.Impl).Capture
	checksKey := !events && capture.UnenforcedKey && len(key) > 0
	path := copyPath{key: key, changesOnly: !events && capture.ChangesOnly}
	n.Source, spec.Capture = &spec, &plan.CaptureSpec{Key: key, ChangesOnly: path.changesOnly, Events: events}
	columns := map[string]string{}
	for _, f := range schema.Fields()[:schema.NumFields()-1] {
		columns[f.Name] = f.Name
	}
	if !events && !checksKey && c.copies(n, columns, &path) {
		c.passUpserts(n)
		if !path.logs { // a copy has no use for event time, and deletes have none
			spec = plan.SourceSpec{Identity: spec.Identity, SkipLost: spec.SkipLost, Capture: spec.Capture}
		}
		return nil
	}
	if path.changesOnly {
		return errors.New("with changes_only the job never sees the table's existing rows, so it can only select " +
			"columns and write them to a sink with the table's key or with changes = true; to compute a result, " +
			"remove changes_only or add inserts_only = true")
	}
	spec.Capture.Normalized = true
	keyBy := &plan.Node{Name: n.Name + ".key", Owner: n.Label(), Kind: plan.KindKeyBy, Key: key, At: n.At}
	if len(key) == 0 {
		keyBy.Key = []string{connectors.OpColumn} // until keyByWholeRows knows the columns in use
	}
	c.after[n.ID] = []*plan.Node{keyBy, {
		Name:      n.Name + ".rows",
		Owner:     n.Label(),
		Kind:      plan.KindNormalize,
		Normalize: &plan.NormalizeSpec{Source: n.Name, Duplicates: len(key) == 0, Versioned: events, ChecksKey: checksKey},
		At:        n.At,
	}}
	return nil
}

// copyPath is the state of the search for a plain copy.
type copyPath struct {
	key         []string
	changesOnly bool
	logs        bool // the upserts themselves are written as a change log
}

// copies reports whether all consumers of n can work on upserts. Columns maps each output column of n
// to the table column that it holds.
func (c *capturePlanner) copies(n *plan.Node, columns map[string]string, path *copyPath) bool {
	for _, next := range c.consumers[n.ID] {
		ok := false
		switch sink := c.upsertSink(next); {
		case next.Kind == plan.KindProject:
			selected := selectedColumns(next, columns)
			ok = selected != nil && c.copies(next, selected, path)
		case next.Kind == plan.KindChanges:
			ok, path.logs = path.changesOnly && columns[next.Changes.Op] == "", true
		case sink != nil:
			var key []string
			for _, name := range next.Key {
				key = append(key, columns[name])
			}
			slices.Sort(key)
			ok = slices.Equal(key, slices.Sorted(slices.Values(path.key))) && connectors.OfSink(sink.Impl).Truncates &&
				c.plan.SharesDestination(sink) == nil
		}
		if !ok {
			return false
		}
	}
	return true
}

// upsertSink returns the sink if n begins the chain that Stream.Sink builds for a sink with a key.
func (c *capturePlanner) upsertSink(n *plan.Node) *plan.Node {
	if n.Kind != plan.KindKeyBy || len(c.consumers[n.ID]) == 0 {
		return nil
	}
	if next := c.consumers[n.ID][0]; next.Changes != nil && next.Changes.Key != nil {
		return c.consumers[next.ID][0]
	}
	return nil
}

// selectedColumns applies a projection to the mapping of copies. It returns nil if the projection
// computes a value: an expression can fail, and only a retraction would then remove the old row.
func selectedColumns(n *plan.Node, columns map[string]string) map[string]string {
	out := map[string]string{}
	if n.Others != nil {
		out = maps.Clone(columns)
		for _, name := range n.Others.Without {
			if columns[name] == "" {
				return nil
			}
			delete(out, name)
		}
	}
	for _, e := range n.Project {
		if e.Op != plan.OpCol || columns[e.Column] == "" || e.Name == connectors.OpColumn {
			return nil
		}
		out[e.Name] = columns[e.Column]
	}
	return out
}

// passUpserts rewrites the consumers that copies has accepted, so that OpColumn reaches the sinks.
func (c *capturePlanner) passUpserts(n *plan.Node) {
	op := plan.Col(connectors.OpColumn)
	for _, next := range c.consumers[n.ID] {
		switch next.Kind {
		case plan.KindProject:
			next.Project = append(slices.Clip(next.Project), op.As(connectors.OpColumn))
			c.passUpserts(next)
		case plan.KindChanges:
			next.Kind, next.Project, next.Changes = plan.KindProject, []plan.Expr{op.As(next.Changes.Op)}, nil
			next.Others = &plan.OthersSpec{Without: []string{connectors.OpColumn}}
		case plan.KindKeyBy:
			c.removed[next.ID], c.removed[c.consumers[next.ID][0].ID] = true, true
		}
	}
}

// adaptConsumers hides two effects of normalization from the user's operators: a union needs inputs that
// are partitioned alike, and an append-only sink accepts no retractions.
func (c *capturePlanner) adaptConsumers() {
	captured := make([]bool, len(c.nodes)) // by node: it is downstream of a normalized table
	retracts := make([]bool, len(c.nodes)) // it retracts rows only if such a table does
	keyed := make([]bool, len(c.nodes))    // its consumers depend on the key that the user has chosen
	for _, n := range c.nodes {
		id := n.ID
		captured[id], retracts[id] = c.after[id] != nil, c.after[id] != nil
		keyed[id] = n.Kind == plan.KindKeyBy || (n.Kind == plan.KindUnion && keyed[n.Inputs[0]])
		for _, in := range n.Inputs {
			captured[id] = captured[id] || captured[in]
			passesRetractions := !keyed[id] && n.Kind != plan.KindChanges && n.Kind != plan.KindFinal
			retracts[id] = retracts[id] || (retracts[in] && passesRetractions)
		}
		switch {
		case n.Kind == plan.KindUnion && captured[id] && !keyed[id]:
			for i := range n.Inputs { // the binder chooses their key
				c.before[n.ID] = append(c.before[n.ID],
					&plan.Node{Name: fmt.Sprintf("%s.key%d", n.Name, i+1), Owner: n.Label(), Kind: plan.KindKeyBy, At: n.At})
			}
		case n.Sink != nil && retracts[n.ID]:
			c.before[n.ID] = []*plan.Node{{Name: n.Name + ".inserts", Owner: n.Label(), Kind: plan.KindInserts, At: n.At}}
		}
	}
}

// rebuild returns the nodes with all edits applied, in topological order and with new ids.
func (c *capturePlanner) rebuild() (nodes []*plan.Node) {
	add := func(n *plan.Node, inputs ...int) int {
		n.ID, n.Inputs = len(nodes), inputs
		nodes = append(nodes, n)
		return n.ID
	}
	output := make([]int, len(c.nodes)) // by original id: the node that its consumers read now
	for id, n := range c.nodes {
		var inputs []int
		for i, in := range n.Inputs {
			inputs = append(inputs, output[in])
			if c.before[id] != nil {
				inputs[i] = add(c.before[id][i], inputs[i])
			}
		}
		if c.removed[id] {
			output[id] = inputs[0]
			continue
		}
		output[id] = add(n, inputs...)
		for _, next := range c.after[id] {
			output[id] = add(next, output[id])
		}
	}
	return nodes
}

// keyByWholeRows keys each captured table that has no key by the columns that the job reads. If the
// job only counts rows, it adds the table's first column to them.
func keyByWholeRows(p *plan.Plan, all, projected map[string]*arrow.Schema) {
	for _, n := range p.Nodes {
		if n.Normalize == nil || !n.Normalize.Duplicates {
			continue
		}
		source, keyBy := n.Normalize.Source, p.Nodes[n.Inputs[0]]
		fields := projected[source].Fields()
		if len(fields) == 1 {
			fields = []arrow.Field{all[source].Field(0), fields[0]}
			projected[source] = arrow.NewSchema(fields, nil)
		}
		keyBy.Key = nil
		for _, f := range fields[:len(fields)-1] {
			keyBy.Key, keyBy.ExactKey = append(keyBy.Key, f.Name), keyBy.ExactKey || types.HasSpellings(f.Type)
		}
	}
}
