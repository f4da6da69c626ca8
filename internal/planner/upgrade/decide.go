package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Decide compares a committed manifest with the new plan. It modifies neither. It returns an error only
// if the manifest's plan cannot be decoded.
func Decide(manifest *pb.Manifest, now Job) (Decision, error) {
	lossy := map[string]string{}
	maps.Copy(lossy, now.Lossy)
	now.Lossy = lossy
	// Results over captured tables are converted if nothing is lost that way, and otherwise rebuilt.
	// A rebuild would not save the state of an operator that is removed or starts over, nor mend the
	// flaws that streams have left.
	if len(now.Resnapshot) == 0 {
		d, err := decide(manifest, now, true)
		loses := func(i Item) bool {
			removed := i.Operator != "" && now.Plan.Node(i.Operator) == nil
			return i.Outcome > Dropped || (i.Outcome == Dropped && !removed && !d.starts[i.Operator] && !i.flawed)
		}
		if err != nil || !slices.ContainsFunc(d.Items, loses) {
			return d, err
		}
	}
	return decide(manifest, now, false)
}

func decide(manifest *pb.Manifest, now Job, avoidRebuild bool) (Decision, error) {
	d := &decider{
		avoidRebuild: avoidRebuild,
		rewrites:     map[string]*evolve.Rewrite{},
		aggregates:   map[string]aggfunc.Change{},
		fates:        map[storedColumn]fate{},
		rehashed:     map[uint32]bool{},
		manifest:     manifest,
		now:          now,
		kept:         map[string]*pb.Table{},
		stored:       storedRows(manifest),
		emptied:      map[string]bool{},
		renamed:      map[storedColumn]string{},
		inexact:      map[string]bool{},
		flaws:        map[storedColumn]flaw{},
		build:        &pb.Build{},
		recopied:     map[string]bool{},
	}
	if err := json.Unmarshal(manifest.Plan, &d.was); err != nil {
		return Decision{}, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of the last checkpoint: %w", err))
	}
	d.before = d.definitionsOf(&d.was, manifest.Sources)
	d.after = d.definitionsOf(now.Plan, now.Sources)
	d.job()
	d.edit.Suspended = proto.CloneOf(&pb.Manifest{Suspended: manifest.Suspended}).Suspended
	// Rebuilds are planned first, because they override the decisions on individual operators.
	d.planStarts()
	d.planExtensions()
	d.planRebuild()
	for _, n := range now.Plan.Nodes {
		d.node(n)
	}
	if d.retry {
		return decide(manifest, now, avoidRebuild)
	}
	d.planEnds()
	// Removed operators may leave state or unpublished outputs, which must not be lost silently.
	for _, n := range d.was.Nodes {
		if now.Plan.Node(n.Name) == nil {
			d.removed(n)
		}
	}
	// These phases depend on which tables the operators have kept.
	d.findFlaws()
	d.results()
	d.planBuild()
	d.stages()
	d.outputs()
	d.edit.Tables, d.edit.Destinations = d.tables, d.destinations()
	d.edit.Kept = map[string]bool{}
	for name, t := range d.kept {
		d.edit.Kept[name] = t != nil
	}
	for _, o := range manifest.Operators {
		n := now.Plan.Node(o.Name)
		if n == nil {
			continue
		}
		isEmptiedView := n.View != nil && d.emptied[n.Name] // the counts tell how many rows it has
		if d.rebuilds(n) || isEmptiedView {
			d.edit.Operators = append(d.edit.Operators, checkpoint.Rebuilt(o))
		} else {
			d.edit.Operators = append(d.edit.Operators, o)
		}
	}
	out := Decision{Backfills: d.backfills, replaced: d.replaced, altered: d.altered, starts: d.starts, Resnapshot: d.sourcesToReread()}
	for _, t := range d.tables {
		if r := d.rewrites[t.Name]; r != nil && d.kept[t.Name] != nil {
			out.Rewrites = append(out.Rewrites, r)
		}
	}
	out.Items, out.edit = d.items, d.edit
	out.subjects = subjectsOf(now.Plan, &d.was)
	return out, nil
}

// Unchanged returns the decision for a job whose plan is still p, the plan of a manifest. It serves only for display.
func Unchanged(manifest *pb.Manifest, p *plan.Plan) Decision {
	d := Decision{subjects: subjectsOf(p)}
	for _, n := range p.Nodes {
		if !n.IsMirrored() {
			i := unchangedItem(manifest, n)
			i.Label = p.Origins[n.Name].Owner
			d.Items = append(d.Items, i)
		}
	}
	return d
}

// job checks the conditions that concern the job as a whole.
func (d *decider) job() {
	switch {
	case d.manifest.FinishedUs != 0:
		d.report("", "", Refused, "it has finished, and there is no new input; use --fresh to start it again from the beginning")
	case d.manifest.Ended:
		d.report("", "", Refused,
			"all its input has been read: start the unchanged job to let it finish, or use --fresh to start again "+
				"from the beginning")
	}
	if len(d.manifest.Tables) == 0 && len(d.stored) > 0 {
		d.report("", "", Refused,
			"its last checkpoint does not describe its tables: start the unchanged job once with this version, then "+
				"stop it")
	}
}

// node decides on an operator of the new plan. An operator that has changed its kind counts as
// removed and added again.
func (d *decider) node(n *plan.Node) {
	was := d.was.Node(n.Name)
	if was != nil && was.Kind != n.Kind {
		d.release(was)
		was = nil
	}
	hasState := func(t *pb.Table) bool { return t.Operator == n.Name }
	switch {
	case n.IsMirrored() && n.Source != nil:
		d.mirroredSource(was, n)
	case n.IsMirrored(): // its source has reported it
	case n.Index != nil:
		d.index(was, n)
	case feedsIndex(d.now.Plan, n): // the index decides on its replay
		d.stateless(was, n)
	case d.rebuilds(n) && d.followsSharedJoin(n):
		d.backfillNode(nil, n)
	case d.rebuilds(n):
		d.rebuild(was, n)
	case n.Source != nil:
		d.source(was, n)
	case n.Publishes():
		d.sink(was, n)
	case n.Sink != nil && was == nil:
		d.newSink(n)
	case n.View != nil:
		d.view(was, n)
	case n.Kind == plan.KindBackfill:
		d.backfillNode(was, n)
	case slices.ContainsFunc(d.now.Tables, hasState) ||
		(was != nil && slices.ContainsFunc(d.manifest.Tables, hasState)):
		d.stateful(was, n)
	default:
		d.stateless(was, n)
	}
}

// removed decides on an operator that the new plan does not have.
func (d *decider) removed(n *plan.Node) {
	if n.IsMirrored() {
		if n.Source != nil {
			d.report(n.Name, "", Removed, "it is no longer mirrored, and its destination keeps its rows")
		}
		return
	}
	before := len(d.items)
	d.release(n)
	if len(d.items) == before {
		d.report(n.Name, "", Removed, "")
	}
}

// release reports the state, positions and unpublished outputs of a removed operator.
func (d *decider) release(n *plan.Node) {
	switch {
	case n.Publishes():
		d.sinkRemoved(n)
	case d.ends[n.Name]: // checkLoss has reported its result
	case n.Source != nil:
		d.sourceRemoved(n)
	case !d.onlyRebuilt(&d.was, n) && !d.copiesStoredRows(n):
		d.tablesRemoved(n)
	case n.JoinsCurrentRows() && !d.onlyRebuilt(&d.was, n):
		d.deferredRowsRemoved(n)
	}
}

// storedRows returns an upper bound on the rows of each table. A segment that several partitions
// share after a split counts once.
func storedRows(manifest *pb.Manifest) map[string]int64 {
	type place struct {
		object uint32
		offset int64
	}
	seen := map[place]bool{}
	rows := map[string]int64{}
	for _, r := range checkpoint.References(manifest) {
		if at := (place{r.Object, r.Offset}); !seen[at] {
			seen[at] = true
			rows[r.Table] += r.Rows
		}
	}
	return rows
}
