package sim

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	seedsFlag = flag.Int("sim.seeds", 0, "number of seeds to run; 0: the default for a test run")
	fromFlag  = flag.Int64("sim.from", 0, "first seed to run")
	seedFlag  = flag.Int64("sim.seed", -1, "run only this seed, and print its trace")
	stepsFlag = flag.Int("sim.steps", 3000, "steps with faults in each history")
)

// report fails the test with the shortest history that fails in the same way.
func report(t *testing.T, seed int64, o Outcome, kind Kind) {
	t.Helper()
	made := Shrink(o.Choices, *stepsFlag, nil, kind, o.Violation, 400)
	short := Replay(made, *stepsFlag, nil, kind, true)
	t.Fatalf("seed %d, step %d: %s\nreplay it with: go test ./test/engine/sim -run '^%s$' -sim.seed=%d -sim.steps=%d "+
		"-v\nshrunk from %d choices to %d: %s\n%s", seed, o.Step, o.Violation,
		t.Name(), seed, *stepsFlag, len(o.Choices), len(made), short.Violation, strings.Join(short.Trace[max(0, len(short.Trace)-60):],
			"\n"))
}

// wanted lists the events that must occur somewhere in a few hundred random histories. Otherwise
// the simulation no longer covers them. The report of a committed checkpoint is too rare for this
// list, and has a scenario.
var wanted = []string{
	"409", "412", "answers lost", "applied late", "clocks that jump", "clones", "pins of clones removed", "commits",
	"commits refused or lost", "compactions applied", "compactions over a change of partitions",
	"compactions too late", "compactions with two outputs", "coordinators killed", "copies",
	"snapshots of several objects", timedOut, "deletes", "drains", "fresh", "idle splits", "late rows", "published",
	"puts applied late", "puts refused or lost", "reports of an old generation",
	"regrouped partitions to match the number of lanes", "reports duplicated", "reports late", "reports lost",
	"rescaled", "savepoints", "splits that pause", "stale reads", "swept", "takeovers", "restores",
	"worker is silent, reassigning its work", "workers killed", "worker is quarantined", "removing a worker",
	"checkpoints of several groups", "checkpoints of single-stage groups", "shuffle objects", "inline notices",
	"waits for a credit", "notices lost", "notices late", "notices duplicated", "notices of an old generation",
	"notices out of sequence", missingNotice, "missing shuffle objects", "damaged shuffle objects",
	"job-wide outputs kept open", "outputs merged", "outputs carried over a restart", "sections compacted",
}

func TestSeeds(t *testing.T) {
	tier.Integration(t)
	n := 1200
	if !tier.IsFull() {
		n = 250
	}
	runSeeds(t, n, Steady, wanted)
}

// wantedLive lists the events that must occur in live histories.
var wantedLive = []string{
	"reading new splits", "splits that left", "splits lost", "jobs that end because rows are lost", "takeovers",
	"restores", "fresh", "clones", "rescaled", "summaries of different versions",
}

// TestLiveSeeds runs random histories in which splits appear, end and disappear.
func TestLiveSeeds(t *testing.T) {
	tier.Integration(t)
	runSeeds(t, 50, Live, wantedLive)
}

// wantedInvocations lists the events that must occur in histories of invocations.
var wantedInvocations = []string{
	"takeovers", "takeovers that were not committed", "invocations that were too late", "invocations that overlap", "coordinators killed",
	"swept", "fresh", "savepoints",
}

// TestInvocations runs random histories in which one process after the other runs the job for a while.
func TestInvocations(t *testing.T) {
	n := 300
	if tier.IsUnit() {
		n = 60
	}
	runSeeds(t, n, Invocations, wantedInvocations)
}

// wantedLogged lists the events that must occur in histories with a view.
var wantedLogged = []string{
	"merges of logs", "logs read inside a transaction", "followers behind the history", "followers of a new log",
	"restores", "fresh", "clones", "rescaled", "takeovers",
}

// TestLoggedSeeds runs random histories in which a follower reads the log of a view.
func TestLoggedSeeds(t *testing.T) {
	tier.Integration(t)
	runSeeds(t, 60, Logged, wantedLogged)
}

// wantedEdited lists the events that must occur in histories with edits.
var wantedEdited = []string{
	"swaps", "swaps after a source has caught up", "swaps that wait for a transaction", "edits during a build",
	"edits inside a transaction", "changes left to the backfill", "builds resumed by another coordinator",
	"builds resumed with other partitions", "builds restored or cloned", "workers killed", "applied late",
	"checkpoints of several groups", "checkpoints of single-stage groups",
}

// TestEditedSeeds runs random histories in which edits replace a view.
func TestEditedSeeds(t *testing.T) {
	tier.Integration(t)
	runSeeds(t, 100, Edited, wantedEdited)
}

// wantedSynced lists the events that must occur in histories with syncs.
var wantedSynced = []string{
	"syncs", "syncs without a commit", "syncs over a restart", "syncs that wait for a transaction",
	"syncs beside a build", "syncs that find splits", "syncs of former leaders", "syncs of several groups",
	"restores", "workers killed",
}

// TestSyncedSeeds runs random histories in which clients wait for the views to include their rows.
func TestSyncedSeeds(t *testing.T) {
	tier.Integration(t)
	runSeeds(t, 100, Synced, wantedSynced)
}

// wantedInlined lists the events that must occur in histories with inline objects.
var wantedInlined = []string{
	"inline objects", "moves of inline objects", "moves while the job runs on", "pins of a commit with a move",
	"moves that spare a compaction",
	"inline objects restored or cloned", "inline objects taken over", "compactions applied", "merges of logs",
	"sections compacted", "swaps", "rescaled", "applied late", "checkpoints of several groups",
}

// TestInlinedSeeds runs random histories of all kinds in which small snapshots write no pack.
func TestInlinedSeeds(t *testing.T) {
	tier.Integration(t)
	runSeeds(t, 150, Inlined, wantedInlined)
}

// TestBisectedSeeds runs random histories in which compactions take a part of a partition's hashes.
func TestBisectedSeeds(t *testing.T) {
	tier.Integration(t)
	runSeeds(t, 40, Bisected, []string{
		"compactions of what another has left", "compactions applied", "workers killed", "rescaled", "restores",
	})
}

// runSeeds runs n random histories, unless flags select the seeds.
func runSeeds(t *testing.T, n int, kind Kind, wanted []string) {
	if *seedFlag >= 0 {
		o := Seed(*seedFlag, *stepsFlag, nil, kind)
		if o.Violation != "" {
			report(t, *seedFlag, o, kind)
		}
		t.Log(o.Stats)
		return
	}
	if *seedsFlag > 0 {
		n = *seedsFlag
	}
	all := map[string]int{}
	for i := range int64(n) {
		seed := *fromFlag + i
		o := Seed(seed, *stepsFlag, nil, kind)
		if o.Violation != "" {
			report(t, seed, o, kind)
		}
		for k, v := range o.Stats {
			all[k] += v
		}
	}
	for _, k := range slices.Sorted(maps.Keys(all)) {
		t.Logf("%-60s %d", k, all[k])
	}
	for _, k := range wanted {
		if all[k] == 0 {
			t.Errorf("none of %d histories had the event %q", n, k)
		}
	}
}
