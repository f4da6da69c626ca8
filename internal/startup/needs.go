package startup

import (
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Need names a fact that Decide needs and Gather provides.
type Need interface{ fmt.Stringer }

// need is the error with which a step of Decide returns if it lacks a fact.
type need struct{ Need }

func (n need) Error() string { return "the start must first " + n.String() }

// resolvePlan asks for Facts.Resolved.
type resolvePlan struct{ intent Intent }

func (resolvePlan) String() string { return "resolve the plan" }

// decodePlan asks for Facts.Stored.
type decodePlan struct{}

func (decodePlan) String() string { return "decode the stored plan" }

// findReplay asks for Facts.Replay.
type findReplay struct{}

func (findReplay) String() string { return "look for a replay" }

// verifyState asks for Facts.Damage.
type verifyState struct{}

func (verifyState) String() string { return "verify the state" }

// describeInput asks for Facts.Input.
type describeInput struct {
	plan     *plan.Plan
	intent   Intent
	run      string
	known    *pb.Manifest // fixes the schemas and splits; nil if the sources infer them
	stored   *plan.Plan   // the plan of known
	standIns []*plan.Node // see edit.StandIns
	replays  bool
}

func (r describeInput) String() string {
	text := "describe the input anew"
	if r.known != nil {
		text = "describe the input as committed"
	}
	if len(r.intent.Resnapshot) > 0 {
		text += ", for a snapshot of " + strings.Join(r.intent.Resnapshot, ", ")
	}
	return text
}

// describeAdded asks for more of Input.Added.
type describeAdded struct {
	input   *Input
	run     string
	sources []*plan.Node
	schemas map[string]*arrow.Schema // to which the program's plan is bound
}

func (describeAdded) String() string { return "describe the sources that the edit adds" }

// findExpired asks for more of Input.Expired.
type findExpired struct {
	input   *Input
	outline *plan.Plan
	old     *pb.Manifest
	stored  *plan.Plan   // of old
	sources []*plan.Node // of stored
}

func (findExpired) String() string { return "find expired input" }

// verifyRebuild asks for Input.Rebuilds.
type verifyRebuild struct {
	input    *Input
	manifest *pb.Manifest
}

func (verifyRebuild) String() string { return "verify the state that is kept" }

// trySinks asks for Input.Sinks.
type trySinks struct {
	basis
	into     *Input
	graph    *planner.Graph
	manifest *pb.Manifest
	changed  map[string]bool // the new and changed sinks
}

func (trySinks) String() string { return "try the sinks" }

// basis holds the inputs of the checks and actions of a start.
type basis struct {
	intent   Intent
	input    *Input
	run      string       // that the connectors are told of
	replays  bool         // this process reopens the job for a replay of dead letters
	resumed  *pb.Manifest // the manifest that the start continues; nil in a new run
	stored   *plan.Plan   // the plan of resumed; it must not be modified
	replaced *pb.Manifest // the manifest of the run that --fresh replaces; may be nil
	edited   *plan.Plan   // the previous plan; nil unless the start changes the job
}
