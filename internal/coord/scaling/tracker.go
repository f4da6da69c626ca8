package scaling

import (
	"cmp"
	"time"
)

// Time spans for measuring rates.
const (
	rateWindow   = time.Minute
	leastWindow  = 15 * time.Second // rates over a shorter time are too inaccurate
	StaleAfter   = 5 * time.Second  // age from which a measurement is not used
	firstRestart = 10 * time.Second // assumed rescale downtime until one is measured
	// leastBusy is the total utilization below which the processing rate is too noisy to use.
	leastBusy = 0.05
)

// Sample holds the counts at one time.
type Sample struct {
	At         time.Time
	Rows       int64   // rows read since the run started
	Lag        int64   // rows that have arrived and are not read yet, as far as known
	Busy       float64 // sum of the workers' utilizations, each from 0 to 1
	Partitions int
	Workers    int
	Moving     bool
	Stale      bool
	Bottleneck Bottleneck
}

// Status is a decision with the measurements behind it.
type Status struct {
	Decision
	Facts Facts
}

// Tracker turns per-second samples into decisions. It is not safe for concurrent use.
type Tracker struct {
	limits  Limits
	samples []Sample      // samples of the last minute, without a gap
	minutes []minute      // maxima of the last ten minutes, oldest first, without a gap
	rate    float64       // last measured rate of one worker; 0: none
	restart time.Duration // time that the last change of workers took; 0: none yet
	moves   time.Time     // time since which partitions are being reassigned; zero: they are not
	workers int           // number of the last decision; 0: none
	raised  time.Time     // time of the last increase
}

// minute holds the highest number wanted in one minute.
type minute struct {
	from, to time.Time
	wanted   int
}

// NewTracker returns a Tracker without measurements.
func NewTracker(l Limits) *Tracker { return &Tracker{limits: l} }

// Observe adds a sample and returns the decision for it. Samples must be in order of time.
func (t *Tracker) Observe(s Sample) Status {
	t.noteMove(s)
	f := Facts{
		At:         s.At,
		Lag:        float64(s.Lag),
		Restart:    cmp.Or(t.restart, firstRestart),
		Partitions: s.Partitions,
		Workers:    s.Workers,
		Moving:     s.Moving,
		Stale:      s.Stale,
	}
	var enough bool
	f.Arrival, f.PerWorker, enough = t.measure(s)
	f.Stale = f.Stale || (!s.Moving && !enough)
	f.Bottleneck = t.bottleneck()
	p := Past{Workers: t.workers, Raised: t.raised}
	p.Highest, p.Full = t.highest(s.At)
	d := Decide(t.limits, f, p)
	// Without a real decision to remember, the next sample starts from the running workers again.
	if t.workers == 0 && d.Reason.Frozen() {
		return Status{d, f}
	}
	if d.Workers > cmp.Or(t.workers, d.Workers) || (t.workers == 0 && d.Workers > s.Workers) {
		t.raised = s.At
	}
	t.workers = d.Workers
	if !d.Reason.Frozen() {
		t.note(s.At, d.Wanted)
	}
	return Status{d, f}
}

// noteMove measures how long a change of workers takes.
func (t *Tracker) noteMove(s Sample) {
	switch {
	case s.Moving && t.moves.IsZero():
		t.moves = s.At
	case !s.Moving && !s.Stale && !t.moves.IsZero():
		t.restart, t.moves = s.At.Sub(t.moves), time.Time{}
	}
}

// measure returns the arrival rate (rows read plus lag growth) and the per-worker rate over a
// sliding window. enough is false if the window is too short. A rebalance or a gap resets the
// window, but keeps the last per-worker rate.
func (t *Tracker) measure(s Sample) (arrival, perWorker float64, enough bool) {
	if s.Moving || s.Stale {
		t.samples = t.samples[:0]
		return 0, t.rate, false
	}
	if n := len(t.samples); n > 0 && s.At.Sub(t.samples[n-1].At) > StaleAfter {
		t.samples = t.samples[:0]
	}
	t.samples = append(t.samples, s)
	for len(t.samples) > 2 && s.At.Sub(t.samples[1].At) >= rateWindow {
		t.samples = t.samples[1:]
	}
	first := t.samples[0]
	d := s.At.Sub(first.At).Seconds()
	if d < leastWindow.Seconds() {
		return 0, t.rate, false
	}
	read, busy := float64(s.Rows-first.Rows)/d, 0.0
	for i, x := range t.samples[1:] {
		busy += x.Busy * x.At.Sub(t.samples[i].At).Seconds() / d
	}
	if read > 0 && busy >= leastBusy {
		t.rate = read / busy
	}
	return max(0, read+float64(s.Lag-first.Lag)/d), t.rate, true
}

// bottleneck returns the latest bottleneck if at least half of the window's samples have one.
// Otherwise a single sample without it would raise the number of workers.
func (t *Tracker) bottleneck() (last Bottleneck) {
	n := 0
	for _, s := range t.samples {
		if s.Bottleneck != NoBottleneck {
			n, last = n+1, s.Bottleneck
		}
	}
	if 2*n < len(t.samples) {
		return NoBottleneck
	}
	return last
}

// highest returns the maximum over the stabilization window, and whether the window is full.
func (t *Tracker) highest(now time.Time) (most int, full bool) {
	if len(t.minutes) == 0 || now.Sub(t.minutes[len(t.minutes)-1].to) > time.Minute {
		return 0, false
	}
	for _, m := range t.minutes {
		most = max(most, m.wanted)
	}
	return most, now.Sub(t.minutes[0].from) >= t.limits.settle()
}

// note adds a worker count to the window, which has ten buckets. A gap of a minute resets it.
func (t *Tracker) note(now time.Time, wanted int) {
	n := len(t.minutes)
	if n > 0 && now.Sub(t.minutes[n-1].to) > time.Minute {
		t.minutes, n = nil, 0
	}
	if n == 0 || now.Sub(t.minutes[n-1].from) >= t.limits.settle()/10 {
		t.minutes = append(t.minutes, minute{from: now})
		n++
	}
	m := &t.minutes[n-1]
	m.to, m.wanted = now, max(m.wanted, wanted)
	for len(t.minutes) > 1 && now.Sub(t.minutes[1].from) >= t.limits.settle() {
		t.minutes = t.minutes[1:]
	}
}
