package run

import (
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
)

// sampleEvery is the interval at which a coordinator measures the load of its job.
const sampleEvery = time.Second

// autoscale computes how many workers a job needs while its coordinator leads, and serves
// /v1/scaling.
type autoscale struct {
	clock   clock.Clock
	tracker *scaling.Tracker
	last    atomic.Pointer[measured] // nil until this process leads
}

// measured is the latest result.
type measured struct {
	scaling.Status
	lag time.Duration // -1: unknown
}

func newAutoscale(l scaling.Limits, c clock.Clock) *autoscale {
	return &autoscale{clock: c, tracker: scaling.NewTracker(l)}
}

// run takes measurements until ctx ends.
func (a *autoscale) run(ctx context.Context, d *coord.Driver) {
	for {
		if st, err := d.Status(ctx); err == nil {
			sample, lag := sampleOf(st, a.clock.Now())
			a.last.Store(&measured{a.tracker.Observe(sample), lag})
		}
		if a.clock.Sleep(ctx, sampleEvery) != nil {
			return
		}
	}
}

// sampleOf returns the input of the scaling law, and how long rows have been waiting (-1:
// unknown). While the bucket fails, the sample is stale: the workers cannot show their capacity,
// and more of them would not help.
func sampleOf(st coord.Status, now time.Time) (scaling.Sample, time.Duration) {
	s := scaling.Sample{
		At:      now,
		Workers: len(st.Workers),
		Moving:  st.Moving,
		Stale:   len(st.Workers) == 0 || st.BucketFails(),
	}
	if st.Moving { // a missing worker may come back, so count all that had a share
		s.Workers = max(s.Workers, len(checkpoint.Owners(st.Manifest)))
	}
	for _, w := range st.Workers {
		if !w.Has {
			continue
		}
		s.Stale = s.Stale || w.Load == nil || w.LoadAge > scaling.StaleAfter
		busiest := 0.0 // the busiest lane limits its worker
		for _, l := range w.Load.GetLanes() {
			busiest = max(busiest, l.Busy)
		}
		s.Busy += busiest
	}
	for _, x := range st.Splits {
		s.Rows += x.Rows
		if !x.Ended {
			s.Partitions++
		}
	}
	for _, stage := range st.Manifest.Stages {
		s.Partitions = max(s.Partitions, checkpoint.CountOf(stage))
	}
	if st.Manifest.SingleGroup { // one worker gets the whole job, and others would only stand by
		s.Partitions = min(s.Partitions, 1)
	}
	lag := time.Duration(-1)
	for _, l := range coord.LagOf(st.Splits) {
		s.Lag += max(0, l.Rows)
		lag = max(lag, l.Since)
	}
	return s, lag
}

// decision is the response of /v1/scaling. Rates are in rows per second.
type decision struct {
	Workers    int      `json:"workers"`  // the number of workers that the job should have now
	Wanted     int      `json:"wanted"`   // the same without limits on how fast it may change
	Required   float64  `json:"required"` // exact result of the scaling law; 0 while unknown
	Reason     string   `json:"reason"`
	Present    int      `json:"present"` // the number of connected workers
	Arrival    float64  `json:"arrival"`
	PerWorker  float64  `json:"rate_per_worker"` // of a worker that is never idle; 0: unknown
	LagRows    int64    `json:"lag_rows"`
	LagSeconds *float64 `json:"lag_seconds"` // null: unknown
	Partitions int      `json:"partitions"`
	Stale      bool     `json:"stale"` // there is no recent measurement; the numbers are the last known ones
}

// decision returns the latest result, however old; ok is false if there is none.
func (a *autoscale) decision() (d decision, ok bool) {
	m := a.last.Load()
	if m == nil {
		return d, false
	}
	f := m.Facts
	d = decision{
		Workers:    m.Workers,
		Wanted:     m.Wanted,
		Required:   m.Required,
		Reason:     m.Reason.String(),
		Present:    f.Workers,
		Arrival:    f.Arrival,
		PerWorker:  f.PerWorker,
		LagRows:    int64(f.Lag),
		Partitions: f.Partitions,
		Stale:      f.Stale,
	}
	if m.lag >= 0 {
		s := m.lag.Seconds()
		d.LagSeconds = &s
	}
	if a.clock.Now().Sub(f.At) > scaling.StaleAfter {
		d.Reason, d.Stale = scaling.Stale.String(), true
	}
	return d, true
}

// ServeHTTP implements http.Handler.
func (a *autoscale) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	d, ok := a.decision()
	if !ok {
		http.Error(w, "this coordinator is a standby: ask the leader", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(d) // the only possible error is a closed connection
}
