package coord

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// newSyncRig returns a rig whose job has committed ten rows, and has caught up.
func newSyncRig(t *testing.T) *rig {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.report(r.fit(1, 10))
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, CoveredBy: 1})
	r.log = nil
	return r
}

func (r *rig) sync(edit bool) uint64 {
	defer r.act(true)
	return r.m.RequestSync(edit, r.now)
}

func (r *rig) wantSynced(round uint64, skipped ...string) {
	r.t.Helper()
	if got := r.m.Synced(); got != round {
		r.t.Fatalf("round %d is done, want %d", got, round)
	}
	if got := slices.Sorted(maps.Keys(r.m.rounds.doneSkipped)); !slices.Equal(got, skipped) {
		r.t.Fatalf("round %d has skipped %q, want %q", round, got, skipped)
	}
}

func (r *rig) wantWaiting(round uint64, text string) {
	r.t.Helper()
	if got := r.m.waitingFor(round, r.now); !strings.Contains(got, text) {
		r.t.Errorf("round %d waits because %q, want %q", round, got, text)
	}
}

// listed passes on a listing of a round in which the known split is unchanged.
func (r *rig) listed(round uint64, deferred ...string) {
	l := checkpoint.ListingOf(r.m.manifest, r.m.manifest.Sources[0])
	l.Now, l.Round, l.Deferred = []*pb.Split{{Id: "a", Bounded: true}}, round, deferred
	r.m.Discovered(r.now, l)
	r.act(true)
}

func TestSyncWithoutChangesCommitsNothing(t *testing.T) {
	r := newSyncRig(t)
	round := r.sync(false)
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, CoveredBy: 1, Behind: "src"})
	r.wantWaiting(round, "source src is being read")
	r.progress(&pb.Progress{Rows: 10, CaughtUp: round, CoveredBy: 1, Pending: true}) // only a position has moved
	r.want("round 2")
	r.wantSynced(round)
}

func TestLaterRequestsShareTheNextRound(t *testing.T) {
	r := newSyncRig(t)
	if a, b, c := r.sync(false), r.sync(false), r.sync(false); a != 2 || b != 3 || c != 3 {
		t.Fatalf("the requests wait for the rounds %d, %d and %d", a, b, c)
	}
	r.want("round 2")
	r.progress(&pb.Progress{Rows: 11, CaughtUp: 2, CoveredBy: 2})
	r.want("round 3", "snapshot 2 gen=1") // neither waits for the other
	r.progress(&pb.Progress{Rows: 12, CaughtUp: 3, CoveredBy: 2})
	r.wantWaiting(3, "committing")
	r.wantSynced(0)
	r.report(r.fit(2, 12))
	r.wantSynced(3)
}

func TestSyncDoesNotWaitForTheFirstRound(t *testing.T) {
	r := newRig(t)
	r.register()
	r.log = nil
	r.sync(false)
	r.want("round 2")
}

func TestMinIntervalSpacesSyncs(t *testing.T) {
	r := newSyncRig(t)
	r.m.set.MinInterval = 300 * time.Millisecond
	r.progress(&pb.Progress{Rows: 11, CaughtUp: r.sync(false), CoveredBy: 2})
	r.wait(299 * time.Millisecond)
	r.want("round 2")
	r.wait(r.m.Next(r.now).Sub(r.now))
	r.want("snapshot 2 gen=1")
}

func TestMinIntervalSpacesPacedCopies(t *testing.T) {
	r := newSyncRig(t)
	r.m.set.MinInterval = 300 * time.Millisecond
	r.progress(&pb.Progress{Rows: 11, CaughtUp: 1, CoveredBy: 1, Paced: true})
	r.wait(299 * time.Millisecond)
	r.want()
	r.wait(time.Millisecond)
	r.want("snapshot 2 gen=1")
}

func TestSyncWaitsForTheEndOfATransaction(t *testing.T) {
	r := newSyncRig(t)
	round := r.sync(false)
	r.progress(&pb.Progress{Rows: 11, CaughtUp: round, CoveredBy: 2})
	partial := r.fit(2, 12)
	partial.Partial = true
	r.report(partial)
	r.wantSynced(0)
	r.wantWaiting(round, "transaction")
	r.progress(&pb.Progress{Rows: 13, CaughtUp: round, CoveredBy: 2})
	r.wait(minRetry)
	r.report(r.fit(3, 13))
	r.wantSynced(round)
}

func TestSyncDoesNotWaitForABuild(t *testing.T) {
	r := newSyncRig(t)
	r.m.manifest.Build = &pb.Build{Results: []string{"v"}, Backfills: []*pb.Backfill{checkpoint.NewBackfill("b")}}
	round := r.sync(false)
	r.progress(&pb.Progress{Rows: 11, CaughtUp: round, CoveredBy: 2, Building: true})
	r.report(r.fit(2, 11))
	r.wantSynced(round)
}

func TestSyncOvertakesTheBuildOfAShortRun(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.m.rounds = firstRound(r.m.manifest, r.m.set, r.now)
	r.register()
	r.m.manifest.Build = &pb.Build{Results: []string{"v"}, Backfills: []*pb.Backfill{checkpoint.NewBackfill("b")}}
	for epoch := uint64(1); epoch <= 2; epoch++ {
		round := r.sync(false)
		r.progress(&pb.Progress{Rows: 10, CaughtUp: round, CoveredBy: 1, Building: true})
		r.report(r.fit(epoch, 10))
		r.progress(&pb.Progress{Rows: 10, CaughtUp: round + 1, CoveredBy: 1, Building: true})
		r.wantSynced(round)
	}
	if r.m.stopping {
		t.Fatal("the run stops during its build")
	}
	r.m.manifest.Build = nil
	r.progress(&pb.Progress{Rows: 10, CaughtUp: r.m.rounds.begun, CoveredBy: 1})
	if !r.m.stopping {
		t.Error("the run continues after its build")
	}
}

func TestRestartRepeatsARound(t *testing.T) {
	r := newSyncRig(t)
	round := r.sync(false)
	r.progress(&pb.Progress{Rows: 11, CaughtUp: round, CoveredBy: 2})
	r.register()
	r.progress(&pb.Progress{Rows: 1})
	r.wait(time.Second)
	r.report(r.fit(3, 10)) // it has the number that the round waited for, but not its rows
	r.wantSynced(0)
	r.progress(&pb.Progress{Rows: 1, CaughtUp: round, CoveredBy: 3})
	r.wantSynced(round)
}

func TestRoundListsUntilEachSplitHasBeenListedOnce(t *testing.T) {
	r := newSyncRig(t)
	r.m.set.Listed = []string{"src"}
	round := r.sync(false)
	r.want("round 2", "list src for 2")
	r.progress(&pb.Progress{Rows: 10, CaughtUp: round, CoveredBy: 1})
	r.listed(0) // it began before the round
	r.wantWaiting(round, "source src is being listed")
	r.listed(round, "x", "y")
	r.wait(r.m.Next(r.now).Sub(r.now))
	r.want("list src for 2")
	r.listed(round, "y", "z")
	r.wantSynced(0)
	r.listed(round, "x", "z")
	r.wantSynced(round)
}

func TestEditDoesNotWaitForTheOpenRound(t *testing.T) {
	r := newRig(t)
	r.m.set.ListedOnEdit = []string{"src"}
	r.register()
	round := r.sync(true)
	r.want("assign gen=1", "round 2", "list src for 2")
	r.progress(&pb.Progress{Rows: 10, CaughtUp: round, CoveredBy: 1})
	r.report(r.fit(1, 10))
	r.wantSynced(0)
	r.m.Checked(ListRequest{"src", round}, r.now)
	r.wantSynced(round)
}

// timeOutSync does what Driver.Sync does once its wait has elapsed.
func (r *rig) timeOutSync() {
	r.m.skipUnreachable(r.now)
	r.act(true)
}

func readerOutage() *pb.Load {
	return &pb.Load{Outages: []*pb.Outage{{Name: "src", Error: "refused"}, {Name: "out", Sink: true}}}
}

func TestRoundSkipsAFailingListing(t *testing.T) {
	r := newSyncRig(t)
	r.m.set.Listed, r.m.set.ListedOnEdit = []string{"src"}, []string{Requests}
	r.m.set.ListingOutages = func(time.Time) []ListingOutage { return []ListingOutage{{Source: "src", Error: "refused"}} }
	r.sync(true)
	r.want("round 2", "list src for 2", "list (requests) for 2")
	r.timeOutSync()
	r.want("round 3", "skip src", "list (requests) for 3")
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 3, CoveredBy: 1})
	r.timeOutSync()
	r.want()
	r.wantSynced(0)
	r.m.Checked(ListRequest{Requests, 3}, r.now)
	r.wantSynced(3, "src")
}

func TestRoundSkipsAnUnreachableReader(t *testing.T) {
	r := newSyncRig(t)
	r.sync(false)
	r.timeOutSync()
	r.want("round 2") // The source is merely slow.
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, CoveredBy: 1, Load: readerOutage()})
	r.timeOutSync()
	r.timeOutSync()
	r.want("round 3", "skip src")
	r.sync(false)
	r.progress(&pb.Progress{Rows: 11, CaughtUp: 3, CoveredBy: 2})
	r.want("round 4", "snapshot 2 gen=1") // The next round tries the source again.
	r.report(r.fit(2, 11))
	r.wantSynced(3, "src")
	r.progress(&pb.Progress{Rows: 11, CaughtUp: 4, CoveredBy: 2})
	r.wantSynced(4)
}

func TestRestartedWorkersLearnWhatARoundSkips(t *testing.T) {
	r := newSyncRig(t)
	r.sync(false)
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, CoveredBy: 1, Load: readerOutage()})
	r.timeOutSync()
	r.want("round 2", "round 3", "skip src")
	r.register()
	r.progress(&pb.Progress{Load: readerOutage()})
	r.log = nil
	r.timeOutSync()
	r.want("round 4", "skip src")
	r.progress(&pb.Progress{CaughtUp: 4, CoveredBy: 1})
	r.wantSynced(4, "src")
}

func TestShortRunSkipsNoSource(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.m.rounds = firstRound(r.m.manifest, r.m.set, r.now)
	r.register()
	r.progress(&pb.Progress{Load: readerOutage()})
	round := r.sync(false)
	r.log = nil
	r.timeOutSync()
	r.want()
	r.wantWaiting(round, "source src is unreachable: refused")
}

func TestTicketsOfOtherTermsAreIgnored(t *testing.T) {
	r := newSyncRig(t)
	round := r.sync(false)
	for ticket, want := range map[string]uint64{r.m.ticket(round): round, "": 0, "9.2": 0, "1.1": 0, "1.3": 0} {
		if got := r.m.roundOf(ticket); got != want {
			t.Errorf("the ticket %q stands for round %d, want %d", ticket, got, want)
		}
	}
}

// A short run is a sync, so it must not end while its views are held.
func TestShortRunContinuesAfterAPartialCheckpoint(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.m.rounds = firstRound(r.m.manifest, r.m.set, r.now)
	r.register()
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, CoveredBy: 1})
	partial := r.fit(1, 11)
	partial.Partial = true
	r.report(partial)
	r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=1 floor=2 gen=1", "committed epoch=1", "snapshot 2 gen=1")
	r.progress(&pb.Progress{Rows: 12, CaughtUp: 1, CoveredBy: 1})
	r.report(r.fit(2, 12))
	r.want("commit epoch=2 floor=3 gen=1", "committed epoch=2", "stop", "end finished=false")
}

func TestShortRunEndsIfATransactionDoesNot(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.m.rounds = firstRound(r.m.manifest, r.m.set, r.now)
	r.register()
	for i, rows := range []int64{10, 11, 11} {
		r.progress(&pb.Progress{Rows: rows, CaughtUp: 1, CoveredBy: 1})
		if r.end != nil {
			t.Fatalf("the run has ended after %d checkpoints", i)
		}
		partial := r.fit(uint64(i+1), rows)
		partial.Partial = true
		r.report(partial)
	}
	if r.end == nil || r.end.Err != nil {
		t.Errorf("the run ends with %+v", r.end)
	}
}

func TestRoundWaitsForTheLogOfADelayedCopy(t *testing.T) {
	c := newClusterRig(t, "a")
	for _, ofCopy := range []bool{false, true} {
		for _, w := range c.m.members {
			w.observed.load = &pb.Load{Outages: []*pb.Outage{{Name: "table", Error: "locked", OfCopy: ofCopy}}}
		}
		if isSkipped := len(c.m.sourceOutages(nil)) > 0; isSkipped == ofCopy {
			t.Errorf("with OfCopy = %t, the source is skipped: %t", ofCopy, isSkipped)
		}
	}
}
