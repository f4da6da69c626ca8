package sim

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// syncRequest is a client that waits for a round of a coordinator.
type syncRequest struct {
	round  uint64
	input  map[int]int  // by split: the rows that the source had committed at the request
	before *pb.Manifest // the coordinator's manifest at that time
	held   bool         // the views have been held inside a transaction since then
}

// committedRows returns the number of rows of a split that belong to complete transactions.
func (w *world) committedRows(split int) int {
	n := w.available(split)
	if split == changeLog {
		n -= n % transactionRows
	}
	return n
}

// hasAppeared reports whether a listing that begins now must find a split, unless it has
// disappeared again.
func (w *world) hasAppeared(split int) bool {
	if w.splitSchedule == nil {
		return !continues(split)
	}
	return !w.now.Before(w.splitSchedule.from[split])
}

// requestSync asks any coordinator for a sync, even one that has been deposed.
func (j *job) requestSync() {
	if len(j.coords) == 0 {
		return
	}
	c := j.coords[j.intn(len(j.coords))]
	if c.over() || c.frozen > j.step {
		return
	}
	r := &syncRequest{input: map[int]int{}, before: c.manifest}
	for s := range allSplits {
		if j.hasAppeared(s) {
			r.input[s] = j.committedRows(s)
		}
	}
	r.round = c.m.RequestSync(j.oneIn(8), c.now())
	if open := r.round - 1; j.rules[JoinOpenRound] && open > max(1, c.m.Synced()) {
		r.round = open
	}
	j.tracef("a client waits for round %d of term %d, with the rows %v", r.round, c.manifest.Term, r.input)
	c.syncs = append(c.syncs, r)
	c.act()
}

// stallsBuilds reports whether backfills must pause. Those of the model would otherwise end before any
// sync does, so they wait until the leader has answered one beside a build.
func (j *job) stallsBuilds() bool {
	isAwaited := func(c *coordinator) bool { return len(c.syncs) > 0 && !c.over() && c.manifest.Term == j.current.Term }
	return j.stats["syncs beside a build"] == 0 && slices.ContainsFunc(j.coords, isAwaited)
}

// answerSyncs checks the manifest with which the Driver would answer each sync that is done.
func (c *coordinator) answerSyncs() {
	c.syncs = slices.DeleteFunc(c.syncs, func(r *syncRequest) bool {
		r.held = r.held || c.manifest.Transaction != nil
		if r.round > c.m.Synced() {
			return false
		}
		c.checkFresh(r)
		c.countSync(r)
		return true
	})
}

// checkFresh checks that readers of the coordinator's manifest see the input of a request. The
// auditor has checked that their rows match its positions, unless it holds the views back or builds
// them.
func (c *coordinator) checkFresh(r *syncRequest) {
	j, read := c.j, readOf(c.manifest)
	if c.manifest.Transaction != nil {
		j.fail("stale read: round %d is done, but readers do not see checkpoint %d", r.round, c.manifest.Epoch)
	}
	for s := range allSplits {
		n, isListed := read[s]
		_, hasDeparted := j.gone.rows[s] // a clone inherits only this record
		hasLeft := !isListed && (hasDeparted || j.gone.expired[s] || j.vanished(s))
		if n < r.input[s] && !hasLeft {
			j.fail("stale read: round %d is done with %d of the %d rows of split %d", r.round, n, r.input[s], s)
		}
	}
}

func (c *coordinator) countSync(r *syncRequest) {
	for event, happened := range map[string]bool{
		"syncs":                             true,
		"syncs without a commit":            r.before == c.manifest,
		"syncs over a restart":              r.before.Generation != c.manifest.Generation,
		"syncs that wait for a transaction": r.held,
		"syncs beside a build":              c.manifest.Build != nil,
		"syncs that find splits":            checkpoint.Discoveries(r.before) != checkpoint.Discoveries(c.manifest),
		"syncs of former leaders":           c.manifest.Term != c.j.current.Term,
		"syncs of several groups":           len(c.manifest.Groups) > 1,
	} {
		if happened {
			c.j.stats[event]++
		}
	}
}

// rounds is a group's model of the rounds of its lanes.
type rounds struct {
	open    uint64
	ends    map[int]int // by split: what its probe has found in the open round
	passed  uint64      // the last barrier, or the epoch at the start
	hasRows bool        // since that barrier

	caughtUp, discoveries, coveredBy uint64 // as in pb.Progress
}

func (g *group) beginRound(n uint64) { g.rounds.open, g.rounds.ends = n, map[int]int{} }

// probe probes the splits that the open round has not, and notes whether all have reached their
// ends.
func (g *group) probe() {
	r, isBehind := &g.rounds, false
	for s := range allSplits {
		at, isOwn := g.pos[s]
		if _, isProbed := r.ends[s]; isOwn && !isProbed {
			r.ends[s] = g.j.committedRows(s)
		}
		isBehind = isBehind || (isOwn && at < r.ends[s])
	}
	discoveries := checkpoint.Discoveries(g.manifest)
	if isBehind || (r.caughtUp == r.open && r.discoveries == discoveries) {
		return
	}
	r.caughtUp, r.discoveries, r.coveredBy = r.open, discoveries, r.passed
	if r.hasRows && !g.j.rules[AnswerUncommitted] {
		r.coveredBy++
	}
}
