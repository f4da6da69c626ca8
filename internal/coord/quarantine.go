package coord

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// One worker can stall the whole job, because every checkpoint needs all of them. A worker that keeps
// crashing or is very slow is therefore quarantined: it stays connected, but gets no work.
const (
	// crashLimit is the number of crashes from which a worker must wait before it rejoins. The wait
	// starts at minQuarantine and doubles with each further crash.
	crashLimit    = 3
	minQuarantine = 10 * time.Second
	// maxQuarantine is also how long a slow worker waits, and how long a crash is remembered.
	maxQuarantine = 10 * time.Minute

	// A worker is slow if, for slowAfter, a stage keeps it busy although the median worker processes
	// slowFactor times as many rows per busy second. A hot key adds rows but does not slow them.
	slowFactor = 4
	slowAfter  = 30 * time.Second
	slowBusy   = 0.8
)

// quarantine holds the recent failures of workers, by name.
type quarantine map[string]failures

type failures struct {
	crashes int
	evicted bool
	until   time.Time // end of the quarantine
	reason  string
}

// crashed records a crash.
func (q quarantine) crashed(name string, now time.Time) {
	maps.DeleteFunc(q, func(_ string, f failures) bool { return now.Sub(f.until) > maxQuarantine })
	f := failures{crashes: q[name].crashes + 1, until: now}
	if f.crashes >= crashLimit {
		f.until = now.Add(min(minQuarantine<<min(f.crashes-crashLimit, 10), maxQuarantine))
		f.reason = fmt.Sprintf("has failed %d times", f.crashes)
	}
	q[name] = f
}

// noteIsolation excuses the next failures if all workers are silent. The coordinator was then
// probably paused or cut off, and the workers are about to reconnect.
func (m *Machine) noteIsolation(now time.Time) {
	heard := func(w *member) bool { return now.Sub(w.seen) < m.set.Silence }
	if m.set.Silence > 0 && !slices.ContainsFunc(m.members, heard) {
		m.excusedUntil = now.Add(m.set.Silence)
	}
}

// admit reports whether a new worker may get work now. Otherwise it starts the worker's quarantine.
func (m *Machine) admit(w *member, now time.Time) bool {
	f := m.quarantine[w.name]
	if now.Before(f.until) {
		w.benched = f.until
		m.log(true, "worker is quarantined", "worker", w.name, "reason", f.reason, "for", f.until.Sub(now))
	}
	return w.benched.IsZero()
}

// readmit ends the quarantines that have expired.
func (m *Machine) readmit(now time.Time) {
	for _, w := range m.members {
		if !w.benched.IsZero() && !now.Before(w.benched) {
			w.benched = time.Time{}
			m.scheduleReassignment(now, m.set.Settle)
		}
	}
}

// evict quarantines a running worker, and reports whether it has. It evicts only one at a time: if the
// next owner of the work is slow too, the cause is the work and not the worker.
func (m *Machine) evict(w *member, reason string, now time.Time) bool {
	for _, f := range m.quarantine {
		if f.evicted && now.Before(f.until.Add(maxQuarantine)) {
			return false
		}
	}
	if len(w.stages) > 0 { // a task of a function runs in a new place each time
		return false
	}
	m.log(true, "removing a worker", "worker", w.name, "reason", reason)
	m.noteIncident(pb.Incident_WORKER_FAILED, "", fmt.Sprintf("worker %s %s", w.name, reason), now)
	m.quarantine[w.name] = failures{evicted: true, until: now.Add(maxQuarantine), reason: reason}
	m.remove(w, now)
	m.sendStop(w, &pb.Stop{Reason: "the worker " + reason, Reconnect: true})
	return true
}

// checkSpeed evicts a worker whose load reports have shown it to be slow for long enough.
func (m *Machine) checkSpeed(w *member, now time.Time) {
	slowdown := 0.0
	for _, l := range w.observed.load.Lanes {
		// The rows of different sources are not comparable.
		if l.Busy-l.Throttled >= slowBusy && (l.Stage > 0 || len(m.manifest.Sources) == 1) {
			slowdown = max(slowdown, m.slowdown(w, l.Stage))
		}
	}
	switch {
	case slowdown < slowFactor:
		w.slowSince = time.Time{}
	case w.slowSince.IsZero():
		w.slowSince = now
	case now.Sub(w.slowSince) >= slowAfter:
		m.evict(w, fmt.Sprintf("was %.0f times slower than the others", slowdown), now)
	}
}

// slowdown returns how many times faster the median of the other workers processes the rows of a stage,
// or 0 if that is unknown.
func (m *Machine) slowdown(w *member, stage uint32) float64 {
	var others []float64
	for _, x := range m.members {
		if speed := x.observed.speed(stage); x != w && x.assigned && speed > 0 {
			others = append(others, speed)
		}
	}
	own := w.observed.speed(stage)
	if len(others) == 0 || own == 0 {
		return 0
	}
	slices.Sort(others)
	return others[(len(others)-1)/2] / own
}
