package upgrade

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// planRebuild finds the captured tables whose results must be computed again. A result over a table must
// equal the query over all its rows, so a new or changed operator cannot just apply to future changes.
// Everything downstream of such a table starts empty, which in turn needs all rows of the tables that it
// is combined with.
func (d *decider) planRebuild() {
	d.rebuilt = map[string]bool{}
	// Streams and change events have no snapshot, and can only be read again. A snapshot needs intact state, with
	// which it is compared.
	for _, name := range d.now.Resnapshot {
		n := d.now.Plan.Node(name)
		if n != nil && (isStream(n) || (mirrors(n) && (n.Source.Capture.Events || d.now.Damaged))) {
			d.rebuilt[name] = true
		}
	}
	for before := -1; len(d.rebuilt) > before; {
		before = len(d.rebuilt)
		for _, n := range d.now.Plan.Nodes {
			if !n.IsResult() || n.IsMirrored() || (!d.rebuilds(n) && d.continues(n)) {
				continue
			}
			for _, source := range d.inputsToRebuild(n) {
				if mirrors(source) {
					d.rebuilt[source.Name] = true
				}
			}
		}
	}
	// A fixed input, such as a file that is joined with the tables, can be read again, unless that
	// would repeat its rows in another result.
	var again []string
	for _, source := range d.now.Plan.Nodes {
		if source.Source != nil && source.Source.Capture == nil && connectors.OfSource(source.Impl).Fixed &&
			!slices.ContainsFunc(d.now.Plan.Nodes, func(n *plan.Node) bool {
				return n.IsResult() && !d.rebuilds(n) && slices.Contains(d.now.Plan.SourcesOf(n), source)
			}) {
			again = append(again, source.Name)
		}
	}
	for _, name := range again {
		d.rebuilt[name] = true
	}
}

// continues reports whether a result stays exact without a new snapshot of its captured tables.
func (d *decider) continues(n *plan.Node) bool {
	was := d.was.Node(n.Name)
	if d.starts[n.Name] {
		return false
	}
	// A row that fails must fail in the same way when it is retracted. That is certain only if nothing
	// has changed, because even the use of one more column may meet an invalid value.
	if d.hasFailures(n) && (was == nil || !d.identical(was, n)) {
		return false
	}
	if n.View != nil && d.runsNewCode(n) {
		return false
	}
	return d.intact(was, n) || d.canBackfill(n)
}

// runsNewCode reports whether a Go function between a captured table and n has a new name.
func (d *decider) runsNewCode(n *plan.Node) (found bool) {
	walk(d.now.Plan, n, func(x *plan.Node) bool {
		found = found || (codeName(x) != "" && d.isNew(x) && slices.ContainsFunc(d.now.Plan.SourcesOf(x), mirrors))
		return true
	})
	return found
}

// hasFailures reports whether an operator of the old plan fails on rows from one of n's captured tables.
func (d *decider) hasFailures(n *plan.Node) bool {
	feedsN := func(source *plan.Node) bool {
		return mirrors(source) && slices.Contains(d.now.Plan.SourcesOf(n), d.now.Plan.Node(source.Name))
	}
	return slices.ContainsFunc(d.manifest.Operators, func(o *pb.OperatorCounts) bool {
		if o.Failures == nil {
			return false
		}
		was := d.was.Node(o.Name)
		return was != nil && slices.ContainsFunc(d.was.SourcesOf(was), feedsN)
	})
}

// identical reports whether n and all operators upstream have the names and options that they had.
func (d *decider) identical(was, n *plan.Node) bool {
	seen := map[string]bool{}
	var same func(was, n *plan.Node) bool
	same = func(was, n *plan.Node) bool {
		if was.Name != n.Name || len(was.Inputs) != len(n.Inputs) {
			return false
		}
		if seen[n.Name] || n.Source != nil { // intact compares sources
			return true
		}
		seen[n.Name] = true
		for i := range n.Inputs {
			if !same(d.input(was, n, i)) {
				return false
			}
		}
		return sameOptions(was, n)
	}
	return same(was, n)
}

// canBackfill reports whether n is a view, or a new or moved sink, that a Backfill can bring up to date.
func (d *decider) canBackfill(n *plan.Node) bool {
	from, _ := d.origin(n)
	if from.Kind == plan.KindFinal {
		from, _ = d.origin(from)
	}
	isNewSink := n.Publishes() && (d.was.Node(n.Name) == nil || (d.upserts(n) && d.moves(n)))
	return d.avoidRebuild && (n.View != nil || isNewSink) && d.replays(from) &&
		d.intact(d.was.Node(from.Name), from)
}

// onlyRebuilt reports whether the rebuilt tables provide all rows that a node of p has seen.
func (d *decider) onlyRebuilt(p *plan.Plan, n *plan.Node) bool {
	return !slices.ContainsFunc(p.SourcesOf(n), func(s *plan.Node) bool { return !d.rebuilt[s.Name] })
}

// intact reports whether n computes the same from its captured tables as was did.
func (d *decider) intact(was, n *plan.Node) bool {
	return d.intactOnce(was, n, map[[2]*plan.Node]bool{})
}

// intactOnce skips the pairs that it has seen, because many paths may lead to a node, as in a recursive query.
func (d *decider) intactOnce(was, n *plan.Node, seen map[[2]*plan.Node]bool) bool {
	if seen[[2]*plan.Node{was, n}] { // a difference would have ended the search
		return true
	}
	seen[[2]*plan.Node{was, n}] = true
	switch {
	case !slices.ContainsFunc(d.now.Plan.SourcesOf(n), mirrors):
		return true
	case was != nil && d.avoidRebuild && d.retracts(n) && (was.Kind == plan.KindProject || n.Kind == plan.KindProject):
		was, _ = inline(&d.was, was, plan.Expr{}) // breaksRetractions compares the columns
		n, _ = inline(d.now.Plan, n, plan.Expr{})
		return d.intactOnce(was, n, seen)
	case was == nil || len(was.Inputs) != len(n.Inputs):
		return false
	case n.Source != nil:
		a, b := was.Source, n.Source
		return was.Name == n.Name && mirrors(was) && a.Identity == b.Identity &&
			keepsTimes(was, n) && keepsTimes(n, was) && slices.Equal(a.Capture.Key, b.Capture.Key) && d.hasColumns(n)
	case was.Kind == plan.KindInserts && n.Changes != nil && n.Changes.Key == nil: // the log continues the inserts
	case d.avoidRebuild && d.retracts(n) && sameRows(was, n):
	case !sameOptions(was, n), n.Sink != nil && was.Sink.Identity != n.Sink.Identity: // includes the version of a lookup table
		return false
	}
	for _, t := range d.now.Tables {
		if t.Operator != n.Name {
			continue
		}
		old := tableOf(d.manifest.Tables, t.Name)
		columnsChanged := old == nil || !sameColumns(old.Columns, t.Columns)
		if was.Name != n.Name || (!d.avoidRebuild && columnsChanged) {
			return false
		}
	}
	for i, in := range n.Inputs {
		if !d.intactOnce(d.was.Nodes[was.Inputs[i]], d.now.Plan.Nodes[in], seen) {
			return false
		}
	}
	return true
}

// hasColumns reports whether the earlier rows of a captured table had the columns that are read now, or get them.
func (d *decider) hasColumns(n *plan.Node) bool {
	was := d.was.Node(n.Name).Columns
	if slices.Equal(was, n.Columns) {
		return true
	}
	isNew := func(c plan.Column) bool {
		return !slices.Contains(was, c) && !slices.Contains(d.extended[n.Name], c.Name)
	}
	return d.avoidRebuild && n.Source.Capture.Normalized && !slices.ContainsFunc(n.Columns, isNew)
}

// rebuild decides on a node that reads a rebuilt table.
func (d *decider) rebuild(was, n *plan.Node) {
	switch {
	case n.Source != nil:
		d.rebuildSource(was, n)
	case n.Sink != nil && d.restarts[n.Name]:
		d.restartSink(was, n)
	case n.Sink != nil:
		d.rebuildSink(was, n)
	default:
		for _, t := range d.now.Tables {
			if t.Operator != n.Name {
				continue
			}
			d.tables = append(d.tables, proto.Clone(t).(*pb.Table))
			old := tableOf(d.manifest.Tables, t.Name)
			if old != nil && was != nil && !d.restarts[n.Name] && !d.onlyRebuilt(&d.was, was) {
				d.lost(old, "it is rebuilt from a new snapshot, but also holds rows of a source that is not read again", true)
			}
		}
		if n.View != nil {
			d.startView(n)
		}
		d.retractsUnseen(n)
	}
}

func (d *decider) rebuildSource(was, n *plan.Node) {
	source := proto.Clone(sourceOf(d.now.Sources, n.Name)).(*pb.Source)
	for _, split := range source.Splits {
		split.Group = checkpoint.FirstGroup(d.manifest)
	}
	d.edit.Sources = append(d.edit.Sources, source)
	switch events := n.Source.Capture != nil && n.Source.Capture.Events; {
	case was == nil:
		d.report(n.Name, "", New, "it is read from the beginning")
	case isStream(n) && slices.Contains(d.now.Resnapshot, n.Name) && d.now.Gaps[n.Name] != "":
		d.report(n.Name, "", Dropped, "the results are rebuilt from the input that still exists: %s", d.now.Gaps[n.Name])
	case n.Source.Capture == nil:
		d.report(n.Name, "", Changed, "it is read again, for the results that are rebuilt")
	case events && slices.Contains(d.now.Resnapshot, n.Name):
		if gap := missingEvents(sourceOf(d.manifest.Sources, n.Name), source); gap != "" {
			d.report(n.Name, "", Dropped, "the results are rebuilt from the changes that still exist: %s", gap)
		} else {
			d.report(n.Name, "", Changed, "its changes are read again, and the results are rebuilt")
		}
	case !events && slices.ContainsFunc(d.now.Resnapshot, func(name string) bool { return d.rebuilt[name] }):
		source.Splits[0].Position = string(n.Impl.(connectors.CaptureSource).Resnapshot(""))
		d.report(n.Name, "", Changed, "its table is read again, and the results are rebuilt")
	default:
		d.report(n.Name, "", Refused, "its columns or the operators that read it have changed, so their results must be "+
			"rebuilt: start the job with --resnapshot %s", n.Name)
	}
}

// missingEvents explains why a source may no longer have all changes that it had, or returns "".
func missingEvents(was, now *pb.Source) string {
	listed := map[string]bool{}
	for _, s := range now.Splits {
		listed[s.Id] = true
		if s.Warning != "" {
			return s.Warning
		}
	}
	for _, s := range was.GetSplits() {
		if !listed[s.Id] {
			return s.Id + " no longer exists"
		}
	}
	if was.GetPastSplits() > 0 {
		return "make sure that no input has been deleted since it was read"
	}
	return ""
}

// rebuildSink decides on a sink whose input starts over. Its old rows can no longer be retracted one by one.
func (d *decider) rebuildSink(was, n *plan.Node) {
	if renamed := d.was.SharesDestination(n); was == nil && renamed != nil {
		was = renamed
	}
	switch {
	case was == nil && connectors.OfSink(n.Impl).Truncates:
		d.checkDestination(n)
		d.report(n.Name, "", New, "it gets all rows of its query; rows that its destination already has stay unless "+
			"their keys come again")
	case was == nil || was.Sink == nil || was.Sink.Identity != n.Sink.Identity:
		if n.Publishes() {
			d.sink(was, n)
		}
	case !connectors.OfSink(n.Impl).Truncates || d.now.Plan.SharesDestination(n) != nil:
		d.report(n.Name, "", Dropped, "it gets all rows again as inserts, and no deletes for the rows that it has published")
	case !d.onlyRebuilt(&d.was, was):
		d.report(n.Name, "", Dropped, "its rows are replaced, including rows from a source that is not read again")
		d.replace(n)
	default:
		d.report(n.Name, "", Changed, "its rows are replaced")
		d.replace(n)
	}
}
