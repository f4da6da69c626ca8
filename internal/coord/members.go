package coord

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// WorkerID identifies a connection of a worker. A worker that reconnects has a new one.
type WorkerID string

// member is a connected worker and the group that it runs.
type member struct {
	id       WorkerID
	name     string // for logs and status
	lanes    int    // lanes for each stage
	group    uint32
	hasGroup bool
	assigned bool // it has been sent the manifest that starts its group
	leaving  bool // it takes a last snapshot and then leaves
	seen     time.Time

	progress       *pb.Progress
	observed       observation
	base           int64 // rows of its splits in the manifest from which it started
	snapshotRows   int64 // rows read at the last snapshot request; -1 for a resubmission
	resubmits      bool  // its next snapshot is a resubmission
	finalSnapshots int   // snapshots requested since it reported the end of its input
	open           *openSnapshot
	lastSnapshot   uint64 // number of the last snapshot requested
	refusals       int    // consecutive refused snapshots
}

// reassignment is a pending change of the owners of splits and partitions.
type reassignment struct {
	at      time.Time // not before this time
	planned bool      // no worker was lost, so groups snapshot first to minimize replay
	from    uint64    // number of the first of these snapshots; 0: not requested yet
	until   time.Time // when to stop waiting for them
}

// lastSnapshotTimeout bounds how long a planned reassignment waits for the last snapshots of the
// groups.
const lastSnapshotTimeout = 10 * time.Second

// due returns when the reassignment must be considered again.
func (d *reassignment) due(now time.Time) time.Time {
	if now.Before(d.at) {
		return d.at
	}
	return d.until
}

func (m *Machine) member(id WorkerID) *member {
	for _, w := range m.members {
		if w.id == id {
			return w
		}
	}
	return nil
}

// register handles a worker that has connected, or that has lost the state of its group.
func (m *Machine) register(id WorkerID, w *member, r *pb.Register, now time.Time) {
	if have := m.manifest.Fingerprint; have != "" && r.Fingerprint != "" && have != r.Fingerprint {
		err := base.WithKind(base.Invalid, fmt.Errorf(
			"worker %q runs a different job from the committed one (its plan has fingerprint %s, the job has %s): "+
				"start it with the job's own program",
			r.Worker, r.Fingerprint, have))
		m.refuse(id, err)
		return
	}
	if w != nil {
		m.log(false, "worker is restarting its group", "worker", r.Worker)
		if w.hasGroup {
			m.restart(w)
		}
		return
	}
	w = &member{id: id, name: r.Worker, lanes: cmp.Or(int(r.Lanes), unknownLanes), seen: now}
	m.members = append(m.members, w)
	m.scheduleReassignment(now, true)
	if c := r.Claim; c != nil && m.mayContinue(c) {
		m.continueGroup(w, c)
	}
}

// mayContinue reports whether a worker may keep its group after a coordinator failover.
func (m *Machine) mayContinue(c *pb.Claim) bool {
	taken := slices.ContainsFunc(m.members, func(w *member) bool { return w.hasGroup && w.group == c.Group })
	return !taken && !m.restarts[c.Group] && checkpoint.CanResume(m.manifest, c) && c.Requested < m.next+maxAhead
}

// maxAhead rejects claims with implausible snapshot numbers, which would exhaust the sequence.
const maxAhead = 1 << 32

// continueGroup accepts a claim. It skips the snapshot numbers that the worker has already seen,
// because the worker would ignore them as duplicates.
func (m *Machine) continueGroup(w *member, c *pb.Claim) {
	m.log(false, "worker continues with its group", "worker", w.name, "group", c.Group)
	w.hasGroup, w.group, w.assigned = true, c.Group, true
	m.next = max(m.next, c.Requested+1)
	g := m.group(c.Group)
	again := g.Snapshot != c.Snapshot || g.SnapshotId != c.SnapshotId
	m.reset(w)
	w.base, w.resubmits = c.Rows, again
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Assignment{Assignment: &pb.Assignment{
		Manifest: m.manifestFor(w),
		Group:    w.group,
		Resume:   true,
	}}})
}

// allClaimed reports whether every group that owns anything is run by a connected worker.
func (m *Machine) allClaimed() bool {
	for _, id := range m.stats().owners {
		if !slices.ContainsFunc(m.members, func(w *member) bool { return w.hasGroup && w.group == id }) {
			return false
		}
	}
	return true
}

// claimWindow is how long after a failover unclaimed groups wait before they are reassigned.
const claimWindow = 2 * time.Second

// refuse rejects a worker. In a local run, that ends the job.
func (m *Machine) refuse(id WorkerID, err error) {
	if len(m.members) == 0 && m.set.Settle == 0 {
		m.finish(&End{Err: err}, "the worker runs another plan")
		return
	}
	m.log(true, "worker refused", "error", err)
	stop := &pb.Stop{Reason: err.Error(), Refused: true}
	m.ready.Messages = append(m.ready.Messages, Message{id, &pb.ToWorker{Message: &pb.ToWorker_Stop{Stop: stop}}})
}

// Leave handles the end of a worker's connection.
func (m *Machine) Leave(id WorkerID, now time.Time) {
	if w := m.member(id); w != nil && m.end == nil {
		m.log(false, "worker has gone", "worker", w.name)
		if w.hasGroup && !w.leaving {
			m.noteIncident(pb.Incident_KILLED, "worker "+w.name, now)
		}
		m.leave(w, now)
		m.advance(now)
	}
}

// leave removes a worker and has its group reassigned.
func (m *Machine) leave(w *member, now time.Time) {
	m.members = slices.DeleteFunc(m.members, func(x *member) bool { return x == w })
	if w.hasGroup {
		m.forgetTasks(w.group)
		m.scheduleReassignment(now, false)
	}
}

// failed handles a worker that cannot continue. If another worker would fail in the same way, the
// job ends.
func (m *Machine) failed(w *member, f *pb.Failed, now time.Time) {
	kind := kindNamed(f.Kind)
	if m.set.Settle > 0 && kind != base.Invalid && kind != base.Corrupt {
		m.log(true, "worker failed", "error", f.Error)
		m.noteIncident(pb.Incident_WORKER_FAILED, f.Error, now)
		if w != nil {
			m.leave(w, now)
		}
		return
	}
	m.finish(&End{Err: base.WithKind(kind, fmt.Errorf("worker: %s", f.Error))}, "the worker failed")
}

// scheduleReassignment schedules a rebalance, without delay if a worker was lost unexpectedly.
func (m *Machine) scheduleReassignment(now time.Time, planned bool) {
	at := now.Add(m.set.Settle)
	if m.reassign != nil {
		planned = planned && m.reassign.planned
	}
	if !planned && m.set.Settle > 0 {
		at = now
	}
	m.reassign = &reassignment{at: at, planned: planned, until: at.Add(lastSnapshotTimeout)}
}

// reassignDue reports whether the manifest that is built now may reassign splits and partitions.
func (m *Machine) reassignDue(now time.Time) bool {
	d := m.reassign
	staying := slices.ContainsFunc(m.members, func(w *member) bool { return !w.leaving })
	switch {
	case d == nil || !staying || now.Before(d.at) || now.Before(m.claimBy) && !m.allClaimed():
		return false
	case !d.planned || !now.Before(d.until):
		return true
	}
	return m.settled() && (m.rescale == 0 || m.drained(now))
}

// drained reports whether the job is quiescent, as a rescale requires. If not, it schedules another
// round of snapshots to flush the exchanges.
func (m *Machine) drained(now time.Time) bool {
	if len(m.reports) > 0 {
		return false // these reports may contain exchanges
	}
	if checkpoint.Quiescent(m.manifest) {
		return true
	}
	m.reassign.from = m.next
	return false
}

// Rescale changes the number of partitions of the keyed stages, after a short pause of the sources.
// It returns before that has happened. The outcome is logged and visible in the manifest.
func (m *Machine) Rescale(n int, now time.Time) error {
	running := slices.ContainsFunc(m.members, func(w *member) bool { return w.assigned })
	switch {
	case n < 1 || n > checkpoint.MaxPartitions:
		return base.WithKind(base.Invalid, fmt.Errorf(
			"invalid number of partitions %d: it must be between 1 and %d", n, checkpoint.MaxPartitions))
	case len(m.manifest.Stages) == 0:
		return base.WithKind(base.Invalid, fmt.Errorf(
			"job %s has no keyed stage, and so no partitions", m.manifest.Job))
	case m.manifest.Ended || m.end != nil || m.stopping:
		return base.WithKind(base.Invalid, fmt.Errorf("job %s is about to end", m.manifest.Job))
	case m.reassign != nil && m.rescale == 0 || !running:
		return base.WithKind(base.Retry, fmt.Errorf(
			"the splits and partitions of job %s are being reassigned; try again in a few seconds", m.manifest.Job))
	case m.rescale != 0:
		return base.WithKind(base.Retry, fmt.Errorf(
			"job %s is already being rescaled to %d partitions; try again when that is done",
			m.manifest.Job, m.rescale))
	}
	if checkpoint.CountOf(m.manifest.Stages[0]) == n {
		return nil
	}
	m.rescale = n
	m.reassign = &reassignment{at: now, planned: true, until: now.Add(rescaleTimeout)}
	m.advance(now)
	return nil
}

// rescaleTimeout bounds how long the sources are held for a change of the number of partitions.
const rescaleTimeout = 20 * time.Second

// unknownLanes is the number of lanes assumed for a worker whose version does not report it.
const unknownLanes = 8

// targetEntries returns how many entries a stage should have for the lanes of the workers that
// stay.
func (m *Machine) targetEntries() int {
	lanes := 0
	for _, w := range m.members {
		if !w.leaving {
			lanes += w.lanes
		}
	}
	return m.set.TargetEntries(lanes)
}

// repartition performs a requested rescale, or else fits the partition entries to the lane count.
// It returns the groups that must restart. A failed rescale restarts them too, to unpause the
// sources.
func (m *Machine) repartition(body *pb.Manifest) (starts []uint32) {
	n, before := m.rescale, checkpoint.Owners(body)
	m.rescale = 0
	if n == 0 {
		if !checkpoint.Fit(body, m.targetEntries()) {
			return nil
		}
		m.log(false, "regrouped partitions to match the number of lanes", "entries", len(body.Stages[0].Partitions))
	} else if err := checkpoint.Repartition(body, n, m.targetEntries()); err != nil {
		m.log(true, "gave up rescaling", "partitions", n, "error", err)
	} else {
		m.log(false, "rescaled", "partitions", n)
	}
	for _, g := range before {
		checkpoint.BumpGeneration(body, g)
	}
	return before
}

// settled reports whether all final snapshots before a planned reassignment have been reported.
func (m *Machine) settled() bool {
	d := m.reassign
	if d.from == 0 {
		return false
	}
	for _, w := range m.members {
		open := w.open != nil && !slices.ContainsFunc(m.reports, func(r *pb.Report) bool {
			return r.Group == w.group && r.Snapshot == w.open.n
		})
		if open || m.wantsLastSnapshot(w) {
			return false
		}
	}
	return true
}

// wantsLastSnapshot reports whether a worker still owes a snapshot before the reassignment.
func (m *Machine) wantsLastSnapshot(w *member) bool {
	return w.assigned && w.open == nil && w.lastSnapshot < m.reassign.from && m.hasChanges(w)
}

// dismiss stops each leaving worker once its work has moved, or if no other worker can take it.
func (m *Machine) dismiss(now time.Time) {
	if !slices.ContainsFunc(m.members, func(w *member) bool { return w.leaving }) {
		return
	}
	owners := m.stats().owners
	allLeaving := !slices.ContainsFunc(m.members, func(w *member) bool { return !w.leaving })
	for _, w := range slices.Clone(m.members) {
		last := allLeaving && m.reassign != nil && (m.settled() || !now.Before(m.reassign.until))
		if w.leaving && (!w.hasGroup || last || !slices.Contains(owners, w.group)) {
			m.members = slices.DeleteFunc(m.members, func(x *member) bool { return x == w })
			m.log(false, "worker has gone", "worker", w.name)
			m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Stop{Stop: &pb.Stop{Reason: "drained"}}})
		}
	}
}

// startSingle is the fast path for a lone worker. If the committed assignment already suits it, the
// worker starts without a rebalancing commit.
func (m *Machine) startSingle(now time.Time) {
	if m.reassign == nil || m.commit != nil || now.Before(m.reassign.at) || now.Before(m.claimBy) {
		return
	}
	owners := m.stats().owners
	if len(m.members) != 1 || m.members[0].hasGroup || len(owners) > 1 || len(m.manifest.Groups) == 0 {
		return
	}
	if !checkpoint.Fits(m.manifest, m.targetEntries()) {
		return
	}
	group := m.manifest.Groups[0].Id
	if len(owners) == 1 {
		group = owners[0]
	}
	// A group that has lost its partitions may still have rows to publish. Only assign moves them.
	if slices.ContainsFunc(m.manifest.Outputs, func(o *pb.Output) bool { return o.Group != group }) ||
		slices.ContainsFunc(m.manifest.DeadSections, func(d *pb.DeadSection) bool { return d.Group != group }) {
		return
	}
	w := m.members[0]
	w.hasGroup, w.group = true, group
	m.reassign = nil
	m.start(w)
	if m.set.UntilIdle > 0 { // a short run may end at its first commit and never compact
		m.scheduleCompactions(now)
	}
}

// redistribute rebalances the next manifest and returns the groups that must start from it.
func (m *Machine) redistribute(body *pb.Manifest) map[uint32]bool {
	held := map[uint32]bool{}
	var live []uint32
	for _, w := range m.members {
		if w.hasGroup {
			held[w.group] = true
		}
	}
	// New workers first inherit orphaned groups, which avoids restarting the others.
	owners := checkpoint.Owners(body)
	for _, w := range m.members {
		if w.hasGroup || w.leaving {
			continue
		}
		w.hasGroup, w.group = true, m.freeGroup(body, held, owners)
		held[w.group] = true
	}
	// Repartitioning precedes the assignment, which distributes the new entries.
	starts := map[uint32]bool{}
	for _, g := range m.repartition(body) {
		starts[g] = true
	}
	for _, w := range m.members {
		if w.leaving {
			continue
		}
		live = append(live, w.group)
		checkpoint.GroupOf(body, w.group).Worker = w.name
		if !w.assigned {
			starts[w.group] = true
		}
	}
	for _, g := range assign(body, live, m.loads()) {
		starts[g] = true
	}
	// A group that restarts without splits or partitions will add no rows to its open outputs.
	owners = checkpoint.Owners(body)
	for _, o := range body.Outputs {
		o.Closed = o.Closed || starts[o.Group] && !slices.Contains(owners, o.Group)
	}
	for id := range starts {
		checkpoint.GroupOf(body, id).Previous = -1 // too late for a claim by its previous worker
	}
	m.reassign = nil
	return starts
}

// freeGroup returns a group without a worker, preferring an owner, or creates one.
func (m *Machine) freeGroup(body *pb.Manifest, held map[uint32]bool, owners []uint32) uint32 {
	for _, id := range owners {
		if !held[id] {
			return id
		}
	}
	for _, g := range body.Groups {
		if !held[g.Id] {
			return g.Id
		}
	}
	return newGroup(body)
}

// restart schedules a restart of a worker's group under a new generation.
func (m *Machine) restart(w *member) {
	m.restarts[w.group] = true
	w.open, w.progress, w.observed = nil, nil, observation{}
	m.forgetTasks(w.group)
}

// start sends a worker the committed manifest, from which its group starts.
func (m *Machine) start(w *member) {
	w.assigned = true
	m.reset(w)
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Assignment{Assignment: &pb.Assignment{
		Manifest: m.manifestFor(w),
		Group:    w.group,
	}}})
}

// reset clears the progress of a worker's group, because it starts from the committed manifest.
func (m *Machine) reset(w *member) {
	w.progress, w.open, w.observed = nil, nil, observation{}
	w.base, w.snapshotRows, w.resubmits, w.finalSnapshots = m.stats().rows[w.group], 0, false, 0
	m.forgetTasks(w.group)
}

// forgetTasks removes the compactions of a group, whose results will not be reported any more.
func (m *Machine) forgetTasks(group uint32) {
	m.tasks = slices.DeleteFunc(m.tasks, func(t task) bool { return t.group == group })
}
