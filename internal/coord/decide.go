package coord

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// maxRefusals is the number of consecutive refused snapshots of a worker after which the job stops.
const maxRefusals = 5

// advance runs after every input and takes the next step: it ends the job, starts a commit, or
// requests snapshots.
func (m *Machine) advance(now time.Time) {
	if m.end != nil {
		return
	}
	// Stop deadlines apply even while a commit is in flight.
	if m.draining && !m.extended && !now.Before(m.stopBy) {
		m.stopBy, m.extended = m.stopBy.Add(publishTime(m.manifest)), true
	}
	if m.stopping && !now.Before(m.stopBy) {
		m.stopTimedOut()
		return
	}
	if m.set.UntilIdle > 0 && !m.stopping && m.caughtUp() && (m.inOneSnapshot() || m.quiescent()) {
		m.log(false, "caught up with the input")
		m.closeUntil = now.Add(connectors.RollGrace).UnixMicro()
		m.RequestDrain(now, now.Add(m.set.UntilIdle))
		return
	}
	m.startSingle(now)
	if m.commit == nil {
		m.dismiss(now)
	}
	// Commit before requesting snapshots, so that each snapshot builds on a committed base.
	if m.commit != nil || !m.commitDue(now) {
		return
	}
	if body, c := m.nextManifest(now); body != nil {
		m.begin(body, c, now)
		return
	}
	if m.end == nil {
		m.requestSnapshots(now)
	}
}

// publishTime returns the extra time that a drain gets for the outputs of manifest. A sink rolls
// back an output that is interrupted, so with a fixed timeout no drain could ever publish a large
// one.
func publishTime(manifest *pb.Manifest) time.Duration {
	const rowsPerSecond, bytesPerSecond = 2000, 1 << 20 // of a slow destination
	var rows, bytes int64
	for _, o := range manifest.Outputs {
		for _, s := range o.Sections {
			rows, bytes = rows+s.Rows, bytes+s.Length
		}
		for _, r := range o.Result {
			rows, bytes = rows+r.Rows, bytes+r.Length
		}
	}
	return time.Duration(max(rows/rowsPerSecond, bytes/bytesPerSecond)) * time.Second
}

// stopTimedOut ends a stop that has reached its deadline.
func (m *Machine) stopTimedOut() {
	late := slices.ContainsFunc(m.members, func(w *member) bool {
		return w.open != nil || w.lastSnapshot < m.stopFrom && m.hasChanges(w)
	})
	switch {
	case m.draining:
		err := errors.New("stopped before everything was drained, because it took too long; continue with --drain")
		m.finish(&End{Err: base.WithKind(base.Retry, err)}, "stop")
	case late || m.commit != nil || !m.unfinished():
		err := errors.New("stopped before the last checkpoint was committed, because it took too long; " +
			"the job will resume from the previous checkpoint")
		m.finish(&End{Err: base.WithKind(base.Retry, err)}, "stop")
	default:
		m.log(true, "stopped with rows in flight between stages; they will be read when the job resumes")
		m.finish(&End{}, "stop")
	}
}

// commitDue implements group commit: a report lingers briefly for the reports of other groups. It
// also enforces the bucket's minimum interval between commits.
func (m *Machine) commitDue(now time.Time) bool {
	if len(m.reports) == 0 && len(m.restarts) == 0 && len(m.listings) == 0 && !m.reassignDue(now) && !m.pinsDue() {
		return true
	}
	if now.Before(m.lastCommit.Add(m.set.CommitGap)) {
		return false
	}
	return len(m.restarts) > 0 || len(m.listings) > 0 || m.pinsDue() || m.reassignDue(now) || !m.anyOthersOpen() ||
		!now.Before(m.firstReportAt.Add(m.linger()))
}

// anyOthersOpen reports whether a group without a report has an open snapshot.
func (m *Machine) anyOthersOpen() bool {
	return slices.ContainsFunc(m.members, func(w *member) bool {
		return w.open != nil && !slices.ContainsFunc(m.reports, func(r *pb.Report) bool { return r.Group == w.group })
	})
}

// nextManifest returns the next manifest to commit, or nil if nothing changes.
func (m *Machine) nextManifest(now time.Time) (*pb.Manifest, commitInFlight) {
	c := commitInFlight{assign: map[uint32]bool{}}
	var body *pb.Manifest
	begun := func() {
		if body == nil {
			body = proto.CloneOf(m.manifest)
			body.Nonce = ""
		}
	}
	// Apply reports first. The later steps bump generations, which would fence the reports off.
	for len(m.reports) > 0 && m.end == nil {
		r := m.reports[0]
		m.reports = m.reports[1:]
		begun()
		if m.layoutChanged && body.Layout == m.manifest.Layout {
			body.Layout++
		}
		if m.applyReport(body, r) {
			c.applied = true
			if t := m.timesOf(r); t != nil {
				c.snapshots = append(c.snapshots, t)
			}
		}
	}
	// Fence off the groups that must restart.
	for id := range m.restarts {
		begun()
		checkpoint.BumpGeneration(body, id)
		c.assign[id] = true
	}
	clear(m.restarts)
	// New splits come before a reassignment, which then distributes them as well.
	listed := false
	if m.end == nil && len(m.listings) > 0 {
		begun()
		listed = m.discover(body, c.assign, now)
	}
	// A rescale waits for the next manifest if a report was applied, since it may have added
	// exchanges.
	if m.end == nil && m.reassignDue(now) && !(c.applied && m.rescale != 0) {
		begun()
		for id := range m.redistribute(body) {
			c.assign[id] = true
		}
	}
	if body != nil {
		m.record(body, &c, now)
	}
	// Pins come last, because they capture the final list of objects.
	pinned := false
	if m.end == nil && (body != nil || m.pinsDue()) {
		begun()
		pinned = m.pin(body, &c, now)
	}
	if !c.applied && len(c.assign) == 0 && !pinned && !listed {
		return nil, c
	}
	// Open snapshots and compactions hold back the floor: their objects must not be deleted.
	body.Floor = checkpoint.Floor(body, m.next, m.openNumbers()...)
	if !m.pinsOpen(body) {
		checkpoint.Finish(body, now)
	}
	return body, c
}

// begin starts the commit of a manifest.
func (m *Machine) begin(body *pb.Manifest, c commitInFlight, now time.Time) {
	m.recordIncidents(body, now)
	c.body, c.since = body, now
	m.layoutChanged = m.layoutChanged && body.Layout == m.manifest.Layout
	m.commit = &c
	m.ready.Commit = body
}

// openNumbers returns the numbers of the open snapshots, the running compactions and the new
// archives.
func (m *Machine) openNumbers() (ns []uint64) {
	for _, w := range m.members {
		if w.open != nil {
			ns = append(ns, w.open.n)
		}
	}
	for _, t := range m.tasks {
		if !t.failed {
			ns = append(ns, t.n)
		}
	}
	return slices.AppendSeq(ns, maps.Values(m.archives))
}

// applyReport applies a report to the next manifest. If that fails, it answers the worker and
// returns false. Success is acknowledged only after the commit, in CommitDone.
func (m *Machine) applyReport(body *pb.Manifest, r *pb.Report) bool {
	out := checkpoint.ApplyOutcome{Reason: checkpoint.BadContent, Detail: "this snapshot was not requested"}
	if r.Snapshot < m.next {
		out = m.apply(body, r)
	}
	w := m.holder(r)
	switch out.Reason {
	case checkpoint.Applied:
		// Nothing is committed in this case, so that a corrected job reads these records again.
		if err := m.tooManyBad(body, r); err != nil {
			m.finish(&End{Err: err}, "too many bad records")
			return false
		}
		maps.DeleteFunc(m.unapplied, func(n uint64, group uint32) bool { return group == r.Group && n <= r.Snapshot })
		if w != nil {
			w.refusals = 0
			if w.open != nil && w.open.n <= r.Snapshot {
				w.open = nil
			}
		}
		m.tasksDone(r)
		for _, k := range out.Dropped {
			m.garbage[k] = true
		}
		return true
	case checkpoint.Duplicate:
		if w != nil {
			m.sendCommitted(w)
		}
		return false
	}
	m.log(true, "report refused", "group", r.Group, "snapshot", r.Snapshot, "reason", out.String())
	// The objects of a refused report are garbage candidates; Collectable has the last word.
	for _, o := range r.Objects {
		m.garbage[o.Key] = true
	}
	if w == nil {
		return false
	}
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Refused{Refused: &pb.Refused{
		Snapshot:   r.Snapshot,
		SnapshotId: r.SnapshotId,
		Reason:     out.String(),
		Manifest:   m.manifestFor(w),
	}}})
	m.layoutChanged = true
	// The worker restarts its group from the manifest in the answer.
	if w.open != nil && r.Snapshot == w.open.n && r.Generation == m.group(w.group).Generation {
		m.reset(w)
		if w.refusals++; w.refusals > maxRefusals {
			err := fmt.Errorf(
				"the worker's reports cannot be committed: snapshot %d was refused after %d earlier refusals: %s",
				r.Snapshot, maxRefusals, out)
			m.finish(&End{Err: base.WithKind(base.Internal, err)}, "reports are refused")
		}
	}
	return false
}

// holder returns the worker that runs the group of a report, or nil if there is none.
func (m *Machine) holder(r *pb.Report) *member {
	for _, w := range m.members {
		if w.hasGroup && w.group == r.Group {
			return w
		}
	}
	return nil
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

func (m *Machine) sendCommitted(w *member) {
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Committed{Committed: &pb.Committed{Manifest: m.manifestFor(w)}}})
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
	// Until now, recovery could have started from the old manifest and needed its objects.
	// Likewise, a pin protects the objects of its copy only once the pin is committed.
	m.collect(old)
	m.copies(c.pins)
	if m.manifest.FinishedUs != 0 {
		m.finish(&End{Finished: true}, "the job has finished")
		return
	}
	// Groups restart only now, because their new generation must be durable before they use it.
	for _, w := range m.members {
		switch {
		case !w.hasGroup:
		case c.assign[w.group] && !w.leaving:
			m.start(w)
		case w.assigned:
			m.sendCommitted(w)
		}
	}
	// Schedule after the broadcast, so that a worker checks each task against a manifest that
	// already lists the task's inputs.
	if c.applied {
		m.scheduleCompactions(now)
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
		m.garbage[k] = true
	}
	for _, k := range checkpoint.Collectable(m.manifest, slices.Sorted(maps.Keys(m.garbage))) {
		m.ready.Garbage = append(m.ready.Garbage, k)
		delete(m.garbage, k)
	}
	// A refused report may have been applied on redelivery, which makes its objects live.
	for _, o := range m.manifest.Objects {
		delete(m.garbage, o.Key)
	}
}

// scheduleCompactions sends new tasks to the workers. Each task takes the next snapshot number, and
// holds the floor there to protect its outputs from garbage collection.
func (m *Machine) scheduleCompactions(now time.Time) {
	if m.stopping || m.manifest.Ended || m.reassign != nil || m.set.Policy.Off {
		return
	}
	use := m.set.Policy.usage(m.manifest)
	for _, w := range m.members {
		if !w.assigned || m.restarts[w.group] || w.progress != nil && w.progress.Ended {
			continue
		}
		busy := slices.DeleteFunc(slices.Clone(m.tasks), func(t task) bool { return t.group != w.group })
		for _, t := range m.set.Policy.tasks(m.manifest, use, w.group, m.next, busy) {
			m.tasks = append(m.tasks, task{
				at: t.at, group: w.group, n: m.next, since: now, bytes: t.bytes,
				inputs: inputsOf(t.Compaction, t.Objects),
			})
			m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Compaction{Compaction: t.CompactionTask}})
		}
	}
}
