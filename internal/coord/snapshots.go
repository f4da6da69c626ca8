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

// wantsSnapshot reports whether a worker may be asked for a snapshot and has something to commit. When the
// job stops, each worker takes one last snapshot, and further ones as long as there is unfinished work.
// When it drains, the last snapshot is also taken to close open outputs.
func (m *Machine) wantsSnapshot(w *member) bool {
	if w.open != nil || w.progress == nil {
		return false
	}
	last := m.stopping && w.lastSnapshot >= m.stopFrom
	return m.hasChanges(w) && (!last || m.unfinished()) ||
		m.draining && !last && (m.hasOpenOutput(w.group) || m.watermarksLag())
}

// watermarksLag reports whether a short run has committed source positions without the watermark that
// follows from them. A lane may have taken its barrier just before another lane read its last row.
func (m *Machine) watermarksLag() bool { return m.set.UntilIdle > 0 && !m.set.Flow.Settled(m.manifest) }

// caughtUp reports whether every split has been read up to the rows that existed, at least once. Splits
// may have been found that no manifest contains yet.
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

// inOneSnapshot reports whether one more snapshot brings everything that follows from the rows that have been read.
// That is so if a single group passes rows and watermarks on in memory.
func (m *Machine) inOneSnapshot() bool {
	return !m.watermarksNeedCommit() && len(m.manifest.Exchanges) == 0 && !m.compacting()
}

// watermarksNeedCommit reports whether some lanes learn their watermarks only from committed manifests: if several groups share the job,
// or if an idle source may follow others.
func (m *Machine) watermarksNeedCommit() bool {
	return checkpoint.Distributed(m.manifest) || slices.ContainsFunc(m.manifest.Sources, func(s *pb.Source) bool { return s.Component != "" })
}

// quiescent reports whether nothing is left to commit, and each stage has the watermark of its inputs. Some lanes learn of
// it only from a committed manifest, and may then have results to emit.
func (m *Machine) quiescent() bool {
	if m.commit != nil || m.anyOpen() || len(m.reports) > 0 || len(m.manifest.Exchanges) > 0 || m.compacting() ||
		slices.ContainsFunc(m.members, m.wantsSnapshot) {
		return false
	}
	return m.set.Flow.Settled(m.manifest)
}

// unfinished reports whether a job that stops still has rows on their way between stages or, if it
// drains, unpublished outputs or dead letters.
func (m *Machine) unfinished() bool {
	r := m.manifest
	return len(r.Exchanges) > 0 ||
		m.draining && (len(r.Outputs) > 0 || len(r.DeadSections) > 0 || checkpoint.SweepDue(r))
}

// leftToDo reports whether a stop must wait for unfinished work. It does so only if there are
// workers to finish it; a drain also waits for workers to connect.
func (m *Machine) leftToDo() bool {
	return m.unfinished() && (m.draining || slices.ContainsFunc(m.members, func(w *member) bool { return w.assigned }))
}

func (m *Machine) hasOpenOutput(group uint32) bool {
	return slices.ContainsFunc(m.manifest.Outputs, func(o *pb.Output) bool { return o.Group == group && !o.Closed })
}

// snapshotDue returns when the next snapshot of a worker is due: usually after the interval. It is due at
// once at the end of the input, at a stop, before a reassignment, and if the worker's memory is
// full of uncommitted changes.
func (m *Machine) snapshotDue(w *member, now time.Time) time.Time {
	if m.stopping || w.progress.Urgent || m.blocksIdleStop(w) ||
		m.reassign != nil && m.reassign.from != 0 && w.lastSnapshot < m.reassign.from ||
		w.progress.Ended && (w.progress.Pending || w.finalSnapshots == 0) {
		return now
	}
	return m.lastSnapshot.Add(m.set.Interval)
}

// blocksIdleStop reports whether only another snapshot keeps a job from ending that has read its present input. The results of
// its compactions share a snapshot, which therefore waits for the last of them.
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

// requestSnapshots requests snapshots. When the snapshot of one worker is due, all workers with changes are asked, so
// that one commit serves them all. If a stop has nothing left to wait for, snapshots ends the job.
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

// requestSnapshot requests a snapshot from a worker.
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
		Term:       m.manifest.Term,
		Generation: m.group(w.group).Generation,
		Snapshot:   w.open.n,
		Final:      p.Ended,
		Hold:       m.rescale != 0 || m.stopping,
		Close:      m.draining,
	}}})
}

// stop ends the job after a requested stop. Everything new has been committed. If there is garbage
// at or above the floor, one more commit raises the floor, so that a clean stop leaves no garbage
// behind.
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
		body := proto.Clone(m.manifest).(*pb.Manifest)
		body.Nonce, body.Floor = "", floor
		m.begin(body, commitInFlight{}, now)
		return
	}
	m.finish(&End{}, "stop")
}
