package startup

import (
	"errors"
	"fmt"
	"maps"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Decision is the result of Decide. Unless it has Needs or a Refusal, it has a Mode.
type Decision struct {
	Needs   Need // the next fact to gather
	Refusal error
	Mode    StartMode

	// These are set in any case, as far as they are known.
	Intent  Intent         // with the sources of the tables to read again
	Plan    *plan.Plan     // resolved and described; after an edit, merged with the stored plan
	Change  *edit.Decision // nil unless the plan has changed
	Notices []string       // to show at once, even before a refusal

	Graph    *planner.Graph // nil if the mode is Finished
	Manifest *pb.Manifest   // the first to commit, once the actions have completed it; nil like Graph
	Actions  []Action       // in order
	// MustCommit is set if Manifest has changes that even an idle invocation must store.
	MustCommit bool

	last     checkpoint.Head
	standIns []*plan.Node    // see edit.StandIns
	mirrors  []plannedMirror // as in Facts
	basis    basis
	saved    savedState
}

// StartMode says whether a start begins, resumes or edits a job.
type StartMode string

// The modes of a start.
const (
	NewRun   StartMode = "new run"  // with empty state
	Refill   StartMode = "refill"   // the same run with empty state, after a recovery
	Resume   StartMode = "resume"   // with the same graph
	Edit     StartMode = "edit"     // with a changed graph
	Finished StartMode = "finished" // there is nothing to do
)

// Action is a step that must precede the first commit.
type Action struct {
	Kind    ActionKind
	Notices []string        // to show after the step
	Changed map[string]bool // for CheckChangedSinks: the names of these
}

// ActionKind selects the step that an Action performs.
type ActionKind string

// The kinds of actions.
const (
	Notify            ActionKind = "notify"
	CheckChangedSinks ActionKind = "check the changed sinks"
	CheckSinks        ActionKind = "check the sinks"
	RecheckSinks      ActionKind = "check the sinks that respond"
	DiscoverSplits    ActionKind = "discover splits"
	CheckBucket       ActionKind = "check the bucket"
	ClaimOutputs      ActionKind = "reconcile and claim the destinations"
	StoreScript       ActionKind = "store the script"
	SaveState         ActionKind = "save the state of failed results"
)

func (d *Decision) notice(format string, args ...any) {
	d.Notices = append(d.Notices, fmt.Sprintf(format, args...))
}

func (d *Decision) then(kind ActionKind) { d.Actions = append(d.Actions, Action{Kind: kind}) }

// thenNotice adds a notice that is true only once the actions so far have succeeded.
func (d *Decision) thenNotice(format string, args ...any) {
	d.Actions = append(d.Actions, Action{Kind: Notify, Notices: []string{fmt.Sprintf(format, args...)}})
}

// conclude returns the decision with which a step of Decide has ended.
func (d Decision) conclude(err error) Decision {
	if err == nil {
		return d
	}
	stopped := Decision{Intent: d.Intent, Plan: d.Plan, Change: d.Change, Notices: d.Notices}
	if n, ok := errors.AsType[need](err); ok {
		stopped.Needs = n.Need
	} else {
		stopped.Refusal = err
	}
	return stopped
}

// analysis builds a decision once the intent is resolved.
type analysis struct {
	Decision
	basis
	facts *Facts
}

// bind binds the program's plan. It must not be called once the start has adopted a merged plan.
func (a *analysis) bind(schemas map[string]*arrow.Schema) (*planner.Graph, error) {
	isSame := func(x, y *arrow.Schema) bool { return x == y || (x.Equal(y) && x.Metadata().Equal(y.Metadata())) }
	for _, b := range a.input.bindings {
		if maps.EqualFunc(b.schemas, schemas, isSame) {
			return b.graph, b.err
		}
	}
	b := binding{schemas: maps.Clone(schemas)}
	b.graph, b.err = a.facts.types.Bind(a.Plan, schemas, a.intent.DisableRules...)
	a.input.bindings = append(a.input.bindings, b)
	return b.graph, b.err
}

func (a *analysis) isDamaged() bool { return len(a.badObjects()) > 0 }

func (a *analysis) badObjects() []checkpoint.BadObject {
	if a.facts.Damage == nil {
		return nil
	}
	return a.facts.Damage.Objects
}

// plural returns a number with its noun, as in "1 row" and "1,500 rows".
func plural(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return humanize.Comma(n) + " " + noun + "s"
}
