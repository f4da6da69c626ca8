package planner

import (
	"errors"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A plain copy of a captured table needs no state and no shuffle, because its sinks take the upserts of the source:
//
//	source -> column selections -> sink with the table's key
//
// Change events may be redelivered, so a source of change events is never a plain copy. Nor is a table whose key
// must be checked, or a view that a mirror copies: a new snapshot must send it only the rows that differ.

// copyPlanner finds the plain copies in a plan.
type copyPlanner struct {
	plan      *plan.Plan
	consumers [][]*plan.Node      // by node
	bypassed  map[*plan.Node]bool // its consumers read its input instead
}

// planPlainCopies returns the nodes that a plan no longer needs once its plain copies pass upserts. It edits the
// other nodes in place, whose types are then out of date.
func (b *Builder) planPlainCopies(p *plan.Plan) (bypassed map[*plan.Node]bool, err error) {
	c := &copyPlanner{plan: p, consumers: make([][]*plan.Node, len(p.Nodes)), bypassed: map[*plan.Node]bool{}}
	for _, n := range p.Nodes {
		for _, in := range n.Inputs {
			c.consumers[in] = append(c.consumers[in], n)
		}
	}
	var bad []error
	for _, rows := range b.nodes {
		if rows.Spec.Normalize == nil {
			continue
		}
		keyBy := rows.inputs[0]
		source := keyBy.inputs[0].Spec
		capture := source.Source.Capture
		columns := map[string]string{}
		for _, name := range rows.Out.Names() {
			columns[name] = name
		}
		path := copyPath{key: capture.Key, changesOnly: capture.ChangesOnly}
		if !capture.Events && !rows.Spec.Normalize.ChecksKey && c.copies(rows.Spec, columns, &path) {
			c.bypassed[keyBy.Spec], c.bypassed[rows.Spec] = true, true
			c.passUpserts(rows.Spec)
			capture.Normalized = false
			b.schemas[source.Name] = withoutGaps(b.schemas[source.Name])
			if !path.logs { // a copy has no use for event time, and deletes have none
				source.Source = &plan.SourceSpec{Table: source.Source.Table, Identity: source.Source.Identity,
					SkipLost: source.Source.SkipLost, Capture: capture}
			}
		} else if capture.ChangesOnly {
			bad = append(bad, sourceMistake(source, errChangesOnly))
		}
	}
	return c.bypassed, base.WithKind(base.Invalid, errors.Join(bad...))
}

// withoutGaps returns the columns of a source that has become a plain copy.
func withoutGaps(s *arrow.Schema) *arrow.Schema {
	isGaps := func(f arrow.Field) bool { return f.Name == changecodec.GapsColumn }
	return arrow.NewSchema(slices.DeleteFunc(s.Fields(), isGaps), new(s.Metadata()))
}

var errChangesOnly = errors.New("with changes_only the job never sees the table's existing rows, so it can only select " +
	"columns and write them to a sink with the table's key or with changes = true; to compute a result, " +
	"remove changes_only or add inserts_only = true")

// copyPath is the state of the search for a plain copy.
type copyPath struct {
	key         []string
	changesOnly bool
	logs        bool // the upserts themselves are written as a change log
}

// copies reports whether all consumers of n can work on upserts. Columns maps each output column of n
// to the table column that it holds.
func (c *copyPlanner) copies(n *plan.Node, columns map[string]string, path *copyPath) bool {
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
				c.plan.SharesDestination(sink) == nil && !sink.IsMirrorSink()
		}
		if !ok {
			return false
		}
	}
	return true
}

// upsertSink returns the sink if n begins the steps that convertChanges adds for a sink with a key.
func (c *copyPlanner) upsertSink(n *plan.Node) *plan.Node {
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
func (c *copyPlanner) passUpserts(n *plan.Node) {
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
			c.bypassed[next], c.bypassed[c.consumers[next.ID][0]] = true, true
		}
	}
}
