package view

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/objstore"
)

// JobState says whether a job makes progress, as far as its bucket shows that.
type JobState string

// The states of a job.
const (
	Running  = JobState(health.Running)  // a process runs it, or an invocation has recently done so
	Failed   = JobState(health.Failed)   // its last process ended with an error, or was killed
	Stopped  = JobState(health.Stopped)  // no process runs it
	Finished = JobState(health.Finished) // its input has ended, and all output is published
	Unknown  = JobState(health.Unknown)  // its lease is taken, but the holder shows no sign of life
	// Retained is the state for a view of a savepoint or a retained checkpoint, which never advances.
	Retained JobState = "retained"
)

// Freshness describes how up to date the materialized views of a checkpoint are.
type Freshness struct {
	Job   string
	State JobState
	// Checkpoint is the checkpoint whose rows the views show, and Committed is the time of its last
	// commit. Inside a source transaction, it precedes View.Epoch.
	Checkpoint uint64
	Committed  time.Time
	// Lag is the age of the oldest input that the views may lack. It is 0 if the job has finished, or
	// runs and keeps up with its input, however old its last commit is. It grows while the job is
	// stopped. It is negative if it is unknown, as during the first pass over a folder of files.
	Lag time.Duration
	// Error is why the job has failed, without secrets. It is empty unless State is Failed.
	Error string
}

// Freshness returns how up to date the view's materialized views are. It sends three small requests
// at once. The job's progress is known only for its newest checkpoint, so call Refresh first if the
// view has been open for long.
func (v *View) Freshness(ctx context.Context) (Freshness, error) {
	s := v.current()
	f := Freshness{Job: s.manifest.Job, Checkpoint: s.manifest.Epoch, Committed: time.UnixMicro(s.manifest.CommittedUs)}
	if held := s.manifest.Transaction; held != nil {
		f.Checkpoint, f.Committed = held.Epoch, time.UnixMicro(held.CommittedUs)
	}
	if s.pin != nil {
		f.State, f.Lag = Retained, -1
		return f, nil
	}
	job, err := health.Log{Store: v.store}.Freshness(ctx, s.manifest)
	if err != nil {
		return Freshness{}, err
	}
	f.State, f.Lag, f.Error = JobState(job.State), job.Lag, errorOf(s.manifest, job.Failure)
	return f, nil
}

// Of returns the freshness of one of the checkpoint's views, which differs from that of its job only while the
// view is being built, or has failed. Its lag is then unknown, unless it has earlier rows.
func (f Freshness) Of(m *Materialized) Freshness {
	switch {
	case m.Earlier != nil:
		f.Checkpoint, f.Committed = m.Earlier.Checkpoint, m.Earlier.Committed
		if f.State != Retained {
			f.Lag = max(f.Lag, m.view.store.Clock.Now().Sub(f.Committed))
		}
	case m.Building != "", m.Failure != "":
		f.Lag = -1
	}
	return f
}

// Stall says why the views of a job do not advance. Its texts have no secrets. The zero value means
// that the job reports no such reason.
type Stall struct {
	Failure string // as Freshness.Error
	Outage  string // the source or sink for which a running job waits, and the last error from it
}

// Stall returns why the view's job does not advance. It sends the same requests as Freshness.
func (v *View) Stall(ctx context.Context) (Stall, error) {
	s := v.current()
	if s.pin != nil {
		return Stall{}, nil
	}
	job, err := health.Log{Store: v.store}.Freshness(ctx, s.manifest)
	outage := checkpoint.CauseForReaders(s.manifest, job.Outage)
	return Stall{Failure: errorOf(s.manifest, job.Failure), Outage: outage}, err
}

// ClockWarning explains how a clock that was ahead affects the job's results, and how to repair
// them. It is empty if there is no such effect. It takes no request.
func (m *Materialized) ClockWarning() string {
	v, manifest := m.view, m.snap.manifest
	now := time.UnixMicro(manifest.CommittedUs)
	// A job in a private bucket may run on a simulated clock, as in a test.
	if !v.store.Bucket.Limits().Private {
		now = v.now()
	}
	if checkpoint.ClockWarning(manifest, now) == "" {
		return ""
	}
	if store := objstore.TimekeeperOf(v.store.Bucket); store != nil {
		if t, known := store.Time(); known { // the reader's clock may be the wrong one
			now = t
		}
	}
	return checkpoint.ClockWarning(manifest, now)
}

// errorOf returns the text of a failure, which may be nil.
func errorOf(manifest *pb.Manifest, failure *health.Incident) string {
	if failure == nil {
		return ""
	}
	return checkpoint.CauseForReaders(manifest, failure.Cause())
}
