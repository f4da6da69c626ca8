package coord

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Status is a read-only view of the coordinator, for display. It costs no request to the bucket,
// and never influences a commit.
type Status struct {
	Manifest  *pb.Manifest // the committed manifest
	Workers   []WorkerStatus
	Splits    []SplitStatus
	Backlogs  []checkpoint.Backlog // of the sinks
	Shuffled  int64                // bytes of shuffle objects that some reader has not consumed yet
	CommitFor time.Duration        // duration of the commit in flight; 0: none
	// Moving is set during a reassignment or restart, or without workers. Reassign describes the
	// cause, and ReassignFor is how long it has been due.
	Moving      bool
	Reassign    string
	ReassignFor time.Duration
	// BucketError is the coordinator's current bucket error, if any, and OutageFor its duration.
	BucketError string
	OutageFor   time.Duration
	Unlisted    []ListingOutage
	HotKeys     []HotKey
	Input       Input
	// Uncommitted is set if Manifest may lack rows that have been read. Checkpoints from the number
	// NextCheckpoint on will have them.
	Uncommitted    bool
	NextCheckpoint uint64
	Interval       time.Duration // between checkpoints
}

// Congested reports whether a slow sink has paused any source. More workers would not help then.
func (s Status) Congested() bool {
	return slices.ContainsFunc(s.Backlogs, func(b checkpoint.Backlog) bool { return b.Congested })
}

// SourceFails reports whether some source cannot be read or listed, so that its input is unknown.
func (s Status) SourceFails() bool {
	for _, w := range s.Workers {
		for _, o := range w.Load.GetOutages() {
			if w.Has && checkpoint.SourceOf(s.Manifest, o.Name) != nil {
				return true
			}
		}
	}
	return len(s.Unlisted) > 0
}

// RetainedLogs returns the logs that other systems keep for the job's sources.
func (s Status) RetainedLogs() (logs []*pb.RetainedLog) {
	for _, w := range s.Workers {
		if w.Has { // a worker that has lost its group still has its last load
			logs = append(logs, w.Load.GetRetainedLogs()...)
		}
	}
	return logs
}

// WorkerStatus describes a worker.
type WorkerStatus struct {
	ID         WorkerID
	Name       string
	Group      uint32
	Has        bool // it has a group
	Leaving    bool
	Silent     time.Duration // since its last message
	Progress   *pb.Progress  // nil: none since its group started
	Load       *pb.Load      // nil: none since its group started
	LoadAge    time.Duration
	LaneStill  []time.Duration // for each lane of Load: how long its watermark has not risen; 0: unknown
	InputStill time.Duration   // how long the job has committed no new input, as far as its reports show; 0: unknown
	Open       uint64          // number of the open checkpoint, if it waits for this worker; 0: none
	OpenFor    time.Duration
	// Quarantine is why the worker gets no work, if that is so, and QuarantineFor the remaining time.
	Quarantine    string
	QuarantineFor time.Duration
}

// Status returns the state of the machine.
func (m *Machine) Status(now time.Time) Status {
	s := Status{Manifest: m.manifest, Splits: m.splits(m.manifest, now), HotKeys: m.hotKeys()}
	s.Backlogs = m.backlogs(now)
	s.Unlisted = m.listingOutages(now)
	s.Input = m.traffic.input(m.manifest, s.Splits)
	s.Uncommitted = m.open != nil || m.commit != nil || m.hasChanges()
	s.NextCheckpoint, s.Interval = m.next, m.interval()
	awaited := m.awaited()
	for _, w := range m.members {
		x := w.status(now)
		if slices.Contains(awaited, w) {
			x.Open, x.OpenFor = m.open.n, now.Sub(m.open.since)
		}
		if !w.benched.IsZero() {
			x.Quarantine, x.QuarantineFor = m.quarantine[w.name].reason, w.benched.Sub(now)
		}
		s.Workers = append(s.Workers, x)
	}
	for _, o := range m.shuffles.unread {
		s.Shuffled += o.bytes
	}
	s.Moving = m.reassign != nil || !m.running()
	if d := m.reassign; d != nil {
		s.Reassign, s.ReassignFor = "a change of workers", now.Sub(d.at)
		if m.rescale != 0 {
			s.Reassign = fmt.Sprintf("a change to %d partitions", m.rescale)
		} else if d.forLoad {
			s.Reassign = "a move of splits"
		}
	}
	if m.commit != nil {
		s.CommitFor = now.Sub(m.commit.since)
	}
	return s
}

func (w *member) status(now time.Time) WorkerStatus {
	s := WorkerStatus{
		ID:       w.id,
		Name:     w.name,
		Group:    w.group,
		Has:      w.hasGroup,
		Leaving:  w.leaving,
		Silent:   now.Sub(w.seen),
		Progress: w.progress,
	}
	if w.observed.load == nil {
		return s
	}
	s.Load, s.LoadAge = w.observed.load, now.Sub(w.observed.at)
	s.InputStill = now.Sub(w.observed.marks[inputKey{}].since)
	for _, l := range s.Load.Lanes {
		still := time.Duration(0)
		if mk, ok := w.observed.marks[laneKey{l.Stage, l.Lo}]; ok && l.Hi > 0 {
			still = now.Sub(mk.since)
		}
		s.LaneStill = append(s.LaneStill, still)
	}
	return s
}

// Status returns the current state of the job. It returns an error if Run has returned, or if ctx
// is done first. It is safe for concurrent use.
func (d *Driver) Status(ctx context.Context) (s Status, err error) {
	err = d.Do(ctx, func(m *Machine, now time.Time) {
		s = m.Status(now)
		if d.opt.Outage != nil {
			s.BucketError, s.OutageFor = d.opt.Outage(now)
		}
	})
	return s, err
}

// Drain gracefully removes the worker with the given id or name. It returns the number of matches,
// and does nothing unless there is exactly one.
func (m *Machine) Drain(worker string, now time.Time) int {
	var found []*member
	for _, w := range m.members {
		if string(w.id) == worker || w.name == worker {
			found = append(found, w)
		}
	}
	if len(found) == 1 && !found[0].leaving && m.end == nil {
		m.release(found[0], now)
		m.advance(now)
	}
	return len(found)
}
