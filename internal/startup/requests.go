package startup

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
)

// Request names a fact that Decide needs and Gather provides.
type Request interface{ fmt.Stringer }

// need is the error with which a step of Decide returns if it lacks a fact.
type need struct{ Request }

func (n need) Error() string { return "the start must first " + n.String() }

// resolvePlan asks for Facts.Resolved.
type resolvePlan struct{ flags Flags }

func (resolvePlan) String() string { return "resolve the plan" }

// findReplay asks for Facts.Replay.
type findReplay struct{}

func (findReplay) String() string { return "look for a replay" }

// verifyState asks for Facts.Damage.
type verifyState struct{}

func (verifyState) String() string { return "verify the state" }

// describeInput asks for Facts.Input, or for Facts.InputForSnapshots.
type describeInput struct {
	plan         *plan.Plan
	flags        Flags
	run          string
	known        *pb.Manifest // fixes the schemas and splits; nil if the sources infer them
	replays      bool
	forSnapshots bool
}

func (r describeInput) String() string {
	text := "describe the input anew"
	if r.known != nil {
		text = "describe the input as committed"
	}
	if len(r.flags.Resnapshot) > 0 {
		text += ", for a snapshot of " + strings.Join(r.flags.Resnapshot, ", ")
	}
	return text
}

// findGaps asks for Input.Gaps.
type findGaps struct {
	input   *Input
	flags   Flags
	old     *pb.Manifest
	sources []*pb.Source // of the new plan
}

func (findGaps) String() string { return "find gaps in the input" }

// tryConversion asks for Input.Converts, or for another entry of Input.Lossy.
type tryConversion struct {
	input  *Input
	old    *pb.Manifest
	change upgrade.Decision
}

func (tryConversion) String() string { return "try to convert the state" }

// verifyRebuild asks for Input.Rebuilds.
type verifyRebuild struct {
	input    *Input
	manifest *pb.Manifest
}

func (verifyRebuild) String() string { return "verify the state that is kept" }

// trySinks asks for Input.Sinks.
type trySinks struct {
	basis
	graph    *planner.Graph
	manifest *pb.Manifest
	changed  map[string]bool // the new and changed operators
}

func (trySinks) String() string { return "try the sinks" }

// basis is what the checks and actions of a start build on.
type basis struct {
	// flags include the snapshots that the start takes unasked.
	flags    Flags
	input    *Input
	run      string       // that the connectors are told of
	replays  bool         // this process reopens the job for a replay of dead letters
	resumed  *pb.Manifest // the manifest that the start continues; nil in a new run
	replaced *pb.Manifest // the manifest of the run that --fresh replaces; may be nil
	upgraded *pb.Manifest // the manifest of the previous plan; nil unless the start changes the job
}
