package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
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
	Kind     string  `json:"kind,omitempty"` // set by Decision.Summary for a job in SQL, whose names Operator then has
	Operator string  `json:"operator"`       // name of the operator; empty: the whole job
	Part     string  `json:"part,omitempty"` // a handle or an aggregate, for example; empty: the whole operator
	Outcome  Outcome `json:"outcome"`
	Reason   string  `json:"reason,omitempty"`
	Label    string  `json:"-"` // see plan.Node.Label; empty: Operator

	summary     bool // it says all that matters about the steps with its label
	flawed      bool // a view would differ from its query, although no state is dropped
	foreignRows bool // it stems from Decision.DropForeignRows

	table *plan.MirrorSpec // set if the operator copies a table of a mirror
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
	Resnapshot []string                  // sources that are read again
	// Damaged is set if state cannot be read. The results of the tables in Resnapshot are then rebuilt
	// instead of corrected.
	Damaged bool
	// SetAside names the failed views and sinks of the old plan, by their nodes. Their removal is
	// no loss.
	SetAside []string
	// Gaps holds the result of Gap for each source of the old plan.
	Gaps map[string]string
	// Lossy holds the reason for each operator whose stored values have failed to convert.
	Lossy map[string]string
}

// Stage is a keyed stage with its inputs.
type Stage struct {
	ID      uint32
	Sources []string // sources that reach the stage without passing another keyed stage
	From    []uint32 // keyed stages that send rows to it; their ids are lower
	Inputs  int      // number of shuffles that feed it
	// Backfills names the operators of the stages in From that hold back its watermark; see checkpoint.Feed.
	Backfills []string
}

// Decision is the result of Decide.
type Decision struct {
	Items []Item // in the order of the new plan; removed operators come last

	// The caller must apply these, in this order, to the result of Manifest.
	Rewrites  []*evolve.Rewrite
	Backfills []Backfill

	// Resnapshot names sources that the caller may read again unasked, to avoid a loss or a refusal. It must
	// then decide again, because only that shows whether they still have all their input.
	Resnapshot []string

	edit     checkpoint.Change
	replaced []replacement
	altered  []replacement
	starts   map[string]bool
	subjects map[string]subject // by label; nil unless the job is written in SQL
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
		checkpoint.Replace(manifest, r.sink.Name, r.schema, !r.deletesForeignRows)
	}
	for _, r := range d.altered {
		checkpoint.Seed(manifest, r.sink.Name, r.schema, nil)
	}
	return manifest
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
	rebuilt  map[string]bool // sources whose results are computed again
	replaced []replacement   // sinks whose rows the rebuilt results replace
	altered  []replacement   // sinks of mirrored tables that get an empty output with their new columns

	starts   map[string]bool // nodes of the new plan that start over; see build.go
	restarts map[string]bool // the keyed sinks among them, and their own steps
	ends     map[string]bool // nodes of the old plan that serve only queries which start over or were removed
	build    *pb.Build
	recopied map[string]bool     // the sinks of the mirrored tables that this plan begins to copy
	extended map[string][]string // the columns that captured tables gain, by source; see extend.go

	avoidRebuild bool                       // operators over captured tables may gain and lose columns
	retry        bool                       // now.Lossy has grown, so the decision starts over
	rewrites     map[string]*evolve.Rewrite // by table of the new plan; they apply only if it is kept
	backfills    []Backfill
	aggregates   map[string]aggfunc.Change // by operator
	fates        map[storedColumn]fate
	rehashed     map[uint32]bool         // stages of the new plan whose keys have new hashes
	renamed      map[storedColumn]string // the old names of stored columns

	before, after *definitions // of the old and the new plan
	flaws         map[storedColumn]flaw
	inexact       map[string]bool // the sinks with a key that only a rebuild would make equal to their query
}

// isNew reports whether a node of the new plan has no past.
func (d *decider) isNew(n *plan.Node) bool {
	resumes := n.Source != nil && checkpoint.SuspendedOf(d.manifest.Suspended, n.Name, n.Source.Identity) != nil
	return d.was.Node(n.Name) == nil && !resumes
}

func (d *decider) isNewBackfill(n *plan.Node) bool { return n.Kind == plan.KindBackfill && d.isNew(n) }

// rebuilds reports whether n reads a table that is rebuilt, or belongs to a sink that starts over.
func (d *decider) rebuilds(n *plan.Node) bool {
	return d.restarts[n.Name] || slices.ContainsFunc(d.now.Plan.SourcesOf(n), func(s *plan.Node) bool { return d.rebuilt[s.Name] })
}

// moves reports whether a sink had another destination in the old plan.
func (d *decider) moves(sink *plan.Node) bool {
	was := d.was.Node(sink.Name)
	return was != nil && was.Sink != nil && was.Sink.Identity != sink.Sink.Identity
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

// since names the point in the input at which the new plan takes effect.
func (d *decider) since() string {
	at := time.UnixMicro(d.manifest.CommittedUs).UTC().Format(time.RFC3339)
	return fmt.Sprintf("checkpoint %d (%s)", d.manifest.Epoch, at)
}

func (d *decider) report(operator, part string, o Outcome, format string, args ...any) {
	d.items = append(d.items, Item{Operator: operator, Part: part, Outcome: o, Reason: fmt.Sprintf(format, args...),
		Label: d.labelOf(operator)})
	if n := cmp.Or(d.now.Plan.Node(operator), d.was.Node(operator)); n != nil && n.IsMirrored() {
		d.items[len(d.items)-1].table = n.Mirror
	}
}

// summarize reports a result that starts over, in place of its steps.
func (d *decider) summarize(n *plan.Node, o Outcome, format string, args ...any) {
	d.report(n.Name, "", o, format, args...)
	d.items[len(d.items)-1].summary = true
}

// Backfill replays the current rows of a changelog into one of its consumers. A consumer that saw
// only future changes would lack the other rows, and receive retractions of rows that it never had.
type Backfill struct {
	Table *pb.Table        // the state of Path[0]
	Path  []*operator.Node // the upstream operator, stateless steps, and the consumer
	Rerun bool             // Table holds the input rows of Path[0], and not its result
}

// fate is the value that a column has under the new plan, in rows that the old plan emitted.
type fate uint8

const (
	unchanged fate = iota
	converted      // the old value in another type
	null
	zero
	unknown
)

// storedColumn identifies an aggregate, or a column or nested field of stored rows.
type storedColumn struct {
	operator string
	input    int
	path     string
}

// mirrors reports whether n is a source that can read its whole table again.
func mirrors(n *plan.Node) bool {
	return n.Source != nil && n.Source.Capture != nil && !n.Source.Capture.ChangesOnly
}

// isStream reports whether n is a source that follows no table.
func isStream(n *plan.Node) bool {
	_, isCaptured := connectors.AsCapture(n.Impl)
	return n.Source != nil && n.Source.Capture == nil && !isCaptured
}

// flaw is the reason why a part of an operator's state has a flaw.
type flaw struct {
	reason    string
	inherited bool // an earlier edit has caused it
}

// replacement is a sink whose destination is truncated.
type replacement struct {
	sink               *plan.Node
	schema             []byte // of its new rows, encoded
	deletesForeignRows bool   // an item says so, and the truncation is therefore not guarded
}

// definition identifies the rows of a node, or one of its columns.
type definition struct {
	digest string
	needs  []storedColumn // the state that it is computed from; an empty path stands for an operator's rows
}

// relation defines the rows of a node as those of an operator that pass some conditions.
type relation struct {
	operator   definition
	conditions []definition
}

// definitions computes the definitions of the old plan, or of the new one.
type definitions struct {
	d         *decider
	plan      *plan.Plan
	sources   []*pb.Source
	relations map[*plan.Node]relation
	columns   map[storedColumn]definition // of outputs
}
