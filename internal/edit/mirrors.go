package edit

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// The table of a mirror has no state but its position and its waiting rows. Another copy replaces both, so no
// change of it is ever a loss. Package mirror has decided which tables need one.

// mirror places a node of a mirror and its input, or the source of the clients' requests.
func (m *merger) mirror(n *plan.Node) *placed {
	p := m.newPlaced(n)
	for i := range n.Inputs {
		p.inputs = append(p.inputs, m.mirror(m.next.input(n, i)))
	}
	s := m.stored.named[n.Name]
	isStored := s != nil && s.Kind == n.Kind && hasSameRole(s, n)
	if isStored && (n.Source == nil || s.Source.Identity == n.Source.Identity) {
		p.stored, m.placed[s] = s, p
	}
	p.isWhole = p.stored == nil
	m.standFor(p, n)
	return p
}

func hasSameRole(stored, next *plan.Node) bool {
	if next.TakesRequests() {
		return stored.TakesRequests()
	}
	return stored.Mirror != nil && stored.Mirror.Role == next.Mirror.Role
}

// maxTablesNamed is the number of a mirror's tables with the same outcome that get an item each.
const maxTablesNamed = 5

// mirroredTables decides on the tables of all mirrors. It returns the sinks whose copies start over.
func (r *reporter) mirroredTables() (recopied map[string]bool) {
	recopied = map[string]bool{}
	type group struct {
		mirror  string
		outcome Outcome
	}
	var groups []group
	items := map[group][]Item{}
	note := func(n *plan.Node, o Outcome, reason string) {
		g := group{n.Mirror.Name, o}
		if items[g] == nil {
			groups = append(groups, g)
		}
		items[g] = append(items[g], Item{Part: n.Mirror.Schema + "." + n.Mirror.Table, Reason: reason})
	}
	for _, n := range r.plan.Nodes {
		if n.Source != nil && n.IsMirrored() {
			if o, reason := r.mirroredTable(n, recopied); o != Kept {
				note(n, o, reason)
			}
		}
	}
	for _, s := range r.stored.Nodes {
		if s.Source != nil && s.IsMirrored() && r.plan.named[s.Name] == nil {
			note(s, Removed, "it is no longer mirrored, and its destination keeps its rows")
		}
	}
	for _, g := range groups {
		tables := items[g]
		if len(tables) > maxTablesNamed {
			r.add(subject{"table", g.mirror + ".*"}, "", g.outcome, "%d tables, such as %s: %s", len(tables), tables[0].Part,
				tables[0].Reason)
			continue
		}
		for _, table := range tables {
			r.add(subject{"table", g.mirror + "." + table.Part}, "", g.outcome, "%s", table.Reason)
		}
	}
	return recopied
}

// mirroredTable adds the source of a mirrored table to the change, and its sink to recopied if it begins a copy.
func (r *reporter) mirroredTable(n *plan.Node, recopied map[string]bool) (o Outcome, reason string) {
	source, sink := proto.CloneOf(r.facts.Sources[n.Name]), r.plan.named[plan.MirrorSinkOf(n.Name)]
	s := r.plan.of(n).stored
	if s == nil || r.positions[n.Name] == nil {
		source.Splits[0].Group = checkpoint.FirstGroup(r.manifest)
		r.change.Sources, recopied[sink.Name] = append(r.change.Sources, source), true
		return New, "it is copied to " + sink.Sink.Identity
	}
	kept := proto.CloneOf(r.positions[n.Name])
	kept.Schema = source.Schema
	r.change.Sources = append(r.change.Sources, kept)

	// An output has one schema. Closing this one would publish a part of a copy or of a transaction.
	isPartial := func(o *pb.Output) bool { return o.Sink == sink.Name && !o.Closed && (o.Copying || o.Provisional) }
	isOutdated := func(o *pb.Output) bool { return isPartial(o) && !bytes.Equal(o.Schema, r.schemaOf(sink.Name)) }
	split := kept.Splits[0]
	switch {
	case s.Mirror.Copies != n.Mirror.Copies || slices.ContainsFunc(r.manifest.Outputs, isOutdated):
		takeSnapshot(n, split)
		split.Done = 0
		was := r.plan.of(sink).stored
		if split.Copy != pb.TableCopy_FIRST_COPY || (was != nil && was.Sink.Identity != sink.Sink.Identity) {
			split.Copy = source.Splits[0].Copy
		}
		recopied[sink.Name] = true
		return Changed, "it is copied again"
	case s.Mirror.Definition != n.Mirror.Definition:
		// Rows bring their columns to the destination, but a table may not change for a long time.
		if split.Copy == pb.TableCopy_COPIED && !slices.ContainsFunc(r.manifest.Outputs, isPartial) {
			r.addOutput(sink, emptyOutput)
		}
		return Changed, "its columns have changed"
	}
	return Kept, ""
}

// takeSnapshot positions the split of a captured table at a new snapshot.
func takeSnapshot(n *plan.Node, split *pb.Split) {
	split.Position = string(n.Impl.(connectors.CaptureSource).Resnapshot(connectors.Position(split.Position)))
}

// joinsCopy reports whether a source serves queries of a table whose destination begins a copy. It
// needs a new snapshot then, for the reason given at connectors.MirroredTable.Queried.
func (r *reporter) joinsCopy(n *plan.Node, recopied map[string]bool) bool {
	if n.Mirror == nil {
		return false
	}
	for _, t := range r.plan.MirrorOf(n.Mirror.Name).Tables {
		if n.QueriesTable(n.Mirror.Name, t) {
			return recopied[t.Sink] && !planner.NeedsEveryChange(r.plan.Downstream(n))
		}
	}
	return false
}
