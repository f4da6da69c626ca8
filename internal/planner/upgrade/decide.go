package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// Outcome is the decision on an operator or a part of its state.
type Outcome uint8

// The outcomes, by increasing severity.
const (
	Kept    Outcome = iota // unchanged
	Changed                // resumes, but behaves differently
	New                    // starts empty
	Removed                // removed without affecting other results
	Dropped                // state or positions are lost; the user must allow it
	Drain                  // the old program must first finish work in progress
	Refused                // impossible
)

var outcomeNames = [...]string{"kept", "changed", "new", "removed", "dropped", "drain first", "refused"}

func (o Outcome) String() string { return outcomeNames[o] }

// MarshalText implements encoding.TextMarshaler.
func (o Outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// Item is the decision on one operator, or on a part of its state.
type Item struct {
	Operator string  `json:"operator"`       // name of the operator; empty: the whole job
	Part     string  `json:"part,omitempty"` // a handle or an aggregate, for example; empty: the whole operator
	Outcome  Outcome `json:"outcome"`
	Reason   string  `json:"reason,omitempty"`
	Label    string  `json:"-"` // see plan.Node.Label; empty: Operator
}

func (i Item) String() string {
	name := "the job"
	if i.Operator != "" {
		name = fmt.Sprintf("%q", i.label())
	}
	if i.Part != "" {
		name += ", " + i.Part
	}
	if i.Reason == "" {
		return fmt.Sprintf("%s: %s", i.Outcome, name)
	}
	return fmt.Sprintf("%s: %s: %s", i.Outcome, name, i.Reason)
}

// Job describes the new plan and the state that its operators keep.
type Job struct {
	Plan       *plan.Plan
	Tables     []*pb.Table
	Stages     []Stage                   // keyed stages, ascending by id
	Sources    []*pb.Source              // current splits, without positions
	Discovers  map[string]bool           // sources whose splits may change without the job changing
	Sinks      map[string][]byte         // columns of each committed sink, encoded as in pb.Output
	Partitions int                       // partitions per stage, for a job without keyed stages so far
	Nodes      map[string]*operator.Node // the bound nodes, by name
	Described  []*pb.Described           // the columns of each node
	Resnapshot []string                  // captured tables that the user wants read again
	// Lossy holds the reason for each operator whose stored values have failed to convert. The
	// empty name stands for the rows in flight.
	Lossy map[string]string
}

// Stage is a keyed stage with its inputs.
type Stage struct {
	ID      uint32
	Sources []string // sources that reach the stage without passing another keyed stage
	From    []uint32 // keyed stages that send rows to it; their ids are lower
	Inputs  int      // number of shuffles that feed it
}

// Decision is the result of Decide.
type Decision struct {
	Items []Item // in the order of the new plan; removed operators come last

	// The caller must apply these, in this order, to the result of Manifest.
	Rewrites  []*evolve.Rewrite
	Backfills []Backfill
	Shuffles  []Shuffle // parallel to the exchanges of the manifest

	// Resnapshot names the captured tables whose missing snapshots are a reason for the refusal, if
	// the caller may take them unasked.
	Resnapshot []string

	edit     checkpoint.Change
	replaced []replacement
}

// Verdict returns the most severe outcome, or Kept if there are no items.
func (d Decision) Verdict() (worst Outcome) {
	for _, i := range d.Items {
		worst = max(worst, i.Outcome)
	}
	return worst
}

// Of returns the items with the given outcome.
func (d Decision) Of(o Outcome) (items []Item) {
	for _, i := range d.Items {
		if i.Outcome == o {
			items = append(items, i)
		}
	}
	return items
}

// Manifest returns the manifest from which the changed job resumes. The argument must be the
// manifest passed to Decide, and the verdict must be less severe than Drain. plan is the new plan
// as JSON.
func (d Decision) Manifest(manifest *pb.Manifest, plan []byte, fingerprint string) *pb.Manifest {
	edit := d.edit
	edit.Plan, edit.Fingerprint = plan, fingerprint
	manifest = checkpoint.Changed(manifest, edit)
	for _, r := range d.replaced {
		checkpoint.Replace(manifest, r.sink, r.schema)
	}
	return manifest
}

// Decide compares a committed manifest with the new plan. It modifies neither. It returns an error only
// if the manifest's plan cannot be decoded.
func Decide(manifest *pb.Manifest, now Job) (Decision, error) {
	lossy := map[string]string{}
	maps.Copy(lossy, now.Lossy)
	now.Lossy = lossy
	// Results over captured tables are converted if nothing is lost that way, and otherwise rebuilt.
	if len(now.Resnapshot) == 0 {
		if d, err := decide(manifest, now, true); err != nil || d.Verdict() < Dropped {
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
	}
	if err := json.Unmarshal(manifest.Plan, &d.was); err != nil {
		return Decision{}, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of the last checkpoint: %w", err))
	}
	d.job()
	d.edit.Suspended = proto.CloneOf(&pb.Manifest{Suspended: manifest.Suspended}).Suspended
	// Rebuilds are planned first, because they override the decisions on individual operators.
	d.planRebuild()
	for _, n := range now.Plan.Nodes {
		d.node(n)
	}
	if d.retry {
		return decide(manifest, now, avoidRebuild)
	}
	// Removed operators may leave state or unpublished outputs, which must not be lost silently.
	for _, n := range d.was.Nodes {
		if now.Plan.Node(n.Name) == nil {
			d.removed(n)
		}
	}
	// These phases depend on which tables the operators have kept.
	d.results()
	d.stages()
	d.outputs()
	d.edit.Tables = d.tables
	for _, o := range manifest.Operators {
		if now.Plan.Node(o.Name) != nil {
			d.edit.Operators = append(d.edit.Operators, o)
		}
	}
	out := Decision{Shuffles: d.shuffles(), Backfills: d.backfills, replaced: d.replaced, Resnapshot: d.routineSnapshots()}
	for _, t := range d.tables {
		if r := d.rewrites[t.Name]; r != nil && d.kept[t.Name] != nil {
			out.Rewrites = append(out.Rewrites, r)
		}
	}
	out.Items, out.edit = d.items, d.edit
	return out, nil
}

// decider collects the items of one decision and the edit of the manifest.
type decider struct {
	manifest *pb.Manifest
	was      plan.Plan
	now      Job
	items    []Item
	edit     checkpoint.Change
	tables   []*pb.Table          // tables of the new manifest
	kept     map[string]*pb.Table // old tables whose references are kept, by name
	stored   map[string]int64     // stored rows by table
	// emptied holds the operators whose state is dropped.
	emptied  map[string]bool
	rebuilt  map[string]bool // captured tables whose results are computed again
	replaced []replacement   // sinks whose rows the rebuilt results replace

	avoidRebuild bool                       // operators over captured tables may gain and lose columns
	retry        bool                       // now.Lossy has grown, so the decision starts over
	rewrites     map[string]*evolve.Rewrite // by table of the new plan; they apply only if it is kept
	backfills    []Backfill
	aggregates   map[string]aggfunc.Change // by operator
	fates        map[storedColumn]fate
	rehashed     map[uint32]bool // stages of the new plan whose keys have new hashes
}

// retracts reports whether the output of a node of the new plan is a changelog.
func (d *decider) retracts(n *plan.Node) bool { return d.now.Nodes[n.Name].Out.Changelog }

func (d *decider) stores(n *plan.Node) bool {
	return slices.ContainsFunc(d.now.Tables, func(t *pb.Table) bool { return t.Operator == n.Name })
}

// input returns input i of a node in both plans.
func (d *decider) input(was, n *plan.Node, i int) (old, now *plan.Node) {
	return d.was.Nodes[was.Inputs[i]], d.now.Plan.Nodes[n.Inputs[i]]
}

// position returns a number that orders the output columns of a node of the old plan, or -1 if it
// had no such column. It returns 0 if the manifest does not describe the node.
func (d *decider) position(was *plan.Node, column string) int {
	if columns := columnsOf(d.manifest.Described, was.Name); columns != "" {
		return strings.Index(", "+columns, ", "+column+" ")
	}
	return 0
}

// since names the point in the input at which the new plan takes effect.
func (d *decider) since() string {
	at := time.UnixMicro(d.manifest.CommittedUs).UTC().Format(time.RFC3339)
	return fmt.Sprintf("checkpoint %d (%s)", d.manifest.Epoch, at)
}

func (d *decider) report(operator, part string, o Outcome, format string, args ...any) {
	d.items = append(d.items, Item{operator, part, o, fmt.Sprintf(format, args...), d.labelOf(operator)})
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
	case d.rebuilds(n):
		d.rebuild(was, n)
	case n.Source != nil:
		d.source(was, n)
	case n.Publishes():
		d.sink(was, n)
	case slices.ContainsFunc(d.now.Tables, hasState) || was != nil && slices.ContainsFunc(d.manifest.Tables, hasState):
		d.stateful(was, n)
	default:
		d.stateless(was, n)
	}
}

func (d *decider) stateless(was, n *plan.Node) {
	if was == nil {
		d.report(n.Name, "", New, "")
		return
	}
	if how := d.differs(was, n); how != "" {
		d.report(n.Name, "", Changed, "%s", how)
		return
	}
	d.report(n.Name, "", Kept, "")
}

// differs describes how a node has changed, or returns "". Connector identities are compared
// elsewhere.
func (d *decider) differs(was, n *plan.Node) string {
	from, to := inputs(&d.was, was), inputs(d.now.Plan, n)
	if !slices.Equal(from, to) {
		from = upstream(&d.was, was, func(n *plan.Node) string { return checkpoint.LabelOf(d.manifest, n.Name) })
		if to = upstream(d.now.Plan, n, (*plan.Node).Label); slices.Equal(from, to) {
			return stepsChanged
		}
		return fmt.Sprintf("its input was %s and is %s", strings.Join(from, ", "), strings.Join(to, ", "))
	}
	if sameOptions(was, n) {
		return ""
	}
	return "its options have changed"
}

// sameOptions compares two nodes, ignoring their names, ids and inputs.
func sameOptions(was, n *plan.Node) bool {
	x, y := *was, *n
	if x.Process != nil && y.Process != nil { // decider.values compares the state handles
		p, q := *x.Process, *y.Process
		p.State, q.State = nil, nil
		x.Process, y.Process = &p, &q
	}
	x.ID, y.ID, x.Name, y.Name, x.Inputs, y.Inputs, x.Sink, y.Sink = 0, 0, "", "", nil, nil, nil, nil
	if x.Source != nil && y.Source != nil {
		s := *x.Source
		s.Identity = y.Source.Identity
		x.Source = &s
	}
	a, err1 := json.Marshal(x)
	b, err2 := json.Marshal(y)
	return err1 != nil || err2 != nil || string(a) == string(b)
}

// removed decides on an operator that the new plan does not have.
func (d *decider) removed(n *plan.Node) {
	before := len(d.items)
	d.release(n)
	if len(d.items) == before {
		d.report(n.Name, "", Removed, "")
	}
}

// release reports the state, positions and unpublished outputs of a removed operator.
func (d *decider) release(n *plan.Node) {
	switch {
	case n.Source != nil:
		d.sourceRemoved(n)
	case n.Publishes():
		d.sinkRemoved(n)
	case !d.onlyRebuilt(&d.was, n):
		d.tablesRemoved(n)
	}
}

func inputs(p *plan.Plan, n *plan.Node) []string {
	out := make([]string, len(n.Inputs))
	for i, in := range n.Inputs {
		out[i] = p.Nodes[in].Name
	}
	return out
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
