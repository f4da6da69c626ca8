package coord

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// hasChanges reports whether a snapshot of a worker would commit anything.
func (m *Machine) hasChanges(w *member) bool {
	p := w.progress
	if p == nil {
		return false
	}
	committed := m.stats().rows[w.group] - w.base // as counted by the worker, which starts from base
	return p.Pending || p.Rows != w.snapshotRows && p.Rows != committed || p.Ended && !m.group(w.group).Ended
}

// wantsSnapshot reports whether a worker has something to commit and no open snapshot. During a
// stop, it gets one last snapshot, and more only while work is unfinished.
func (m *Machine) wantsSnapshot(w *member) bool {
	if w.open != nil || w.progress == nil {
		return false
	}
	last := m.stopping && w.lastSnapshot >= m.stopFrom
	return m.hasChanges(w) && (!last || m.unfinished()) ||
		m.draining && !last && (m.hasOpenOutput(w.group) || m.watermarksLag())
}

// watermarksLag reports whether a short run has committed source positions without the watermark
// that follows from them. A lane may have taken its barrier just before another lane read its last
// row.
func (m *Machine) watermarksLag() bool { return m.set.UntilIdle > 0 && !m.set.Flow.Settled(m.manifest) }

// caughtUp reports whether every discovered split has reached the end of its available rows once.
func (m *Machine) caughtUp() bool {
	if len(m.listings) > 0 || len(m.missing) > 0 || m.reassign != nil {
		return false
	}
	all := checkpoint.Discoveries(m.manifest) + 1
	return !slices.ContainsFunc(m.stats().owners, func(group uint32) bool {
		return !slices.ContainsFunc(m.members, func(w *member) bool {
			return w.hasGroup && w.group == group && w.progress.GetCaughtUp() >= all
		})
	})
}

// inOneSnapshot reports whether the next snapshot will contain all effects of the rows read so far.
func (m *Machine) inOneSnapshot() bool {
	return !m.watermarksNeedCommit() && len(m.manifest.Exchanges) == 0 && !m.compacting()
}

// watermarksNeedCommit reports whether some watermarks propagate only through the manifest: between
// groups, or from active sources to idle sources.
func (m *Machine) watermarksNeedCommit() bool {
	return checkpoint.Distributed(m.manifest) ||
		slices.ContainsFunc(m.manifest.Sources, func(s *pb.Source) bool { return s.Component != "" })
}

// quiescent reports whether nothing is left to commit and all watermarks have propagated.
func (m *Machine) quiescent() bool {
	if m.commit != nil || m.anyOpen() || len(m.reports) > 0 || len(m.manifest.Exchanges) > 0 || m.compacting() ||
		slices.ContainsFunc(m.members, m.wantsSnapshot) {
		return false
	}
	return m.set.Flow.Settled(m.manifest)
}

// unfinished reports whether exchanges are unread or, during a drain, outputs are unpublished.
func (m *Machine) unfinished() bool {
	r := m.manifest
	return len(r.Exchanges) > 0 ||
		m.draining && (slices.ContainsFunc(r.Outputs, m.awaits) || len(r.DeadSections) > 0 || checkpoint.SweepDue(r))
}

// leftToDo reports whether a stop must wait for unfinished work. It does so only if there are
// workers to finish it; a drain also waits for workers to connect.
func (m *Machine) leftToDo() bool {
	return m.unfinished() && (m.draining || slices.ContainsFunc(m.members, func(w *member) bool { return w.assigned }))
}

func (m *Machine) hasOpenOutput(group uint32) bool {
	return slices.ContainsFunc(m.manifest.Outputs, func(o *pb.Output) bool {
		return o.Group == group && !o.Closed && m.awaits(o)
	})
}

// awaits reports whether the current drain must publish an output.
func (m *Machine) awaits(o *pb.Output) bool {
	policy, bytes := m.set.Rolls[o.Sink], int64(0)
	if o.Closed || m.closeUntil == 0 || !policy.Explicit {
		return true
	}
	for _, s := range o.Sections {
		bytes += s.Length
	}
	return policy.Due(bytes, time.Duration(m.closeUntil-o.OpenedUs)*time.Microsecond)
}

// snapshotDue returns the time of a worker's next snapshot. The interval is skipped at the end of
// input, during a stop, before a reassignment and under memory pressure.
func (m *Machine) snapshotDue(w *member, now time.Time) time.Time {
	if m.stopping || w.progress.Urgent || m.blocksIdleStop(w) ||
		m.reassign != nil && m.reassign.from != 0 && w.lastSnapshot < m.reassign.from ||
		w.progress.Ended && (w.progress.Pending || w.finalSnapshots == 0) {
		return now
	}
	return m.lastSnapshot.Add(m.set.Interval)
}

// blocksIdleStop reports whether a caught-up job is waiting only for this worker's next snapshot.
// That snapshot is delayed until it can carry the results of all running compactions.
func (m *Machine) blocksIdleStop(w *member) bool {
	if m.set.UntilIdle == 0 || !m.caughtUp() {
		return false
	}
	running := 0
	for _, t := range m.tasks {
		if t.group == w.group && !t.failed {
			running++
		}
	}
	return m.watermarksNeedCommit() || int(w.progress.Compacted) >= running
}

// requestSnapshots starts a checkpoint. When one worker is due, it triggers all workers with
// changes, so that they share a commit. It also completes a stop that has nothing left to wait for.
func (m *Machine) requestSnapshots(now time.Time) {
	due, fresh := false, false
	if d := m.reassign; d != nil && d.planned && d.from == 0 && !now.Before(d.at) {
		d.from = m.next
		if m.settled() { // no worker needs a last snapshot
			m.advance(now)
			return
		}
	}
	for _, w := range m.members {
		if m.wantsSnapshot(w) {
			fresh = true
			due = due || !now.Before(m.snapshotDue(w, now))
		}
	}
	switch {
	case due:
		for _, w := range m.members {
			if m.wantsSnapshot(w) {
				m.requestSnapshot(w, now)
			}
		}
	case m.stopping && !fresh && !m.anyOpen() && !m.leftToDo():
		m.stop(now)
	}
}

func (m *Machine) requestSnapshot(w *member, now time.Time) {
	p := w.progress
	w.open, w.lastSnapshot = &openSnapshot{m.next, now}, m.next
	m.unapplied[m.next] = w.group
	m.next++
	m.lastSnapshot, w.snapshotRows = now, p.Rows
	if w.resubmits {
		w.resubmits, w.snapshotRows = false, -1
	}
	if p.Ended {
		w.finalSnapshots++
	}
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Snapshot{Snapshot: &pb.Snapshot{
		Term:         m.manifest.Term,
		Generation:   m.group(w.group).Generation,
		Snapshot:     w.open.n,
		Final:        p.Ended,
		Hold:         m.rescale != 0 || m.stopping,
		Close:        m.draining,
		CloseUntilUs: m.closeUntil,
	}}})
}

// stop finishes a graceful stop. It takes any final savepoint, and makes one more commit if raising
// the floor would release garbage.
func (m *Machine) stop(now time.Time) {
	for i := range m.pins.wanted {
		m.pins.wanted[i].last = false
	}
	if m.pinsDue() {
		m.advance(now)
		return
	}
	if len(m.pins.copying) > 0 {
		return
	}
	if floor := checkpoint.Floor(m.manifest, m.next); len(m.garbage) > 0 && floor > m.manifest.Floor {
		if now.Before(m.lastCommit.Add(m.set.CommitGap)) {
			return
		}
		body := proto.CloneOf(m.manifest)
		body.Nonce, body.Floor = "", floor
		m.begin(body, commitInFlight{}, now)
		return
	}
	m.finish(&End{}, "stop")
}
