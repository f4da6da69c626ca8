package edit

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Rule 3: a result that is built stays hidden until it has caught up, and then replaces its earlier rows;
// see pb.Build. That loses nothing as long as the input of these rows still exists.

// isGivenUp reports whether the rows of a stored result are deleted, and so must be computable
// again. A sink that appends keeps its published rows.
func (m *merger) isGivenUp(p *merged, s *plan.Node) (successor *result, isGivenUp bool) {
	if (s.View != nil && m.successor[s] != nil) || slices.Contains(m.facts.SetAside, s.Name) {
		return nil, false
	}
	for _, r := range p.results {
		switch {
		case s.View != nil && r.node.View != nil && r.node.View.Name == s.View.Name:
			// If a finished view takes the name, the user has built the replacement before.
			return r, r.rule == built || checkpoint.Building(m.manifest, r.was.Name)
		case r.was == s:
			return r, r.rule == built
		}
	}
	return nil, s.View != nil || (s.Sink != nil && !s.Sink.GetsEarlierRows && len(m.stored.tables[s.Name]) > 0)
}

// neededInput returns the stored sources whose input must still exist if a stored result is to be computed
// again. successor may be nil.
func (m *merger) neededInput(p *merged, s *plan.Node, successor *result) (sources []*plan.Node) {
	rereads := map[digest]bool{}
	if successor != nil {
		for _, n := range p.mainInputs(p.nodeOf(successor.placed), beginsBuild(p)) {
			if n.Source != nil {
				rereads[sourceDigest(n)] = true
			}
		}
	}
	// If a node stays and can scan its rows, its input is not needed, unless the successor reads
	// that input again.
	scanners := map[digest][]*plan.Node{}
	for x := range p.placedAs {
		hasRows := x.IsShared || (operators.CanScan(x) && x.Delta == nil)
		if hasRows && !m.redefined[x] && !m.inexact.has(x) {
			scanners[m.stored.rows(x)] = append(scanners[m.stored.rows(x)], x)
		}
	}
	// The rows of a view that the user has replaced with a finished view count as available, too.
	for _, x := range m.stored.Nodes {
		if x.View == nil || x == s || successor == nil {
			continue
		}
		if replacement, isGivenUp := m.isGivenUp(p, x); replacement != nil && !isGivenUp {
			scanners[m.stored.rows(x)] = append(scanners[m.stored.rows(x)], x)
		}
	}
	isExposed := map[*plan.Node]bool{}
	m.stored.WalkUpstream(s, func(x *plan.Node) bool {
		hasColumns := func(scanner *plan.Node) bool { return m.hasStoredColumns(scanner, x) }
		stays := slices.ContainsFunc(scanners[m.stored.rows(x)], hasColumns)
		isExposed[x] = !stays
		return !stays
	})
	for _, source := range m.stored.upstream(s, isSource) {
		if isExposed[source] || rereads[sourceDigest(source)] {
			sources = append(sources, source)
		}
	}
	return sources
}

// hasStoredColumns reports whether a stored node has all columns of another, under any names.
func (m *merger) hasStoredColumns(s, other *plan.Node) bool {
	has := map[digest]bool{}
	for _, c := range s.Columns {
		has[m.stored.column(s, c.Name)] = !isPartial(s, c.Name)
	}
	for _, c := range other.Columns {
		if !has[m.stored.column(other, c.Name)] {
			return false
		}
	}
	return true
}

// beginsBuild selects the nodes of the merged plan at which the rows of a built result begin.
func beginsBuild(p *merged) func(*plan.Node) bool {
	return func(n *plan.Node) bool {
		switch n.Kind {
		case plan.KindBackfill:
			return p.of(p.scanned(n)).stored != nil
		case plan.KindImport:
			return p.of(p.Imported(n)).stored != nil
		}
		return n.Source != nil
	}
}

// lostInput describes the input of a stored result that may be gone, or returns "".
func (m *merger) lostInput(p *merged, s *plan.Node, successor *result) string {
	for _, source := range m.neededInput(p, s, successor) {
		if why := m.facts.Expired[source.Name]; why != "" {
			return fmt.Sprintf("the rows that it has read from source %q: %s", source.QualifiedName(), why)
		}
	}
	return ""
}

// missingFacts returns the sources and sinks that the caller must check before the decision is
// complete.
func (m *merger) missingFacts(p *merged) (needs Needs) {
	askExpired := func(source *plan.Node) {
		if _, isKnown := m.facts.Expired[source.Name]; !isKnown && !slices.Contains(needs.Expired, source) {
			needs.Expired = append(needs.Expired, source)
		}
	}
	for _, s := range m.stored.Nodes {
		if !s.IsResult() || s.IsMirrored() || p.placedAs[s] != nil {
			continue
		}
		if successor, isGivenUp := m.isGivenUp(p, s); isGivenUp {
			for _, source := range m.neededInput(p, s, successor) {
				askExpired(source)
			}
		}
	}
	for _, n := range p.Nodes {
		if n.Source != nil && !n.IsMirrored() && p.of(n).isWhole {
			for _, twin := range m.storedSources[sourceDigest(n)] {
				askExpired(twin)
			}
		}
	}
	for _, r := range p.results {
		if _, isAudited := m.facts.Audits[r.node.Name]; !isAudited && m.truncates(p, r) && !r.node.IsMirrorSink() {
			needs.Audits = append(needs.Audits, p.nodeOf(r.placed))
		}
	}
	return needs
}

// hasPublished reports whether the destination of a sink has rows of this job.
func (m *merger) hasPublished(sink *plan.Node) bool {
	s := m.stored.named[sink.Name]
	stays := s != nil && s.Sink != nil && s.Sink.Identity == sink.Sink.Identity
	return stays || m.predecessor(sink) != nil || slices.Contains(m.manifest.Destinations, sink.Sink.Identity)
}

// replacesRows reports whether a sink is built again, although its destination has its earlier rows.
// A mirror has claimed its destinations, so it replaces whatever they have.
func (m *merger) replacesRows(r *result) bool {
	if r.rule != built || r.node.Sink == nil || !HoldsResult(r.node) {
		return false
	}
	return r.node.IsMirrorSink() || m.hasPublished(r.node)
}

// truncates reports whether the destination of a sink is emptied when its build ends. Deleting only the
// job's own keys is not possible, because append-only streams, plain copies and removed sinks keep no keys.
func (m *merger) truncates(p *merged, r *result) bool {
	return m.replacesRows(r) && connectors.OfSink(r.node.Impl).Truncates && p.SharesDestination(r.node) == nil
}

// preferContinuing adds a constraint for each sink that may continue, and whose build would lose something.
func (m *merger) preferContinuing(p *merged) {
	for _, r := range p.results {
		if r.rule == built && r.node.Sink != nil && m.mayContinue(p, r) && m.buildLoses(p, r) {
			m.continuing[r.next] = true
		}
	}
}

// mayContinue reports whether a sink may differ from its query. The results of a table with snapshots must
// not, because they would keep rows that the table has lost.
func (m *merger) mayContinue(p *merged, r *result) bool {
	mustBeBuilt := r.node.Sink.EqualsQuery || (r.node.Sink.GetsEarlierRows && r.was == nil)
	if mustBeBuilt || (r.was != nil && m.stale.has(r.was)) {
		return false
	}
	return p.upstream(p.nodeOf(r.placed), hasSnapshots) == nil
}

// buildLoses reports whether building a sink would lose rows, or repeat effects.
func (m *merger) buildLoses(p *merged, r *result) bool {
	if m.replacesRows(r) {
		hasForeignRows := m.facts.Audits[r.node.Name] != nil && !m.facts.ReplacesOutput
		if !m.truncates(p, r) || hasForeignRows {
			return true
		}
	}
	if r.was != nil && m.lostInput(p, r.was, r) != "" {
		return true
	}
	sink, rereads := p.nodeOf(r.placed), false
	for _, n := range p.mainInputs(sink, beginsBuild(p)) {
		if n.Source == nil {
			continue
		}
		if !p.of(n).isWhole || m.expiredOfTwins(n) != "" {
			return true
		}
		rereads = rereads || (isStream(n) && m.storedSources[sourceDigest(n)] != nil)
	}
	// The output of these nodes depends on the time at which they process a row.
	dependsOnTime := func(n *plan.Node) bool {
		isVolatile := n.Call != nil && !n.Call.Immutable
		return p.of(n).stored == nil && (n.Process != nil || n.Lookup != nil || n.Kind == plan.KindClock || isVolatile)
	}
	return rereads && r.was != nil && p.upstream(sink, dependsOnTime) != nil
}

// expiredOfTwins explains why a new source may lack rows that its stored twins have read, or returns "".
func (m *merger) expiredOfTwins(n *plan.Node) string {
	for _, twin := range m.storedSources[sourceDigest(n)] {
		if why := m.facts.Expired[twin.Name]; why != "" {
			return why
		}
	}
	return ""
}

// scanned returns the node whose stored rows a backfill scans. A delta join has no state: its backfill scans the
// facts, and joins them with the current rows of the dimensions. If the facts start empty, all rows of the join
// stem from their changes.
func (p *merged) scanned(backfill *plan.Node) *plan.Node {
	n := p.input(backfill, 0)
	return cmp.Or(p.Imported(n), n)
}

// planBuild returns the build of the next manifest, or nil. sinks has the sinks whose outputs must stay open.
func (m *merger) planBuild(p *merged) *pb.Build {
	earlier := m.manifest.GetBuild()
	build := &pb.Build{}
	readsOn := func(source string) bool {
		return p.extended[source] != nil || (slices.Contains(earlier.GetSources(), source) && p.of(p.named[source]).stored != nil)
	}
	for _, n := range p.Nodes {
		if n.Source != nil && readsOn(n.Name) {
			build.Sources = append(build.Sources, n.Name)
		}
		if n.Kind != plan.KindBackfill {
			continue
		}
		table := p.scanned(n)
		if p.of(n).stored == nil && (m.hasRowsToScan(p, n) || p.awaitsIndexes(n, build)) {
			progress := checkpoint.NewBackfill(n.Name)
			progress.Waits = table.Normalize != nil && readsOn(table.Normalize.Source)
			build.Backfills = append(build.Backfills, progress)
		} else if progress := checkpoint.BackfillOf(m.manifest, n.Name); progress != nil && p.of(n).stored != nil {
			build.Backfills = append(build.Backfills, progress)
		}
	}
	for _, r := range p.results {
		n := p.nodeOf(r.placed)
		isUnfinished := r.stored != nil && checkpoint.Building(m.manifest, n.Name)
		if !isUnfinished && !m.startsHidden(p, r, build) {
			continue
		}
		build.Results = append(build.Results, n.Name)
		replaces := (n.View != nil && r.was != nil && r.rule == built) || m.truncates(p, r)
		for _, source := range p.upstream(n, isSource) {
			isNew := p.of(source).isWhole
			if isNew && !slices.Contains(build.Sources, source.Name) {
				build.Sources = append(build.Sources, source.Name)
			}
			mustBeWhole := (isNew && isStream(source) && replaces) || (!isNew && slices.Contains(earlier.GetWhole(), source.Name))
			if mustBeWhole && !slices.Contains(build.Whole, source.Name) {
				build.Whole = append(build.Whole, source.Name)
			}
		}
	}
	if len(build.Results) == 0 && len(build.Backfills) == 0 {
		return nil
	}
	return build
}

// awaitsIndexes reports whether a backfill belongs to a delta join, some of whose indexes are still being filled.
// It must hold all rows back until they are complete, because the join could not find the rows to revise.
func (p *merged) awaitsIndexes(backfill *plan.Node, build *pb.Build) bool {
	facts := p.input(backfill, 0)
	isUnfinished := func(n *plan.Node) bool {
		return slices.ContainsFunc(build.Backfills, func(b *pb.Backfill) bool { return b.Operator == n.Name })
	}
	return facts.Kind == plan.KindFacts && p.upstream(facts, isUnfinished) != nil
}

// hasRowsToScan reports whether the table of a new backfill has stored rows.
func (m *merger) hasRowsToScan(p *merged, backfill *plan.Node) bool {
	table := p.scanned(backfill)
	if p.of(table).stored == nil {
		return false
	}
	if table.Aggregate != nil && table.Aggregate.Global { // it has a result even without rows
		return true
	}
	return slices.ContainsFunc(p.tables[table.Name], func(t *pb.Table) bool { return m.storedRows[t.Name] > 0 })
}

// startsHidden reports whether a result must not be seen half built. A new copy of a table may grow visibly,
// because holding it back would make its whole snapshot one transaction.
func (m *merger) startsHidden(p *merged, r *result, build *pb.Build) bool {
	switch n := p.nodeOf(r.placed); {
	case r.rule != built:
		return false
	case n.Index != nil: // without a scan, it is as complete as its view
		backfill, _ := p.IndexInputs(n)
		return slices.ContainsFunc(build.Backfills, func(b *pb.Backfill) bool { return b.Operator == backfill.Name })
	case n.Sink != nil:
		return m.truncates(p, r) || (HoldsResult(n) && len(p.tables[n.Name]) > 0)
	}
	return true
}

// replacedRows returns the rows that readers have seen under the names of the views in a build, by
// operator.
func (m *merger) replacedRows(p *merged, build *pb.Build) map[string]*pb.HeldRows {
	rows := map[string]*pb.HeldRows{}
	for _, operator := range build.GetResults() {
		n := p.named[operator]
		if n.View == nil {
			continue
		}
		if s := m.earlierResult(n); s != nil {
			rows[operator] = checkpoint.LastRows(m.manifest, m.stored.Plan, s)
		}
	}
	return rows
}
