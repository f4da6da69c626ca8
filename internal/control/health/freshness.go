package health

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// State says whether a job makes progress, as far as its bucket shows that.
type State string

// The states of a job.
const (
	Running  State = "running"  // a process runs it, or an invocation has recently done so
	Failed   State = "failed"   // its last process ended with an error, or was killed
	Stopped  State = "stopped"  // no process runs it
	Finished State = "finished" // its input has ended, and all output is published
	Unknown  State = "unknown"  // its lease is taken, but the holder shows no sign of life
)

// recentCommit is how long after a commit a job is presumed running, if its lease is inconclusive.
const recentCommit = time.Minute

// Freshness describes how well the materialized views of a manifest reflect the job's input.
type Freshness struct {
	State   State
	Failure *Incident // as in Report
	// Lag is the age of the oldest input that the views may lack. It is 0 if the job keeps up or has
	// finished, and negative if it is unknown.
	Lag time.Duration
	// Outage names the source or sink for which a running job waits, with the last error from it. It
	// is empty until the job has fallen behind.
	Outage string
}

// Freshness combines a manifest with the job's stored failures, its lease and its pulse.
func (l Log) Freshness(ctx context.Context, manifest *pb.Manifest) (Freshness, error) {
	var p pulse
	var pulseErr error
	var reading sync.WaitGroup
	reading.Go(func() { p, pulseErr = l.readPulse(ctx, manifest) })
	report, leader, err := l.report(ctx, manifest)
	reading.Wait()
	if err := cmp.Or(err, pulseErr); err != nil {
		return Freshness{}, err
	}
	f := Freshness{Failure: report.Failure}
	switch {
	case f.Failure != nil:
		f.State = Failed
	case manifest.FinishedUs != 0:
		f.State = Finished
	case leader == nil:
		f.State = Unknown
	default:
		f.State = l.activity(manifest, *leader, p)
	}
	now := l.Store.Clock.Now()
	f.Lag = lagOf(manifest, f.State, p, now)
	if f.State == Running && p.Term == manifest.Term && p.isRecent(now) {
		f.Outage = p.Outage
	}
	return f, nil
}

// Activity returns the state of a job that has neither failed nor finished.
func (l Log) Activity(ctx context.Context, manifest *pb.Manifest) State {
	leader, err := l.Leader(ctx)
	if err != nil {
		return Unknown
	}
	p, _ := l.readPulse(ctx, manifest) // without it, the lease decides
	return l.activity(manifest, leader, p)
}

// MayRestart reports whether the bucket suggests that a schedule or a platform will start the job
// again. An idle function leaves a sign of life only if the job has views or mirrors. The manifest
// may be nil.
func (l Log) MayRestart(ctx context.Context, manifest *pb.Manifest) (bool, error) {
	p, err := l.lastPulse(ctx)
	if err != nil {
		return false, err
	}
	if p.Invocation && p.isRecent(l.Store.Clock.Now()) {
		return true, nil
	}
	if objstore.LockerOf(l.Store.Bucket) != nil { // Nothing restarts a typical job in a local folder.
		return false, nil
	}
	report, leader, err := l.report(ctx, cmp.Or(manifest, &pb.Manifest{}))
	isLeased := leader != nil && (leader.Owner != "" || leader.IsInvocation) // perhaps by a killed process
	return report.Failure != nil || (isLeased && manifest != nil), err
}

func (l Log) activity(manifest *pb.Manifest, leader objstore.Leader, p pulse) State {
	now := l.Store.Clock.Now()
	// A process that has the bucket to itself takes no lease.
	mayRun := leader.Owner != "" || l.Store.Bucket.Limits().Private
	switch {
	case leader.Alive, leader.IsInvocation, p.isRecent(now) && p.Invocation, p.isRecent(now) && !p.Ended && mayRun:
		return Running
	case leader.Owner == "":
		return Stopped
	case now.Sub(time.UnixMicro(manifest.CommittedUs)).Abs() < recentCommit:
		return Running
	}
	return Unknown
}

func (p pulse) isRecent(now time.Time) bool {
	return now.Sub(time.UnixMicro(p.AtUs)).Abs() < p.lifetime()
}

// lagOf returns the value of Freshness.Lag.
func lagOf(manifest *pb.Manifest, state State, p pulse, now time.Time) time.Duration {
	switch {
	case manifest.FinishedUs != 0:
		return 0
	case p.CompleteUs == 0, time.UnixMicro(p.CompleteUs).Sub(now) > checkpoint.ClockTolerance:
		return -1
	case p.Epoch > manifest.Epoch: // the pulse describes newer views
		return max(0, now.Sub(time.UnixMicro(min(p.CompleteUs, manifest.CommittedUs))))
	case state == Running && p.KeepsUp && p.Term == manifest.Term && p.isRecent(now):
		return 0
	}
	return max(0, now.Sub(time.UnixMicro(p.CompleteUs)))
}
