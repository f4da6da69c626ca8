package coord

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// maxRefusals is the number of consecutive refused checkpoints after which the job stops.
const maxRefusals = 5

// advance runs after every input and takes the next step: it ends the job, starts a commit, or
// requests a checkpoint.
func (m *Machine) advance(now time.Time) {
	if m.end != nil {
		return
	}
	// Stop deadlines apply even while a commit is in flight.
	if m.editIsOverdue(now) {
		m.log(true, "planning the job without a last checkpoint, which takes too long", "after", editTimeout)
		m.finish(&End{Replan: m.replan}, "stop")
		return
	}
	if m.draining && !m.extended && !now.Before(m.stopBy) {
		m.stopBy, m.extended = m.stopBy.Add(publishTime(m.manifest)), true
	}
	if m.stopping && !now.Before(m.stopBy) {
		m.stopTimedOut()
		return
	}
	m.advanceRounds(now)
	m.updateCatchUp()
	if m.advanceShortRun(now) {
		return
	}
	m.beginReassignment(now)
	m.startSingle(now)
	if m.commit != nil {
		return
	}
	m.dismiss(now)
	// Commit first, so that each checkpoint builds on a committed one.
	if m.mustCommit(now) {
		if now.Before(m.lastCommit.Add(m.set.CommitGap)) {
			return
		}
		if body, c := m.nextManifest(now); body != nil {
			m.begin(body, c, now)
			return
		}
		m.advanceRounds(now) // a listing that has changed nothing may have been the last of a round
	}
	switch {
	case m.end != nil:
	case m.wantsCheckpoint() && !now.Before(m.checkpointDue(now)):
		m.requestCheckpoint(now)
	case m.mayStop():
		m.stop(now)
	case !m.stopping && m.onlyFailuresRemain():
		m.endWithFailedSinks()
	}
}

// publishTime returns the extra time that a drain gets for the outputs of manifest. A sink rolls
// back an output that is interrupted, so with a fixed timeout no drain could ever publish a large
// one.
func publishTime(manifest *pb.Manifest) time.Duration {
	const rowsPerSecond, bytesPerSecond = 2000, 1 << 20 // of a slow destination
	var rows, bytes int64
	for _, o := range manifest.Outputs {
		r, b := checkpoint.SizeOf(o)
		rows, bytes = rows+r, bytes+b
	}
	return time.Duration(max(rows/rowsPerSecond, bytes/bytesPerSecond)) * time.Second
}

// stopTimedOut ends a stop that has reached its deadline.
func (m *Machine) stopTimedOut() {
	err := errors.New("stopped before the last checkpoint was committed, because it took too long; " +
		"the job will resume from the previous checkpoint")
	switch {
	case m.idleStop:
		err = fmt.Errorf("the job has read its input, but stopped before all results were committed and published, "+
			"because it made no progress for %s; check that its sinks and functions respond, and run it again: it "+
			"resumes from its last checkpoint", m.set.UntilIdle)
	case m.draining:
		err = errors.New("stopped before everything was drained, because it took too long; continue with --drain")
	}
	m.finish(&End{Err: base.WithKind(base.Retry, err)}, "stop")
}

// mustCommit reports whether a change is waiting for the next manifest.
func (m *Machine) mustCommit(now time.Time) bool {
	listed := m.open == nil && len(m.listings) > 0
	hasNews := m.damage != nil || m.advice != nil || m.amendment != nil
	return m.complete() || m.restartDue() || m.reassignDue(now) || listed || m.pinsDue() || hasNews
}

// nextManifest returns the next manifest to commit, or nil if nothing changes.
func (m *Machine) nextManifest(now time.Time) (*pb.Manifest, commitInFlight) {
	var c commitInFlight
	body := checkpoint.Draft(m.manifest)
	// Apply the checkpoint first. The later steps bump the generation, which would fence it off.
	if m.complete() {
		m.applyCheckpoint(body, &c)
	}
	if m.end != nil {
		return nil, c
	}
	reassign := m.reassignDue(now)
	if reassign {
		m.abandon()
	}
	// New splits come before a reassignment, which then distributes them as well.
	listed := m.open == nil && m.discover(body, now)
	if reassign {
		m.redistribute(body)
	}
	if c.restart = reassign || m.restartDue() || body.Generation != m.manifest.Generation; c.restart {
		m.restart() // nothing of the old generation counts from here on
		// A pending reassignment starts the next generation itself: some group may have no worker.
		m.restarting = m.reassign != nil
		if body.Generation == m.manifest.Generation { // otherwise discover has bumped it
			checkpoint.BumpGeneration(body)
		}
	}
	m.record(body, &c, now)
	verified := m.recordDamage(body)
	advised := m.recordAdvice(body)
	c.amended = m.recordAmendment(body)
	hasNews := verified || advised || c.amended
	c.pack = m.moveInline(body)
	// Pins come last, because they capture the final list of objects.
	if pinned := m.pin(body, &c, now); !c.applied && !c.restart && !pinned && !listed && !hasNews {
		return nil, c
	}
	// An open checkpoint and compactions hold back the floor: their objects must not be deleted.
	body.Floor = checkpoint.Floor(body, m.next, m.openNumbers()...)
	if !m.pinsOpen(body) {
		checkpoint.Finish(body, now)
	}
	return body, c
}

// begin starts the commit of a manifest.
func (m *Machine) begin(body *pb.Manifest, c commitInFlight, now time.Time) {
	m.recordIncidents(body, now)
	checkpoint.MarkDue(body, now)
	c.body, c.since = body, now
	m.commit = &c
	m.ready.Commit, m.ready.Pack = body, c.pack
}

// openNumbers returns the numbers of the open checkpoint, the running compactions and the new
// archives.
func (m *Machine) openNumbers() (ns []uint64) {
	if m.open != nil {
		ns = append(ns, m.open.n)
	}
	for _, t := range m.tasks {
		if !t.failed {
			ns = append(ns, t.n)
		}
	}
	return slices.AppendSeq(ns, maps.Values(m.archives))
}

// applyCheckpoint applies the reports of all groups to the next manifest. If that fails, the job
// restarts, because the groups have already built on these changes.
func (m *Machine) applyCheckpoint(body *pb.Manifest, c *commitInFlight) {
	var reports []*pb.Report
	for _, g := range body.Groups {
		reports = append(reports, m.open.reports[g.Id])
	}
	out := m.apply(body, reports...)
	if err := m.tooManyFailing(body, reports); err != nil && awaitsRepair(body, reports) && !m.failsOnlyBuild(err) {
		out = m.applyAsPartial(body, reports)
	}
	if out.Reason != checkpoint.Applied {
		m.log(true, "checkpoint refused, restarting", "checkpoint", m.open.n, "reason", out.String())
		if m.refusals++; m.refusals > maxRefusals {
			err := fmt.Errorf("the workers' reports cannot be committed: checkpoint %d was refused after %d earlier "+
				"refusals: %s", m.open.n, maxRefusals, out)
			m.finish(&End{Err: base.WithKind(base.Internal, err)}, "reports are refused")
		}
		m.abandon()
		m.restart()
		return
	}
	m.open, m.refusals, c.applied = nil, 0, true
	m.endCrashes(body)
	c.small = m.isSmall(reports)
	for _, k := range out.Dropped {
		m.garbage[k] = true
	}
	// Nothing is committed in this case, so that a corrected job reads these records again.
	err := cmp.Or(m.checkFirstBuilds(body, reports), m.tooManyBad(body, reports...), m.tooManyFailing(body, reports))
	if err != nil {
		m.fail(err, rejectionsOf(err), "too many bad records")
	} else if err := vanishedColumn(body); err != nil {
		m.finish(&End{Err: err}, "a column has vanished")
	} else if err := checkpoint.CheckBuild(m.manifest, body); err != nil {
		m.finish(&End{Err: err}, "the input of a build has vanished")
	}
	for _, r := range reports {
		m.tasksDone(r)
		m.logRemedies(r)
		if t := m.timesOf(r); t != nil {
			c.snapshots = append(c.snapshots, t)
		}
	}
}

// tasksDone removes the compactions that a report completes. Failed tasks stay until they time out,
// which serves as their backoff.
func (m *Machine) tasksDone(r *pb.Report) {
	for _, k := range r.Compactions {
		if len(k.Inputs) == 0 || k.Inputs[0].Object >= uint32(len(r.Objects)) {
			continue
		}
		kept := m.tasks[:0]
		for _, t := range m.tasks {
			if t.n != k.Snapshot || t.at.stage != k.Stage || t.inputs[0] != idOf(k.Inputs[0], r.Objects) {
				kept = append(kept, t)
			} else if k.Failed {
				t.failed = true
				kept = append(kept, t)
			}
		}
		m.tasks = kept
	}
}

// compacting reports whether the results of compactions are still to come.
func (m *Machine) compacting() bool {
	return slices.ContainsFunc(m.tasks, func(t task) bool { return !t.failed })
}

// manifestFor projects the committed manifest for a remote worker. A local worker shares it.
func (m *Machine) manifestFor(w *member) *pb.Manifest {
	if m.set.Settle == 0 {
		return m.manifest
	}
	return checkpoint.Project(m.manifest, w.group)
}

// CommitDone records that the manifest from Ready is durable. It sends the manifest to the workers,
// which may now publish its outputs, and starts garbage collection and compactions.
func (m *Machine) CommitDone(now time.Time) {
	c := m.commit
	if c == nil || m.end != nil {
		return
	}
	old := m.manifest
	m.manifest, m.commit, m.lastCommit, m.commitTook = c.body, nil, now, now.Sub(c.since)
	m.ready.Committed = c.snapshots
	m.ready.Amended = c.amended
	m.logCongestion()
	// Until now, recovery could have started from the old manifest and needed its objects.
	// Likewise, a pin protects the objects of its copy only once the pin is committed.
	m.collect(old)
	m.copies(c.pins)
	// A restart orphans the shuffle objects that were not announced. Survivors upload more until
	// they learn of it, so the listing is repeated after their next checkpoint.
	orphans := c.restart && checkpoint.Distributed(old)
	m.ready.Sweep = orphans || (c.applied && m.sweepAgain)
	m.sweepAgain = orphans || (!c.applied && m.sweepAgain)
	if m.manifest.FinishedUs != 0 {
		m.finish(&End{Finished: true}, "the job has finished")
		return
	}
	// Groups restart only now, because their new generation must be durable before they use it.
	if c.restart {
		m.start(now)
	} else {
		for _, w := range m.members {
			if w.assigned {
				committed := &pb.Committed{Manifest: m.manifestFor(w)}
				m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Committed{Committed: committed}})
			}
		}
	}
	// Schedule after the broadcast, so that a worker checks each task against a manifest that
	// already lists the task's inputs.
	if c.applied {
		m.endsInTransaction = endsInTransaction(old, m.manifest)
		m.scheduleCompactions(c.small, now)
	}
	m.advance(now)
}

// CommitFailed ends the term after a failed commit. The write may still take effect, so no other
// manifest may be committed on the same version.
func (m *Machine) CommitFailed(err error) {
	if m.end == nil {
		m.finish(&End{Err: err}, "the coordinator cannot commit")
	}
}

// collect tracks newly unreferenced objects and requests the deletion of all collectable garbage.
func (m *Machine) collect(old *pb.Manifest) {
	for _, k := range checkpoint.Garbage(old, m.manifest) {
		// The keys of a definition are never used again, and an idle job does not raise its floor.
		if slices.Contains(old.Definition.GetKeys(), k) {
			m.ready.Garbage = append(m.ready.Garbage, k)
		} else {
			m.garbage[k] = true
		}
	}
	for _, k := range checkpoint.Collectable(m.manifest, slices.Sorted(maps.Keys(m.garbage))) {
		m.ready.Garbage = append(m.ready.Garbage, k)
		delete(m.garbage, k)
	}
	m.ready.Garbage, m.shuffles.consumed = append(m.ready.Garbage, m.shuffles.consumed...), nil
	// A discarded report may be the duplicate of an applied one, whose objects are live.
	for _, o := range m.manifest.Objects {
		delete(m.garbage, o.Key)
	}
}

// scheduleCompactions sends new tasks to the workers. Each task takes the next checkpoint number, and
// holds the floor there to protect its outputs from garbage collection. After a small checkpoint, tasks
// wait for the next round.
func (m *Machine) scheduleCompactions(small bool, now time.Time) {
	if m.stopping || m.manifest.Ended || m.reassign != nil || m.set.Policy.Off || m.sourcesEnded() {
		return
	}
	policy := m.set.Policy
	policy.isDeferred = m.catchUp.defersCompactions()
	if small {
		if !m.roundMayBeDue() {
			return
		}
		policy = policy.forRound()
	}
	use := policy.usage(m.manifest)
	if small {
		if !m.roundDue(use) {
			return
		}
		use.markInline(m.manifest)
	}
	m.sendCompactions(policy, use, now)
}

func (m *Machine) sendCompactions(policy Policy, use usage, now time.Time) {
	for _, w := range m.members {
		if !w.assigned {
			continue
		}
		running := m.tasksOf(w.group)
		next := policy.forLanes(w.lanes).tasks(m.manifest, use, w.group, m.next, running)
		timeout := m.set.CompactionTimeout * time.Duration(1+inputBytes(running, next)/policy.MaxBytes)
		for _, t := range next {
			m.tasks = append(m.tasks, task{
				at: t.at, group: w.group, n: m.next, until: now.Add(timeout), bytes: t.bytes,
				inputs: inputsOf(t.Compaction, t.Objects), delaysEnd: policy.isOnlyRound,
			})
			m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Compaction{Compaction: t.CompactionTask}})
		}
	}
}

// compactInherited begins the compactions that earlier runs of a bounded job have left. No compaction
// follows the end of the input, so a job that reads a new file in each run would otherwise keep all
// old versions of its rows.
func (m *Machine) compactInherited(now time.Time) {
	if m.stopping || m.manifest.Ended || m.reassign != nil || checkpoint.InWaves(m.manifest) || !isBounded(m.manifest) {
		return
	}
	policy := m.set.Policy
	policy.isOnlyRound = true
	if use := policy.usage(m.manifest); !quick(use.state) { // Less is not worth a delay.
		m.sendCompactions(policy, use, now)
	}
}

// awaitsInherited reports whether the final checkpoint should wait for the results of compactInherited.
func (m *Machine) awaitsInherited() bool {
	if m.stopping || m.reassign != nil || m.anyRunner(func(w *member) bool { return w.progress.Urgent }) {
		return false
	}
	delaysEnd := func(t task) bool { return t.delaysEnd && !t.failed }
	return m.sourcesEnded() && slices.ContainsFunc(m.tasks, delaysEnd) && m.runningCompactions() > 0
}

// tasksOf returns the running compactions of a group.
func (m *Machine) tasksOf(group uint32) []task {
	return slices.DeleteFunc(slices.Clone(m.tasks), func(t task) bool { return t.group != group })
}
