package upgrade

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rank"
	"github.com/sabot-stream/sabot/internal/plan"
)

// origin returns the nearest operator upstream of n that is not a replayable stateless step.
func (d *decider) origin(n *plan.Node) (origin *plan.Node, path []*operator.Node) {
	steps := []plan.NodeKind{plan.KindKeyBy, plan.KindProject, plan.KindFilter, plan.KindUnnest, plan.KindChanges}
	path = append(path, d.now.Nodes[n.Name])
	for {
		n = d.now.Plan.Nodes[n.Inputs[0]]
		path = slices.Insert(path, 0, d.now.Nodes[n.Name])
		if !slices.Contains(steps, n.Kind) {
			return n, path
		}
	}
}

// replays reports whether n emits a changelog whose current rows follow from its state. A join does
// not, because it stores no rows that cannot match.
func (d *decider) replays(n *plan.Node) bool {
	switch {
	case !d.retracts(n):
		return false
	case n.Aggregate != nil:
		return !slices.ContainsFunc(n.Aggregate.Aggs, func(a plan.Agg) bool { return a.Func == plan.CustomAgg })
	case n.Top != nil:
		return n.Top.Within == 0
	}
	return n.Normalize != nil || n.Over != nil
}

// backfill adds a Backfill into n if its origin has kept rows and can replay them, and reports
// whether it did.
func (d *decider) backfill(n *plan.Node) bool {
	from, path := d.origin(n)
	if !d.replays(from) || d.retainer(from) == "" {
		return false
	}
	rerun := from.Over != nil || (from.Top != nil && !rank.StoresResult(path[0]))
	d.backfills = append(d.backfills, Backfill{tableOf(d.tables, from.Name), path, rerun})
	return true
}

func (d *decider) backfilled(name string) bool {
	return slices.ContainsFunc(d.backfills, func(b Backfill) bool { return b.Path[len(b.Path)-1].Spec.Name == name })
}

// ignoresEarlierRows reports whether the argument of a is null in all earlier input rows of n.
func (d *decider) ignoresEarlierRows(n *plan.Node, a plan.Agg) bool {
	return a.Column != "" && a.Func != plan.ArrayAgg && a.Func != plan.CustomAgg &&
		d.filler(d.now.Plan.Nodes[n.Inputs[0]], plan.Col(a.Column)) == null
}

// backfillAggregates adds a Backfill if a new aggregate of n needs one, and reports whether it did.
func (d *decider) backfillAggregates(n *plan.Node, c aggfunc.Change) (bool, error) {
	needs := ""
	for k, a := range c.Now {
		if c.From[k] < 0 && !d.ignoresEarlierRows(n, a) {
			needs = a.Name
		}
	}
	if needs == "" || d.retainer(d.now.Plan.Nodes[n.Inputs[0]]) == "" {
		return false, nil
	}
	if !d.backfill(n) {
		from, _ := d.origin(n)
		return false, fmt.Errorf("the new aggregate %q would receive retractions of rows that it has not counted, "+
			"and %q does not store its result", needs, from.Label())
	}
	return true, nil
}

// backfillFinal recomputes the table of a final result, unless that would repeat emitted rows.
func (d *decider) backfillFinal(t *pb.Table) bool {
	n := d.now.Plan.Node(t.Operator)
	if n.Kind != plan.KindFinal || checkpoint.OperatorOf(d.manifest, n.Name).GetRowsOut() > 0 || !d.backfill(n) {
		return false
	}
	from, _ := d.origin(n)
	d.report(n.Name, t.Label, Changed, "they are computed from the state of %q", from.Label())
	return true
}

// newSink reports which rows a sink gets that the old plan lacks. If it is committed and reads a
// changelog, it starts with the current rows.
func (d *decider) newSink(n *plan.Node) {
	from, _ := d.origin(n)
	whole, continued := d.inputsOf(n)
	// A renamed log continues where it was, but upserts can be repeated.
	continues := n.Sink.BeginsNow || (d.predecessor(n) != nil && !d.upserts(n))
	switch {
	case n.Sink.BeginsNow && whole != nil:
		d.report(n.Name, "", Refused, "it begins now, but the job has yet to read the earlier rows of %s: first run the job "+
			"without this INSERT, until it has built a view over them; or remove begin = 'now', which sends them too",
			strings.Join(whole, ", "))
	case !continues && n.Publishes() && d.backfill(n):
		d.report(n.Name, "", New, "it gets the current rows of %q, and then their changes", from.Label())
	case whole != nil && continued != nil:
		d.report(n.Name, "", New, "it gets all rows of %s, including the old ones, and those of %s from %s on",
			strings.Join(whole, ", "), strings.Join(continued, ", "), d.since())
	case whole != nil:
		advice := ""
		if d.now.Plan.Script != nil && !d.upserts(n) {
			advice = "; to skip those that the job has read, add begin = 'now' to its table"
		}
		d.report(n.Name, "", New, "it gets all rows of %s, including the old ones%s", strings.Join(whole, ", "), advice)
	case !continues && d.retainer(from) != "":
		d.report(n.Name, "", New, "it gets only the rows that change from %s on, because %q does not store its result",
			d.since(), from.Label())
	default:
		d.report(n.Name, "", New, "it gets the rows from %s on", d.since())
	}
}

// inputsOf returns the quoted names of the inputs whose old rows will still reach a sink, and of
// the others. It omits the tables that rows only look up.
func (d *decider) inputsOf(sink *plan.Node) (whole, continued []string) {
	seen := map[*plan.Node]bool{}
	for queue := []*plan.Node{sink}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if seen[n] {
			continue
		}
		seen[n] = true
		inputs := n.Inputs
		switch {
		case d.isNewBackfill(n) || checkpoint.BackfillOf(d.manifest, n.Name) != nil:
			whole, inputs = append(whole, strconv.Quote(plan.WithoutGeneration(d.replayed(n).Label()))), nil
		case n.Source != nil && d.readsOldRows(n):
			whole = append(whole, strconv.Quote(plan.WithoutGeneration(n.Label())))
		case n.Source != nil:
			continued = append(continued, strconv.Quote(plan.WithoutGeneration(n.Label())))
		case n.JoinsCurrentRows():
			inputs = inputs[:1]
		}
		for _, in := range inputs {
			queue = append(queue, d.now.Plan.Nodes[in])
		}
	}
	slices.Sort(whole)
	slices.Sort(continued)
	return slices.Compact(whole), slices.Compact(continued)
}

// readsOldRows reports whether a source has yet to read the rows that its input had when it was
// added.
func (d *decider) readsOldRows(source *plan.Node) bool {
	c := connectors.OfSource(source.Impl)
	if c.StartsAtEnd || c.Transient || (c.Capture != nil && c.Capture.ChangesOnly) {
		return false
	}
	was := d.was.Node(source.Name)
	hasMoved := was != nil && was.Source != nil && was.Source.Identity != source.Source.Identity
	isUnfinished := slices.Contains(d.manifest.GetBuild().GetSources(), source.Name) ||
		slices.Contains(d.manifest.Copying, source.Name)
	return d.isNew(source) || d.rebuilt[source.Name] || hasMoved || isUnfinished
}

// upserts reports whether a sink holds one row for each key of a changelog.
func (d *decider) upserts(sink *plan.Node) bool { return d.stores(sink) }

// resend makes a sink with a key write all its rows again, and returns a note for the report.
func (d *decider) resend(sink *plan.Node) string {
	if d.upserts(sink) && d.backfill(sink) {
		return "; all its rows are written again"
	}
	return ""
}
