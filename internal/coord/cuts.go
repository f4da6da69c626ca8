package coord

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// hasChanges reports whether a cut of a worker would commit anything.
func (m *Machine) hasChanges(w *member) bool {
	p := w.progress
	if p == nil {
		return false
	}
	committed := m.facts().rows[w.group] - w.base // as counted by the worker, which starts from base
	return p.Pending || p.Rows != w.cutRows && p.Rows != committed || p.Ended && !m.group(w.group).Ended
}

// wantsCut reports whether a worker may be asked for a cut and has something to commit. When the
// job stops, each worker takes one last cut, and further ones as long as there is unfinished work.
// When it drains, the last cut is also taken to close open outputs.
func (m *Machine) wantsCut(w *member) bool {
	if w.open != nil || w.progress == nil {
		return false
	}
	last := m.stopping && w.lastCut >= m.stopFrom
	return m.hasChanges(w) && (!last || m.unfinished()) ||
		m.draining && !last && (m.hasOpenOutput(w.group) || m.watermarksLag())
}

// watermarksLag reports whether a short run has committed source positions without the watermark that
// follows from them. A lane may have taken its barrier just before another lane read its last row.
func (m *Machine) watermarksLag() bool { return m.set.UntilIdle > 0 && !m.set.Flow.Settled(m.root) }

// caughtUp reports whether every split has been read up to the rows that existed, at least once. Splits
// may have been found that no root contains yet.
func (m *Machine) caughtUp() bool {
	if len(m.listings) > 0 || len(m.missing) > 0 || m.reassign != nil {
		return false
	}
	all := checkpoint.Discoveries(m.root) + 1
	return !slices.ContainsFunc(m.facts().owners, func(group uint32) bool {
		return !slices.ContainsFunc(m.members, func(w *member) bool {
			return w.has && w.group == group && w.progress.GetCaughtUp() >= all
		})
	})
}

// inOneCut reports whether one more cut brings everything that follows from the rows that have been read.
// That is so if a single group passes rows and watermarks on in memory.
func (m *Machine) inOneCut() bool {
	return !m.byRoots() && len(m.root.Exchanges) == 0 && !m.compacting()
}

// byRoots reports whether some lanes learn their watermarks only from committed roots: if several groups share the job,
// or if an idle source may follow others.
func (m *Machine) byRoots() bool {
	return checkpoint.Shared(m.root) || slices.ContainsFunc(m.root.Sources, func(s *pb.Source) bool { return s.Component != "" })
}

// atRest reports whether nothing is left to commit, and each stage has the watermark of its inputs. Some lanes learn of
// it only from a committed root, and may then have results to emit.
func (m *Machine) atRest() bool {
	if m.commit != nil || m.anyOpen() || len(m.reports) > 0 || len(m.root.Exchanges) > 0 || m.compacting() ||
		slices.ContainsFunc(m.members, m.wantsCut) {
		return false
	}
	return m.set.Flow.Settled(m.root)
}

// unfinished reports whether a job that stops still has rows on their way between stages or, if it
// drains, unpublished outputs or dead letters.
func (m *Machine) unfinished() bool {
	r := m.root
	return len(r.Exchanges) > 0 ||
		m.draining && (len(r.Outputs) > 0 || len(r.DeadSections) > 0 || checkpoint.SweepDue(r))
}

// leftToDo reports whether a stop must wait for unfinished work. It does so only if there are
// workers to finish it; a drain also waits for workers to connect.
func (m *Machine) leftToDo() bool {
	return m.unfinished() && (m.draining || slices.ContainsFunc(m.members, func(w *member) bool { return w.assigned }))
}

func (m *Machine) hasOpenOutput(group uint32) bool {
	return slices.ContainsFunc(m.root.Outputs, func(o *pb.Output) bool { return o.Group == group && !o.Closed })
}

// cutDue returns when the next cut of a worker is due: usually after the interval. It is due at
// once at the end of the input, at a stop, before a reassignment, and if the worker's memory is
// full of uncommitted changes.
func (m *Machine) cutDue(w *member, now time.Time) time.Time {
	if m.stopping || w.progress.Urgent || m.lastsLonger(w) ||
		m.reassign != nil && m.reassign.from != 0 && w.lastCut < m.reassign.from ||
		w.progress.Ended && (w.progress.Pending || w.finalCuts == 0) {
		return now
	}
	return m.lastCut.Add(m.set.Interval)
}

// lastsLonger reports whether only another cut keeps a job from ending that has read its present input. The results of
// its compactions share a cut, which therefore waits for the last of them.
func (m *Machine) lastsLonger(w *member) bool {
	if m.set.UntilIdle == 0 || !m.caughtUp() {
		return false
	}
	running := 0
	for _, t := range m.tasks {
		if t.group == w.group && !t.failed {
			running++
		}
	}
	return m.byRoots() || int(w.progress.Compacted) >= running
}

// cuts requests cuts. When the cut of one worker is due, all workers with changes are asked, so
// that one commit serves them all. If a stop has nothing left to wait for, cuts ends the job.
func (m *Machine) cuts(now time.Time) {
	due, fresh := false, false
	if d := m.reassign; d != nil && d.planned && d.from == 0 && !now.Before(d.at) {
		d.from = m.next
		if m.settled() { // no worker needs a last cut
			m.advance(now)
			return
		}
	}
	for _, w := range m.members {
		if m.wantsCut(w) {
			fresh = true
			due = due || !now.Before(m.cutDue(w, now))
		}
	}
	switch {
	case due:
		for _, w := range m.members {
			if m.wantsCut(w) {
				m.cut(w, now)
			}
		}
	case m.stopping && !fresh && !m.anyOpen() && !m.leftToDo():
		m.stop(now)
	}
}

// cut requests a cut from a worker.
func (m *Machine) cut(w *member, now time.Time) {
	p := w.progress
	w.open, w.lastCut = &openCut{m.next, now}, m.next
	m.unfolded[m.next] = w.group
	m.next++
	m.lastCut, w.cutRows = now, p.Rows
	if w.again {
		w.again, w.cutRows = false, -1
	}
	if p.Ended {
		w.finalCuts++
	}
	m.send(w, &pb.ToWorker{Message: &pb.ToWorker_Cut{Cut: &pb.Cut{
		Term:       m.root.Term,
		Generation: m.group(w.group).Generation,
		Cut:        w.open.n,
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
	if floor := checkpoint.Floor(m.root, m.next); len(m.garbage) > 0 && floor > m.root.Floor {
		if now.Before(m.lastCommit.Add(m.set.CommitGap)) {
			return
		}
		body := proto.Clone(m.root).(*pb.Root)
		body.Nonce, body.Floor = "", floor
		m.begin(body, commitInFlight{}, now)
		return
	}
	m.finish(&End{}, "stop")
}
