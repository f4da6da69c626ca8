package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// pulseInterval is the time between two pulses that say the same.
	pulseInterval = time.Minute
	// laggingInterval replaces it while the job lags, and after a failed write.
	laggingInterval = 10 * time.Second
	// pulseDelay is how late a pulse may be.
	pulseDelay = 30 * time.Second
	// tolerance covers the age of the measurements and the duration of a checkpoint. A job keeps up
	// if its lag is at most that much longer than its checkpoint interval.
	tolerance = 5 * time.Second
)

// pulse is the content of PULSE. Times are Unix microseconds by the leader's clock.
type pulse struct {
	Basis string `json:"basis"` // see BasisOf
	Term  uint64 `json:"term"`
	Epoch uint64 `json:"epoch"`
	AtUs  int64  `json:"at_us"`
	// The views of checkpoint Epoch reflect all input that was available at CompleteUs. 0: unknown.
	CompleteUs int64 `json:"complete_us,omitempty"`
	// KeepsUp promises another pulse as soon as the job falls behind.
	KeepsUp    bool `json:"keeps_up,omitempty"`
	Ended      bool `json:"ended,omitempty"`      // its process no longer runs the job
	Invocation bool `json:"invocation,omitempty"` // a schedule will probably start the next process
	// Outage is as in Freshness.
	Outage string `json:"outage,omitempty"`
	// EveryUs is the interval of that schedule. 0: unknown.
	EveryUs int64 `json:"every_us,omitempty"`
	// Wake is the ARN through which readers can start the next process.
	Wake string `json:"wake,omitempty"`
	// SyncedAfter is Synced.After.
	SyncedAfter uint64 `json:"synced_after,omitempty"`
}

// Synced is a sync that an invocation has begun on its own, because no reader can reach it. In the
// checkpoint Epoch, the views that serve include all input that preceded the commit of the checkpoint
// After. It therefore satisfies a reader that has found an earlier checkpoint than After in CURRENT.
type Synced struct {
	Basis        string
	After, Epoch uint64
}

// LastSync returns the sync that the job's pulse announces. If there is none, After is 0.
func (l Log) LastSync(ctx context.Context) (Synced, error) {
	p, err := l.lastPulse(ctx)
	return Synced{Basis: p.Basis, After: p.SyncedAfter, Epoch: p.Epoch}, err
}

// lifetime returns how long the pulse proves that its job runs. It allows for one missed pulse.
func (p pulse) lifetime() time.Duration {
	return 2*max(pulseInterval, time.Duration(p.EveryUs)*time.Microsecond) + pulseDelay
}

// Schedule describes what starts the invocations of a job. Any field may be zero.
type Schedule struct {
	Every time.Duration
	Wake  string // the ARN through which readers invoke the function
	Woken bool   // a reader has started this invocation, and waits for its end
}

// BasisOf returns a value that changes if the views may reflect less input than before: at a fresh
// start, a change of the job, a restore or a recovery.
func BasisOf(manifest *pb.Manifest) string {
	return fmt.Sprint(manifest.Run, " ", manifest.Fingerprint, " ", len(manifest.Undone))
}

// hasPulse reports whether a job has results whose freshness the bucket should show. A job that takes client
// views needs one from the start, since it says how to wake the job for the first view.
func hasPulse(manifest *pb.Manifest) bool {
	takesViews := checkpoint.SourceOf(manifest, plan.RequestsSource) != nil
	return checkpoint.HasViews(manifest) || mirrors.Any(manifest) || takesViews
}

// readPulse returns the last pulse. It is zero if there is none that applies to the manifest.
func (l Log) readPulse(ctx context.Context, manifest *pb.Manifest) (pulse, error) {
	if !hasPulse(manifest) {
		return pulse{}, nil
	}
	p, err := l.lastPulse(ctx)
	if err != nil || p.Basis != BasisOf(manifest) {
		return pulse{}, err
	}
	return p, nil
}

// lastPulse returns the content of PULSE, or zero if that is missing or damaged.
func (l Log) lastPulse(ctx context.Context) (pulse, error) {
	body, _, err := l.Store.Bucket.Get(ctx, l.Store.Paths.Pulse())
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return pulse{}, fmt.Errorf("read the job's pulse: %w", err)
	}
	var p pulse
	if intact := json.Unmarshal(body, &p) == nil; !intact {
		return pulse{}, nil
	}
	return p, nil
}

// pulser writes the pulses of one process.
type pulser struct {
	schedule Schedule
	progress progress
	last     pulse     // the last one that it has tried to write
	due      time.Time // of the next one, even if that says the same
}

// observe measures the job, and writes a pulse if one is due. outage describes the longest current
// outage, if there is any.
func (p *pulser) observe(ctx context.Context, log Log, s coord.Status, outage string, invocation bool, now time.Time) {
	if !hasPulse(s.Manifest) {
		return
	}
	p.progress.observe(s, now)
	// Between invocations nobody watches the input, so they promise nothing.
	keepsUp := !invocation && now.Sub(p.progress.complete) <= s.Interval+tolerance
	if keepsUp { // The views do not wait for it, as when a sink is down.
		outage = ""
	}
	// The text of an outage may change with each attempt, so only its beginning and its end are news.
	isNews := keepsUp != p.last.KeepsUp || (outage == "") != (p.last.Outage == "")
	if !isNews && now.Before(p.due) {
		return
	}
	p.last, p.due = pulse{KeepsUp: keepsUp, Outage: outage, Invocation: invocation}, now.Add(laggingInterval)
	if p.write(ctx, log, s.Manifest, p.last) == nil && (keepsUp || invocation) {
		p.due = now.Add(pulseInterval)
	}
}

// write completes a pulse and stores it.
func (p *pulser) write(ctx context.Context, log Log, manifest *pb.Manifest, next pulse) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if p.progress.complete.IsZero() { // until this process has caught up, its predecessor knows more
		earlier, err := log.readPulse(ctx, manifest)
		if err != nil {
			return err
		}
		if earlier.CompleteUs != 0 && earlier.Epoch <= manifest.Epoch {
			p.progress.complete = time.UnixMicro(earlier.CompleteUs)
		}
	}
	next.Basis, next.Term, next.Epoch = BasisOf(manifest), manifest.Term, manifest.Epoch
	next.EveryUs, next.Wake = p.schedule.Every.Microseconds(), p.schedule.Wake
	next.AtUs = log.Store.Clock.Now().UnixMicro()
	if !p.progress.complete.IsZero() {
		next.CompleteUs = p.progress.complete.UnixMicro()
	}
	body, _ := json.Marshal(next) // it has only strings, numbers and booleans
	return log.Store.Bucket.Put(ctx, log.Store.Paths.Pulse(), body)
}
