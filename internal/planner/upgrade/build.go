package upgrade

import (
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A result starts over if all its operators are new, up to sources that are read from the beginning and
// backfills that replay stored rows. It then gets all of its input, and is built in the background; see
// pb.Build. The state of its earlier definition is not a loss if that could be built again in the same way.

// planStarts finds the nodes that start over.
func (d *decider) planStarts() {
	d.starts, d.restarts = map[string]bool{}, map[string]bool{}
	for _, n := range d.now.Plan.Nodes {
		continues := func(in int) bool { return !d.starts[d.now.Plan.Nodes[in].Name] }
		d.starts[n.Name] = d.isNewBackfill(n) || (d.isNew(n) && !slices.ContainsFunc(n.Inputs, continues))
		if n.Sink == nil || n.Sink.Generation == 0 {
			continue
		}
		// The steps that lead to a sink are named after it, so they outlive its query.
		steps, query := []*plan.Node{n}, d.now.Plan.Nodes[n.Inputs[0]]
		for query.Kind == plan.KindKeyBy || query.Kind == plan.KindChanges || query.Kind == plan.KindInserts {
			steps, query = append(steps, query), d.now.Plan.Nodes[query.Inputs[0]]
		}
		for i := 0; i < len(steps) && d.starts[query.Name]; i++ {
			d.starts[steps[i].Name], d.restarts[steps[i].Name] = true, true
		}
	}
}

// inputsToRebuild returns the sources that must be read again to give a node all of its input.
func (d *decider) inputsToRebuild(n *plan.Node) (sources []*plan.Node) {
	walk(d.now.Plan, n, func(x *plan.Node) bool {
		if x.Source != nil {
			sources = append(sources, x)
		}
		if !d.isNewBackfill(x) {
			return true
		}
		stored := d.now.Plan.Nodes[x.Inputs[0]]
		if stored.Kind == plan.KindSharedJoin {
			for _, id := range stored.Inputs {
				if in := d.now.Plan.Nodes[id]; !d.intact(d.was.Node(in.Name), in) {
					sources = append(sources, d.inputsToRebuild(in)...)
				}
			}
			return false
		}
		return stored.View == nil && !d.intact(d.was.Node(stored.Name), stored) // a view is checked as a result
	})
	return sources
}

// walk visits n and the nodes upstream once each. It skips the inputs of those for which visit returns false.
func walk(p *plan.Plan, n *plan.Node, visit func(*plan.Node) bool) {
	seen := map[int]bool{}
	for queue := []*plan.Node{n}; len(queue) > 0; queue = queue[1:] {
		if !visit(queue[0]) {
			continue
		}
		for _, in := range queue[0].Inputs {
			if !seen[in] {
				queue, seen[in] = append(queue, p.Nodes[in]), true
			}
		}
	}
}

// backfillNode decides on a backfill. If its input starts empty too, it has nothing to replay.
func (d *decider) backfillNode(was, n *plan.Node) {
	stored := d.replayed(n)
	progress := checkpoint.BackfillOf(d.manifest, n.Name)
	hasRows := (d.kept[stored.Name] != nil && d.stored[stored.Name] > 0) || d.backfilled(stored.Name)
	switch {
	case was == nil && hasRows:
		progress = checkpoint.NewBackfill(n.Name)
		progress.Waits = stored.Normalize != nil && d.staysInBuild(stored.Normalize.Source)
		d.build.Backfills = append(d.build.Backfills, progress)
		d.report(n.Name, "", New, "it starts with the stored rows of %q", stored.Label())
		return
	case progress == nil || d.kept[stored.Name] == nil: // all changes pass
	case d.rehashed[tableOf(d.tables, stored.Name).Stage]:
		d.report(n.Name, "", Refused, "the key of %q changes while its rows are being replayed: let the job catch up "+
			"first", stored.Label())
	default:
		d.build.Backfills = append(d.build.Backfills, progress)
	}
	d.stateless(was, n)
}

// staysInBuild reports whether a source that continues has rows to read for a build.
func (d *decider) staysInBuild(source string) bool {
	return d.extended[source] != nil || slices.Contains(d.manifest.GetBuild().GetSources(), source)
}

// isReplaying reports whether a backfill has rows left to replay under the new plan.
func (d *decider) isReplaying(operator string) bool {
	return slices.ContainsFunc(d.build.Backfills, func(b *pb.Backfill) bool { return b.Operator == operator })
}

// restartSink decides on a keyed sink whose query starts over. Its destination must end up with exactly
// the new rows, and the old ones can no longer be retracted one by one.
func (d *decider) restartSink(was, n *plan.Node) {
	destination := n.Sink.Identity
	stays := was != nil && was.Sink.Identity == destination
	if waiting := d.waiting(n.Name); !stays && len(waiting) > 0 {
		d.report(n.Name, "", Drain, "%s before it publishes to %s", pending(waiting, ""), destination)
		return
	}
	d.resume(n.Name, destination) // the rows that an earlier sink had yet to publish are obsolete
	wasUsed := stays || d.predecessor(n) != nil || slices.Contains(d.manifest.Destinations, destination)
	switch {
	case !wasUsed:
		d.summarize(n, New, "it gets all rows of its query; rows that its destination already has stay unless "+
			"their keys come again")
		return
	case !connectors.OfSink(n.Impl).Truncates || d.now.Plan.SharesDestination(n) != nil:
		d.summarize(n, Dropped, "it gets all rows again as inserts, and no deletes for the rows that it has published")
		return
	}
	d.summarize(n, Changed, "all rows in its destination are replaced once the new ones have caught up")
	d.replace(n)
}

// planBuild lists the results that stay hidden until they have caught up, and keeps the rows that readers
// see meanwhile.
func (d *decider) planBuild() {
	for _, n := range d.now.Plan.Nodes {
		if n.Source != nil && d.staysInBuild(n.Name) {
			d.build.Sources = append(d.build.Sources, n.Name)
		}
		stillBuilding := checkpoint.Building(d.manifest, n.Name)
		if !stillBuilding && !d.startsHidden(n) {
			continue
		}
		if stillBuilding && !d.startsHidden(n) {
			d.items = append(d.items, unchangedItem(d.manifest, n))
		}
		d.build.Results = append(d.build.Results, n.Name)
		for _, source := range d.now.Plan.SourcesOf(n) {
			readsAnew := d.isNew(source) || d.rebuilt[source.Name]
			if readsAnew && !slices.Contains(d.build.Sources, source.Name) {
				d.build.Sources = append(d.build.Sources, source.Name)
			}
			mustBeWhole := (readsAnew && isStream(source) && d.replaces(n)) ||
				slices.Contains(d.manifest.GetBuild().GetWhole(), source.Name)
			if mustBeWhole && !slices.Contains(d.build.Whole, source.Name) {
				d.build.Whole = append(d.build.Whole, source.Name)
			}
		}
		if n.View != nil {
			d.keepVisibleRows(n.View.Name)
		}
	}
	if len(d.build.Results) > 0 || len(d.build.Backfills) > 0 {
		d.edit.Build = d.build
	}
}

// unchangedItem returns the item for a node that continues as it is, perhaps in a build.
func unchangedItem(manifest *pb.Manifest, n *plan.Node) Item {
	i := Item{Operator: n.Name, Label: n.Label()}
	if checkpoint.Building(manifest, n.Name) {
		i.Reason = fmt.Sprintf("it is still being built (%s)", checkpoint.DescribeBuild(manifest, n.Name))
		i.summary = true
	}
	return i
}

// startsHidden reports whether a node is a result that must not be seen half built. A new copy of a table
// may grow visibly, because holding it back would make its whole snapshot one transaction.
func (d *decider) startsHidden(n *plan.Node) bool {
	if n.View != nil {
		return d.starts[n.Name] || d.rebuilds(n)
	}
	if n.Index != nil { // without a replay, it is as complete as its view
		backfill, _ := d.now.Plan.IndexInputs(n)
		return d.kept[n.Name] == nil && d.isReplaying(backfill.Name)
	}
	isReplaced := d.replaces(n)
	if d.restarts[n.Name] {
		return n.Sink != nil && (isReplaced || d.upserts(n))
	}
	return isReplaced && slices.ContainsFunc(d.now.Plan.SourcesOf(n), isStream) // a snapshot is one transaction
}

// replaces reports whether a result that is built again takes the place of earlier rows.
func (d *decider) replaces(n *plan.Node) bool {
	if n.View != nil {
		return slices.ContainsFunc(d.was.Nodes, func(was *plan.Node) bool { return was.View != nil && was.View.Name == n.View.Name })
	}
	return slices.ContainsFunc(d.replaced, func(r replacement) bool { return r.sink.Name == n.Name })
}

// keepVisibleRows keeps the rows that readers see under the name of a view, if there are any.
func (d *decider) keepVisibleRows(name string) {
	i := slices.IndexFunc(d.was.Nodes, func(n *plan.Node) bool { return n.View != nil && n.View.Name == name })
	if i < 0 || d.now.Damaged {
		return
	}
	was := d.was.Nodes[i]
	visible := checkpoint.ReplacedViewOf(d.manifest, name)
	if !checkpoint.Building(d.manifest, was.Name) {
		node, _ := json.Marshal(was) // it has been decoded from JSON
		visible = checkpoint.ReplaceView(d.manifest, name, node, tableOf(d.manifest.Tables, was.Name))
	}
	if visible != nil {
		d.build.Replaced = append(d.build.Replaced, proto.CloneOf(visible))
	}
}

// abandons reports whether an output holds a part of a build that the new plan does not continue.
func (d *decider) abandons(o *pb.Output) bool {
	if d.abandonsMirrored(o) {
		return true
	}
	n := d.now.Plan.Node(o.Sink)
	return !o.Closed && o.JobWide && checkpoint.Building(d.manifest, o.Sink) && (n == nil || d.restarts[n.Name])
}

// successorOf returns the result that starts over in place of a result of the old plan, or nil. ends
// reports whether the old result is a query whose state nothing continues.
func (d *decider) successorOf(was *plan.Node) (successor *plan.Node, ends bool) {
	if was.Sink != nil {
		n := d.now.Plan.Node(was.Name)
		return n, was.Sink.Generation > 0 && (n == nil || d.restarts[n.Name])
	}
	if d.now.Plan.Node(was.Name) != nil {
		return nil, false
	}
	i := slices.IndexFunc(d.now.Plan.Nodes, func(n *plan.Node) bool { return n.View != nil && n.View.Name == was.View.Name })
	if i < 0 {
		return nil, true
	}
	return d.now.Plan.Nodes[i], d.starts[d.now.Plan.Nodes[i].Name]
}

// planEnds finds the nodes of the old plan that serve only queries which end, and reports those queries
// that could not be built again.
func (d *decider) planEnds() {
	d.ends = map[string]bool{}
	needed := map[int]bool{}
	for _, was := range slices.Backward(d.was.Nodes) {
		if was.IsResult() {
			successor, ends := d.successorOf(was)
			needed[was.ID] = needed[was.ID] || !ends
			if ends && !slices.Contains(d.now.SetAside, was.Name) {
				d.checkLoss(was, successor)
			}
		}
		d.ends[was.Name] = !needed[was.ID]
		inputs := was.Inputs
		if d.now.Plan.Node(was.Name) == nil && d.copiesStoredRows(was) { // its successor replays the table
			inputs = inputs[:1]
		}
		for _, in := range inputs {
			needed[in] = needed[in] || needed[was.ID]
		}
	}
}

// checkLoss reports an ending result that holds the effect of input which no longer exists.
func (d *decider) checkLoss(was, successor *plan.Node) {
	// The rows of a view that stays are still there, unless the successor reads the sources instead.
	stays := map[string]bool{}
	rereads := successor != nil && slices.ContainsFunc(d.now.Plan.SourcesOf(successor), func(source *plan.Node) bool {
		return d.isNew(source) && slices.ContainsFunc(d.was.SourcesOf(was), func(old *plan.Node) bool {
			return old.Source.Identity == source.Source.Identity && d.now.Gaps[old.Name] != ""
		})
	})
	for _, v := range d.was.Nodes {
		if v.View != nil && d.now.Plan.Node(v.Name) != nil && !rereads {
			keyBy := d.was.Nodes[v.Inputs[0]]
			stays[v.Name], stays[d.was.Nodes[keyBy.Inputs[0]].Name] = true, true
		}
	}
	gap := ""
	walk(&d.was, was, func(n *plan.Node) bool {
		if why := d.now.Gaps[n.Name]; gap == "" && why != "" && !stays[n.Name] {
			gap = fmt.Sprintf("the rows that it has read from source %q: %s", d.labelOf(n.Name), why)
		}
		return !stays[n.Name]
	})
	switch {
	case gap == "": // it can be built again
	case successor != nil:
		d.report(successor.Name, "", Dropped, "it is built again, and may lack %s", gap)
	case was.View != nil: // the destination of a sink keeps its rows
		d.report(was.Name, "", Dropped, "it was removed, and could not be built again from %s", gap)
	}
}

// abandonsMirrored reports whether an output belongs to a table that is copied again, or no longer mirrored.
func (d *decider) abandonsMirrored(o *pb.Output) bool {
	if d.recopied[o.Sink] {
		return true
	}
	was := d.was.Node(o.Sink)
	return was != nil && was.IsMirrored() && d.now.Sinks[o.Sink] == nil
}
