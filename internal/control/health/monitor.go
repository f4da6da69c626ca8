package health

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

const (
	pollInterval = time.Second
	// minOutage is the duration from which an outage is stored.
	minOutage = 3 * time.Second
)

// Monitor polls a leader's status. It measures stalls, stores each outage once it has ended, and
// writes the job's pulse. The zero value is ready to use. Stalled, Failing and AnnounceSync may be
// called from any goroutine.
type Monitor struct {
	// Invocation says that the process is one of a series of short runs. Both fields must be set before Run.
	Invocation bool
	Schedule   Schedule

	stalled atomic.Int64
	failing atomic.Bool

	began   time.Time
	epoch   uint64
	waiting time.Time               // since when work has awaited a commit; zero if there is none
	outages map[string]*pb.Incident // not stored yet, by subject

	mu      sync.Mutex // guards the fields below while Run is active
	pulser  pulser
	earlier pulse // of the previous process; read only by a woken invocation
}

// Stalled returns how long work has been waiting for a commit, a source or a sink. It is 0 for a
// healthy idle job.
func (m *Monitor) Stalled() time.Duration { return time.Duration(m.stalled.Load()) }

// Failing reports whether, within coord.RecoveryTime, the job or one of its workers has failed, or
// the job has begun yet another copy of the same table.
func (m *Monitor) Failing() bool { return m.failing.Load() }

// Run polls until ctx is canceled. The status has no manifest while the job is starting.
func (m *Monitor) Run(ctx context.Context, log Log, status func() coord.Status) {
	clock := log.Store.Clock
	m.began, m.outages = clock.Now(), map[string]*pb.Incident{}
	m.mu.Lock()
	// Forget the progress of an earlier call, because the job may have been restored since.
	m.pulser = pulser{schedule: m.Schedule}
	if m.Invocation { // most of them need only the pulse at their end
		m.pulser.due = m.began.Add(pulseInterval)
	}
	if m.Schedule.Woken {
		m.earlier, _ = log.lastPulse(ctx) // without it, End writes a new one
	}
	m.mu.Unlock()
	for clock.Sleep(ctx, pollInterval) == nil {
		now, s := clock.Now(), status()
		m.observe(s, now)
		m.flush(ctx, log, now)
		m.mu.Lock()
		m.pulser.observe(ctx, log, s, m.longestOutage(now), m.Invocation, now)
		m.mu.Unlock()
	}
}

// AnnounceSync writes a pulse for a sync that a driver has completed. For after, see Synced.
func (m *Monitor) AnnounceSync(ctx context.Context, log Log, driver *coord.Driver, after uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.earlier = pulse{} // End must replace this pulse.
	return m.pulser.write(ctx, log, driver.Manifest(), pulse{Invocation: true, SyncedAfter: after})
}

// End writes the last pulse of the process. It must be called after Run has returned. last is the
// process's last manifest, or nil. caughtUp says that the process has ended because it had read all
// available input.
func (m *Monitor) End(ctx context.Context, log Log, last *pb.Manifest, caughtUp bool) error {
	if !hasPulse(last) || last.FinishedUs != 0 {
		return nil
	}
	// The reader would wait for the write. An older pulse only overestimates the lag.
	isRecent := log.Store.Clock.Now().Sub(time.UnixMicro(m.earlier.AtUs)).Abs() < pulseInterval
	if isRecent && m.earlier.Basis == BasisOf(last) && m.earlier.Wake == m.Schedule.Wake {
		return nil
	}
	p := &m.pulser.progress
	p.committed(last)
	if caughtUp && last.Transaction == nil && p.complete.Before(m.began) { // a short run may never be polled
		p.complete = m.began
	}
	return m.pulser.write(ctx, log, last, pulse{Ended: true, Invocation: m.Invocation})
}

// Flush stores the remaining outages. It must be called after Run has returned.
func (m *Monitor) Flush(ctx context.Context, log Log) {
	m.flush(ctx, log, log.Store.Clock.Now().Add(pollInterval))
}

// flush stores the outages that were last seen before the given time. Failed writes are retried by
// the next call.
func (m *Monitor) flush(ctx context.Context, log Log, before time.Time) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	for subject, x := range m.outages {
		x.Count = 1
		if x.LastUs < before.UnixMicro() && log.add(ctx, x) == nil {
			delete(m.outages, subject)
		}
	}
}

// longestOutage describes the longest outage that the poll at the given time has seen, or returns "".
func (m *Monitor) longestOutage(now time.Time) string {
	var longest *pb.Incident
	for _, x := range m.outages {
		if x.LastUs == now.UnixMicro() && (longest == nil || x.FirstUs < longest.FirstUs) {
			longest = x
		}
	}
	if longest == nil {
		return ""
	}
	return longest.Subject + ": " + longest.Text
}

func (m *Monitor) observe(s coord.Status, now time.Time) {
	var stalled time.Duration
	outage := func(subject, cause string, lasts time.Duration) {
		stalled = max(stalled, lasts)
		if lasts >= minOutage {
			x := checkpoint.NewIncident(pb.Incident_OUTAGE, subject, cause, now)
			x.FirstUs = now.Add(-lasts).UnixMicro()
			m.outages[subject] = x
		}
	}
	cause, lasts := s.Outage()
	outage("the bucket", cause, lasts)
	for _, o := range s.Unlisted {
		outage(fmt.Sprintf("%q", o.Source), o.Error, o.Lasts)
	}
	pending := s.Moving || s.CommitFor > 0
	for _, w := range s.Workers {
		stalled = max(stalled, w.OpenFor)
		pending = pending || w.Open != 0 || w.Progress.GetPending()
		for _, o := range w.Load.GetOutages() {
			outage(fmt.Sprintf("%q", o.Name), o.Error, time.Duration(o.Us)*time.Microsecond)
		}
	}
	// Measure from the arrival of the work. The last commit may precede a long idle period.
	switch epoch := s.Manifest.GetEpoch(); {
	case !pending:
		m.waiting = time.Time{}
	case m.waiting.IsZero() || epoch != m.epoch:
		m.waiting, m.epoch = now, epoch
	default:
		stalled = max(stalled, now.Sub(m.waiting))
	}
	m.stalled.Store(int64(stalled))

	failing := s.Manifest.GetFailingSinceUs() != 0 && now.Sub(m.began) < coord.RecoveryTime
	for _, x := range s.Manifest.GetIncidents() {
		isRecent := now.Sub(time.UnixMicro(x.LastUs)) < coord.RecoveryTime
		failing = failing || (isRecent && (x.Kind == pb.Incident_WORKER_FAILED || isCopyLoop(x)))
	}
	m.failing.Store(failing)
}
