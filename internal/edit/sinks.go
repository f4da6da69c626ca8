package edit

import (
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/plan"
)

// sinks reports the sinks of both plans, adds their outputs to the change, and their result tables to kept.
// It returns Decision.ChangedSinks.
func (r *reporter) sinks(recopied map[string]bool, kept map[string]*pb.Table) (changed map[string]bool) {
	changed = map[string]bool{}
	all := r.waitingOutputs(recopied)
	waiting := map[string][]*pb.Output{}
	for _, o := range all {
		if o.Destination == "" {
			waiting[o.Sink] = append(waiting[o.Sink], o)
		}
	}
	for _, x := range r.plan.results {
		n := r.plan.nodeOf(x.placed)
		if n.Sink == nil || n.IsMirrored() {
			continue
		}
		reported := len(r.items)
		r.resultTable(n, x, kept)
		r.sink(n, x, waiting[n.Name])
		hasMoved := x.was != nil && x.was.Sink.Identity != n.Sink.Identity // a clone does not report that
		changed[n.Name] = hasMoved || slices.ContainsFunc(r.items[reported:], func(i Item) bool { return i.Outcome != Kept })
	}
	for _, s := range r.stored.Nodes {
		if n := r.plan.named[s.Name]; s.Sink != nil && !s.IsMirrored() && (n == nil || n.Sink == nil) {
			r.removedSink(s, waiting[s.Name])
		}
	}
	r.keepOutputs(all)

	destinations := slices.Clone(r.manifest.Destinations)
	for _, n := range slices.Concat(r.stored.Nodes, r.plan.Nodes) {
		if n.Sink != nil && n.Sink.Identity != "" && !n.IsMirrorSink() { // the plan records a mirror's destinations
			destinations = append(destinations, n.Sink.Identity)
		}
	}
	r.change.Destinations = slices.Compact(slices.Sorted(slices.Values(destinations)))
	return changed
}

// resultTable decides on the table in which a sink records its rows. No operator reads it, so dropping it needs
// no permission. A table that lacks rows is not marked complete, which a later restore reports.
func (r *reporter) resultTable(n *plan.Node, x *result, kept map[string]*pb.Table) {
	t := r.plan.table(n, n.Name)
	if t == nil {
		return
	}
	if x.stored == nil {
		t.Complete = x.inputs[0].isWhole
		return
	}
	// Rows that will not be retracted would look like duplicates.
	was := r.stored.table(x.stored, n.Name)
	if was != nil && operators.Incompatibility(was, t) == "" && r.retractsPublished(n, x) {
		kept[t.Name] = was
		t.Complete = was.Complete
		t.Exclusive = was.Exclusive && x.stored.Sink.Identity == n.Sink.Identity
	}
}

// changelogOf returns the changelog whose changes a sink publishes, or nil.
func changelogOf(g *graph, sink *plan.Node) *plan.Node {
	n := g.input(sink, 0)
	for ; !n.Changelog; n = g.input(n, 0) {
		if !g.isStep(n) || n.Kind == plan.KindInserts { // it has published no row that it will retract
			return nil
		}
	}
	return n
}

// retractsPublished reports whether a sink can retract the rows that its stored sink has published.
func (r *reporter) retractsPublished(n *plan.Node, x *result) bool {
	if x.rule == reused {
		return true
	}
	was, now := changelogOf(r.stored.graph, x.was), changelogOf(r.plan.graph, n)
	if was == nil || now == nil {
		return true
	}
	return r.emitted.retracts(now, was) && slices.Equal(upsertKey(r.emitted.merged, n), upsertKey(r.emitted.stored, x.was))
}

// sink reports a sink of the merged plan. The old program must publish its waiting outputs if the new one would
// publish them elsewhere.
func (r *reporter) sink(n *plan.Node, x *result, waiting []*pb.Output) {
	s := r.stored.named[n.Name]
	isNew := s == nil || s.Sink == nil
	hasMoved := !isNew && s.Sink.Identity != n.Sink.Identity && !r.manifest.Cloned
	suspended := r.resume(n.Name, n.Sink.Identity).GetOutputs()
	if x.rule == built && HoldsResult(n) { // the rows that an earlier sink had yet to publish are obsolete
		suspended = nil
	}
	for _, o := range suspended {
		o.Group = checkpoint.FirstGroup(r.manifest)
		r.change.Outputs = append(r.change.Outputs, o)
	}
	canFollow := connectors.OfSink(n.Impl).Relocatable || len(waiting) == 0
	switch {
	case n.IsMirrorSink() && x.rule == built: // The copy supersedes its waiting outputs.
		r.note(n, "", Changed, "its view is copied to %s", n.Sink.Identity)
		r.addOutput(n, foreignReplacement)
	case isNew && len(waiting) > 0:
		r.note(n, "", Drain, "%s for an earlier sink of this name", pending(waiting, ""))
	case hasMoved && n.Publishes() && (!canFollow || checkpoint.Unswept(r.manifest)):
		r.note(n, "", Drain, "%s before it publishes to %s", pending(waiting, s.Sink.Identity), n.Sink.Identity)
	case !r.truncates(r.plan, x) && slices.ContainsFunc(waiting, func(o *pb.Output) bool { return !canPublish(n, o) }):
		r.note(n, "", Drain, "%s with the old columns", pending(waiting, ""))
	case x.rule == built && HoldsResult(n):
		r.builtSink(n, x)
	case x.was == nil:
		r.checkDestination(n, x)
		r.newSink(n)
	case x.rule == built:
		r.checkInput(x.was, x)
		r.note(n, "", Changed, "its rows are computed again")
	case hasMoved:
		r.checkDestination(n, x)
		r.movedSink(n, s)
	default:
		r.continuedSink(n, x)
	}
}

// builtSink reports a sink whose destination must end up with exactly the rows of its query. Its earlier rows
// can no longer be retracted one by one.
func (r *reporter) builtSink(n *plan.Node, x *result) {
	if x.was != nil {
		r.checkInput(x.was, x)
	}
	switch foreign := r.facts.Audits[n.Name]; {
	case !r.replacesRows(x):
		r.note(n, "", New, "it gets all rows of its query; rows that its destination already has stay unless their keys "+
			"come again")
	case !r.truncates(r.plan, x):
		r.note(n, "", Dropped, "it gets all rows again as inserts, and no deletes for the rows that it has published")
	case foreign != nil:
		place := n.Sink.Identity
		if place == "" {
			place = "its destination"
		}
		r.note(n, "", Dropped, "all rows in %s are deleted and written again, but %v", place, foreign)
		r.addOutput(n, foreignReplacement)
	default:
		r.note(n, "", Changed, "all rows in its destination are replaced once the new ones have caught up")
		r.addOutput(n, replacement)
	}
}

func (r *reporter) movedSink(n, s *plan.Node) {
	note := ""
	if t := r.plan.table(n, n.Name); t.GetComplete() {
		r.addOutput(n, republication)
		note = "; all its rows are written again"
	} else if t == nil && changelogOf(r.plan.graph, n) != nil {
		note = "; the log continues there: rename the sink to start it with the current rows"
	}
	r.note(n, "", Changed, "it published to %s and publishes to %s%s", s.Sink.Identity, n.Sink.Identity, note)
}

// continuedSink reports a sink that stays at its position.
func (r *reporter) continuedSink(n *plan.Node, x *result) {
	was, in := r.stored.input(x.was, 0), r.plan.input(n, 0)
	switch {
	case x.rule == continued && r.repeatsRows(n, x.was):
		r.note(n, "", Dropped, "it gets all rows again as inserts, and no deletes for the rows that it has published")
	case x.rule == continued && r.replacesConstant(n, x.was):
		r.note(n, "", Dropped, "it gets all rows of a changed constant, even if it has published them before")
	case x.rule == continued && r.plan.newScans(n) != nil: // it may have read that view before an earlier edit
		r.note(n, "", Dropped, "it gets all rows of %q, even if it has published them before, and no deletes for its "+
			"earlier rows", r.plan.scanned(r.plan.newScans(n)[0]).View.Name)
	case !r.retractsPublished(n, x):
		r.note(n, "", Dropped, "rows that it has published may stay, and deletes may not match them: its query has "+
			"changed, and can no longer retract them")
	case !slices.Equal(was.Columns, in.Columns):
		r.note(n, "", Changed, "its columns were (%s) and are (%s); earlier rows, published or waiting, keep the old columns",
			listColumns(was, columnNames(was)), listColumns(in, columnNames(in)))
	case x.was.Name != n.Name:
		r.note(n, "", Changed, "it continues where %q was", r.ofStored.of(x.was, nil).name)
	case x.rule == reused:
		r.note(n, "", Kept, "%s", progressOf(r.manifest, n))
	case !HoldsResult(n):
		r.note(n, "", Changed, "its query has changed, which applies from %s on", r.since())
	}
	if x.rule != continued || !HoldsResult(n) {
		return
	}
	r.note(n, "", Changed, "its destination will not have exactly the rows of the new query, which applies from %s on",
		r.since())
	if foreign := r.facts.Audits[n.Name]; foreign != nil {
		outcome := Changed
		if !r.retractsPublished(n, x) { // a refusal lists only losses
			outcome = Dropped
		}
		r.note(n, "", outcome, "it is not built again, because %v. To delete all rows there and build it, pass "+
			"--allow-state-loss --existing-output=replace", foreign)
	}
}

// repeatsRows reports whether a sink reads input from its beginning that its stored sink has read before.
func (r *reporter) repeatsRows(n, s *plan.Node) bool {
	wasRead := map[digest]bool{}
	for _, source := range r.stored.mainInputs(s, isSource) {
		wasRead[sourceDigest(source)] = wasRead[sourceDigest(source)] || hasRows(r.positions[source.Name])
	}
	for _, source := range r.plan.mainInputs(n, isSource) {
		if r.plan.of(source).isWhole && wasRead[sourceDigest(source)] {
			return true
		}
	}
	return false
}

// replacesConstant reports whether a sink loses one constant, such as a VALUES list, and gains another.
func (r *reporter) replacesConstant(n, s *plan.Node) bool {
	isConstant := func(x *plan.Node) bool { return x.Source != nil && x.Source.Constant }
	isLost := func(x *plan.Node) bool { return r.plan.placedAs[x] == nil }
	isNew := func(x *plan.Node) bool { return r.plan.of(x).stored == nil }
	return slices.ContainsFunc(r.stored.mainInputs(s, isConstant), isLost) &&
		slices.ContainsFunc(r.plan.mainInputs(n, isConstant), isNew)
}

// checkDestination reports a new or moved sink whose destination has rows of an earlier sink. A sink of a changelog
// would never retract these rows, and a sink that reads its input from the beginning would append them again.
func (r *reporter) checkDestination(n *plan.Node, x *result) {
	isAbandoned := r.stored.SharesDestination(n) == nil && slices.Contains(r.manifest.Destinations, n.Sink.Identity)
	if !isAbandoned && r.predecessor(n) == nil {
		return
	}
	switch {
	case changelogOf(r.plan.graph, n) != nil || isPlainCopy(r.plan.skipSteps(n)):
		r.note(n, "", Dropped, "%s has rows from an earlier version of the job, and has missed the changes since: give "+
			"the sink another destination, or empty this one before you allow the loss", n.Sink.Identity)
	case x.rule == built && n.Sink.GetsEarlierRows:
		r.note(n, "", Dropped, "%s has rows from an earlier version of the job, and may get them a second time: give "+
			"the sink another destination, or add begin = 'now' to its table", n.Sink.Identity)
	}
}

// newSink reports which rows a new sink gets.
func (r *reporter) newSink(n *plan.Node) {
	whole, continuing := r.inputsOf(n)
	switch changelog := changelogOf(r.plan.graph, n); {
	case n.Sink.BeginsNow && whole != "":
		r.note(n, "", Refused, "it begins now, but the job has yet to read the earlier rows of %s: first run the job "+
			"without this INSERT, until it has built a view over them; or remove begin = 'now', which sends them too", whole)
	case whole != "" && continuing != "":
		r.note(n, "", New, "it gets all rows of %s, including the old ones, and those of %s from %s on", whole, continuing,
			r.since())
	case whole != "" && changelog != nil && !n.Sink.GetsEarlierRows:
		r.note(n, "", New, "it gets the current rows of %s, and then their changes", whole)
	case whole != "" && n.Sink.GetsEarlierRows:
		r.note(n, "", New, "it gets all rows of %s, including the old ones; to skip those that the job has read, add "+
			"begin = 'now' to its table", whole)
	case whole != "":
		r.note(n, "", New, "it gets all rows of %s, including the old ones", whole)
	case changelog != nil && !n.Sink.BeginsNow && r.plan.of(r.plan.skipSteps(changelog)).stored != nil:
		r.note(n, "", New, "it gets only the rows that change from %s on, because %q does not store its result", r.since(),
			r.plan.skipSteps(changelog).Label())
	default:
		r.note(n, "", New, "it gets the rows from %s on", r.since())
	}
}

// inputsOf lists the inputs whose old rows will still reach a sink, and the others. It omits the tables that rows
// only look up.
func (r *reporter) inputsOf(sink *plan.Node) (whole, continuing string) {
	isScanning := func(n *plan.Node) bool {
		return n.Kind == plan.KindBackfill && (r.plan.of(n).stored == nil || checkpoint.BackfillOf(r.manifest, n.Name) != nil)
	}
	var old, current []string
	for _, n := range r.plan.mainInputs(sink, func(n *plan.Node) bool { return n.Source != nil || isScanning(n) }) {
		switch {
		case n.Source == nil:
			old = append(old, strconv.Quote(withoutNumber(r.plan.scanned(n).Label())))
		case r.readsOldRows(n):
			old = append(old, strconv.Quote(n.QualifiedName()))
		default:
			current = append(current, strconv.Quote(n.QualifiedName()))
		}
	}
	list := func(names []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	}
	return list(old), list(current)
}

// readsOldRows reports whether a source has yet to read the rows that its input had when it was added.
func (r *reporter) readsOldRows(source *plan.Node) bool {
	c := connectors.OfSource(source.Impl)
	if c.StartsAtEnd || c.Transient || (c.Capture != nil && c.Capture.ChangesOnly) {
		return false
	}
	isUnfinished := slices.Contains(r.manifest.GetBuild().GetSources(), source.Name) ||
		slices.Contains(r.manifest.Copying, source.Name)
	return r.plan.of(source).isWhole || isUnfinished
}

func (r *reporter) removedSink(s *plan.Node, waiting []*pb.Output) {
	successor, isGivenUp := r.isGivenUp(r.plan, s)
	isRenamed := slices.ContainsFunc(r.plan.Nodes, func(n *plan.Node) bool {
		return n.Sink != nil && n.Sink.Identity == s.Sink.Identity && r.stored.named[n.Name] == nil
	})
	if isGivenUp && successor == nil && !isRenamed {
		r.checkInput(s, nil)
	}
	reopens := r.reopens(s.Sink.Identity)
	mustDrain := checkpoint.Unswept(r.manifest) || slices.ContainsFunc(waiting, checkpoint.Reconciles) ||
		(len(waiting) > 0 && !reopens && isRenamed)
	switch {
	case mustDrain && s.Publishes():
		r.noteStored(s, "", Drain, "it was removed, but %s", pending(waiting, ""))
	case len(waiting) == 0:
		r.noteStored(s, "", Removed, "")
	case reopens:
		r.noteStored(s, "", Removed, "its waiting rows are still published to %s", s.Sink.Identity)
	default:
		r.noteStored(s, "", Removed, "its waiting rows stay in the bucket until the job has this sink again")
	}
}

// ChangedColumns returns the columns that a sink did not have in the stored plan, or had with another type.
// It returns nil for a new sink, and if stored is nil.
func ChangedColumns(stored *plan.Plan, sink string, columns *arrow.Schema) (changed []string) {
	if stored == nil {
		return nil
	}
	s := stored.Node(sink)
	if s == nil || s.Sink == nil {
		return nil
	}
	before := stored.Nodes[s.Inputs[0]].Columns
	for _, f := range columns.Fields() {
		if !slices.Contains(before, plan.Column{Name: f.Name, Type: types.ArrowName(f.Type)}) {
			changed = append(changed, f.Name)
		}
	}
	return changed
}
