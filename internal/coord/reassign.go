package coord

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// reassignment is a pending change of workers or partitions. A running job first takes a checkpoint,
// so that the restart repeats no work. This also guarantees a commit between the crashes of a worker
// that keeps rejoining.
type reassignment struct {
	at    time.Time // not before this time
	from  uint64    // lowest number of that checkpoint; 0 before the time has come
	until time.Time // when a leaving worker stops waiting for it; zero: none is leaving

	forLoad bool // splits must move even if the workers stay the same
}

// lastCheckpointTimeout bounds how long a leaving worker waits for its last checkpoint.
const lastCheckpointTimeout = 10 * time.Second

// scheduleReassignment schedules a rebalance. The delay lets workers that arrive together join in one
// restart. It never postpones a rebalance that has begun or follows a failure.
func (m *Machine) scheduleReassignment(now time.Time, delay time.Duration) {
	switch d := m.reassign; {
	case d == nil:
		m.reassign = &reassignment{at: now.Add(delay)}
	case d.from == 0 && d.until.IsZero(), delay == 0:
		d.at = now.Add(delay)
	case !m.running() && len(m.staying()) == 1: // the first worker after an outage waits for the others
		*d = reassignment{at: now.Add(delay)}
	}
}

// beginReassignment ends the delay of a scheduled rebalance. It cancels one that would change
// nothing, for example because a new worker has already gone again.
func (m *Machine) beginReassignment(now time.Time) {
	d := m.reassign
	if d == nil || d.from != 0 || now.Before(d.at) {
		return
	}
	d.from = m.next
	staying := m.staying()
	moves := func(w *member) bool { return w.hasGroup != slices.Contains(staying, w) }
	if m.rescale == 0 && !d.forLoad && !m.restarting && m.find(moves) == nil {
		m.reassign = nil
	}
}

// awaitsCheckpoint reports whether the last checkpoint before d, which may be nil, is still to be
// requested.
func (d *reassignment) awaitsCheckpoint(m *Machine) bool {
	return d != nil && d.from != 0 && !m.requestedSince(d.from)
}

// settled reports whether d, which may be nil, no longer needs to wait for a checkpoint.
func (d *reassignment) settled(m *Machine, now time.Time) bool {
	switch {
	case d == nil || d.from == 0 || now.Before(d.at):
		return false
	case !m.running(), !d.until.IsZero() && !now.Before(d.until):
		return true
	}
	noneInFlight := m.open == nil || m.complete()
	return noneInFlight && (m.requestedSince(d.from) || !m.hasChanges())
}

// reassignDue reports whether the manifest that is built now may reassign splits and partitions.
func (m *Machine) reassignDue(now time.Time) bool {
	return m.reassign.settled(m, now) && m.coversStages(m.staying())
}

// staying returns the workers that get work in the next reassignment. Quarantined workers get some
// only if there are no others.
func (m *Machine) staying() []*member {
	all := slices.DeleteFunc(slices.Clone(m.members), func(w *member) bool { return w.leaving })
	if sound := slices.DeleteFunc(slices.Clone(all), func(w *member) bool { return !w.benched.IsZero() }); len(sound) > 0 {
		return sound
	}
	return all
}

// coversStages reports whether some of the workers can run each stage.
func (m *Machine) coversStages(workers []*member) bool {
	return lanesFor(workers, 0) > 0 && !slices.ContainsFunc(m.manifest.Stages, func(st *pb.Stage) bool {
		return lanesFor(workers, st.Id) == 0
	})
}

func lanesFor(workers []*member, stage uint32) (lanes int) {
	for _, w := range workers {
		if len(w.stages) == 0 || slices.Contains(w.stages, stage) {
			lanes += w.lanes
		}
	}
	return lanes
}

// targetEntries returns how many entries a keyed stage should have for the lanes of some workers.
func (m *Machine) targetEntries(workers []*member) int {
	lanes := 0
	for _, st := range m.manifest.Stages {
		lanes = max(lanes, lanesFor(workers, st.Id))
	}
	return m.set.TargetEntries(lanes)
}

// Rescale changes the number of partitions of the keyed stages, after a checkpoint. It returns before
// that has happened. The outcome is logged and visible in the manifest.
func (m *Machine) Rescale(n int, now time.Time) error {
	switch {
	case n < 1 || n > checkpoint.MaxPartitions:
		return base.WithKind(base.Invalid, fmt.Errorf(
			"invalid number of partitions %d: it must be between 1 and %d", n, checkpoint.MaxPartitions))
	case len(m.manifest.Stages) == 0:
		return base.WithKind(base.Invalid, fmt.Errorf(
			"job %s has no keyed stage, and so no partitions", m.manifest.Job))
	case m.manifest.Ended || m.end != nil || m.stopping:
		return base.WithKind(base.Invalid, fmt.Errorf("job %s is about to end", m.manifest.Job))
	case m.rescale != 0:
		return base.WithKind(base.Retry, fmt.Errorf(
			"job %s is already being rescaled to %d partitions; try again when that is done",
			m.manifest.Job, m.rescale))
	case m.reassign != nil || !m.running():
		return base.WithKind(base.Retry, fmt.Errorf(
			"the splits and partitions of job %s are being reassigned; try again in a few seconds", m.manifest.Job))
	}
	if checkpoint.CountOf(m.manifest.Stages[0]) != n {
		m.rescale = n
		m.scheduleReassignment(now, 0)
		m.advance(now)
	}
	return nil
}

// Advise commits the number of workers that the job needs, so that the next coordinator starts from it.
// The caller must not modify advice afterwards.
func (m *Machine) Advise(advice *pb.Advice, now time.Time) {
	m.advice = advice
	m.advance(now)
}

// recordAdvice puts pending advice into the next manifest, and reports whether that changes it.
func (m *Machine) recordAdvice(body *pb.Manifest) (changed bool) {
	changed = m.advice != nil && !proto.Equal(m.advice, body.Advice)
	if changed {
		body.Advice = m.advice
	}
	m.advice = nil
	return changed
}

// startSingle is the fast path for the first worker of a term. If it is alone and the committed
// assignment suits it, it starts without a rebalancing commit.
func (m *Machine) startSingle(now time.Time) {
	if m.reassign == nil || m.commit != nil || now.Before(m.reassign.at) || m.restarting || m.running() ||
		len(m.members) != 1 || len(m.manifest.Groups) != 1 {
		return
	}
	w, g := m.members[0], m.manifest.Groups[0]
	inWaves := len(w.stages) > 0 || len(g.Stages) > 0
	if w.leaving || inWaves || !checkpoint.Fits(m.manifest, m.targetEntries(m.members)) {
		return
	}
	w.hasGroup, w.group, m.reassign = true, g.Id, nil
	m.start(now)
	if m.set.UntilIdle > 0 { // a short run may end at its first commit and never compact
		m.scheduleCompactions(m.set.Woken, now)
	}
}

// redistribute gives the next manifest one group for each worker that stays, and rebalances it.
func (m *Machine) redistribute(body *pb.Manifest) {
	workers, loads := m.staying(), m.loads()
	demands := m.traffic.demands(m.splits(body, m.lastCommit))
	for _, w := range m.members {
		w.hasGroup = w.hasGroup && slices.Contains(workers, w)
	}
	// A worker that has reconnected gets its old group back, whose state is in its disk cache. Other
	// new workers inherit the remaining groups, so that the rest keep their partitions.
	for _, byName := range []bool{true, false} {
		for _, w := range workers {
			i := slices.IndexFunc(body.Groups, func(g *pb.Group) bool {
				return !w.hasGroup && (!byName || g.Worker == w.name) && m.holder(g.Id) == nil
			})
			if i >= 0 {
				w.hasGroup, w.group = true, body.Groups[i].Id
			}
		}
	}
	var groups []*pb.Group
	for _, w := range workers {
		for id := uint32(0); !w.hasGroup; id++ {
			w.group, w.hasGroup = id, m.holder(id) == nil
		}
		past := checkpoint.GroupOf(body, w.group).GetPastRows()
		groups = append(groups, &pb.Group{Id: w.group, Worker: w.name, Stages: w.stages, PastRows: past})
		w.benched = time.Time{}
	}
	slices.SortFunc(groups, func(a, b *pb.Group) int { return cmp.Compare(a.Id, b.Id) })
	body.Groups = groups
	checkpoint.UnshareStages(body)
	// Repartitioning precedes the assignment, which distributes the new entries.
	n, entries := m.rescale, m.targetEntries(workers)
	if n == 0 {
		if checkpoint.Fit(body, entries) {
			m.log(false, "regrouped partitions to match the number of lanes", "entries", len(body.Stages[0].Partitions))
		}
	} else if err := checkpoint.Repartition(body, n, entries); err != nil {
		m.log(true, "gave up rescaling", "partitions", n, "error", err)
	} else {
		m.log(false, "rescaled", "partitions", n)
	}
	assign(body, loads, demands)
	m.reassign, m.rescale = nil, 0
}
