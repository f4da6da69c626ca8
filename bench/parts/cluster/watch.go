package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

const (
	// pollInterval is the interval between reads of CURRENT, and thus the resolution of all
	// measurements.
	pollInterval = 20 * time.Millisecond
	// probesPerStage is the number of hash values that are tracked in each keyed stage.
	probesPerStage = 32
	// waitTimeout bounds every wait for a cluster condition.
	waitTimeout = 5 * time.Minute
)

// watch polls a cluster's committed manifest.
type watch struct {
	c      *cluster
	bucket objstore.Bucket
	stop   context.CancelFunc
	done   chan struct{}

	mu        sync.Mutex
	manifest  *pb.Manifest // newest manifest
	manifests int          // number of manifests read so far
	marks     map[string][]mark
}

// mark records when a probe was seen to advance.
type mark struct {
	at       time.Time
	position int64
}

func (c *cluster) watch(ctx context.Context) (*watch, error) {
	bucket, err := bucketurl.Open(ctx, c.url)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	w := &watch{c: c, bucket: bucket, stop: cancel, done: make(chan struct{}), marks: map[string][]mark{}}
	go w.poll(ctx)
	return w, nil
}

func (w *watch) close() {
	w.stop()
	<-w.done
	_ = w.bucket.Close() // it has only been read
}

func (w *watch) poll(ctx context.Context) {
	defer close(w.done)
	store := checkpoint.Store{Bucket: w.bucket, Paths: checkpoint.NewPaths("bench"), Clock: clock.Real()}
	store.Cache = new(checkpoint.Cache)
	for {
		// Ignore errors: the manifest may not exist yet, and the next poll follows soon.
		if manifest, _, err := store.Read(ctx); err == nil {
			w.record(manifest, time.Now())
		}
		if clock.Real().Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

func (w *watch) record(manifest *pb.Manifest, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.manifest != nil && w.manifest.Nonce == manifest.Nonce {
		return
	}
	w.manifest = manifest
	w.manifests++
	for _, s := range progress(manifest) {
		marks := w.marks[s.name]
		if len(marks) == 0 || marks[len(marks)-1].position < s.position {
			w.marks[s.name] = append(marks, mark{now, s.position})
		}
	}
}

// probe is the committed progress of a split (its row count) or of one hash value in a keyed stage
// (its watermark). Unlike partitions, hash values are stable across rescaling.
type probe struct {
	name     string
	group    uint32
	position int64
}

// progress returns all probes of a manifest.
func progress(manifest *pb.Manifest) (all []probe) {
	for _, s := range checkpoint.Splits(manifest) {
		all = append(all, probe{"split " + s.Id, s.Group, s.Rows})
	}
	for _, st := range manifest.Stages {
		for i := range uint64(probesPerStage) {
			at := i * (checkpoint.HashSpace / probesPerStage)
			p := st.Partitions[slices.IndexFunc(st.Partitions, func(p *pb.Partition) bool { return at < p.Hi })]
			all = append(all, probe{fmt.Sprintf("stage %d place %d", st.Id, i), p.Group, p.WatermarkUs})
		}
	}
	return all
}

// last returns the newest manifest, or nil if there is none yet.
func (w *watch) last() *pb.Manifest {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.manifest
}

// count returns the number of manifests read so far.
func (w *watch) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.manifests
}

// until waits for the latest manifest to satisfy ok, and returns the time at which it did.
func (w *watch) until(ctx context.Context, what string, ok func(*pb.Manifest) bool) (time.Time, error) {
	for began := time.Now(); ; {
		manifest, now := w.last(), time.Now()
		if manifest != nil && ok(manifest) {
			return now, nil
		}
		if err := w.c.alive(); err != nil { // processes also exit when the job finishes, so check again
			if err := clock.Real().Sleep(ctx, 5*pollInterval); err != nil {
				return now, err
			}
			if manifest := w.last(); manifest != nil && ok(manifest) {
				return time.Now(), nil
			}
			return now, err
		}
		if now.Sub(began) > waitTimeout {
			return now, fmt.Errorf("timed out after %s waiting for %s", waitTimeout, what)
		}
		if err := clock.Real().Sleep(ctx, pollInterval/2); err != nil {
			return now, err
		}
	}
}

// rows waits until n rows are read and committed.
func (w *watch) rows(ctx context.Context, n int64) error {
	_, err := w.until(ctx, fmt.Sprint(n, " rows"),
		func(manifest *pb.Manifest) bool { return checkpoint.RowsRead(manifest) >= n })
	return err
}

// beyond waits until every probe has advanced past its value in the given manifest, and
// returns the time.
func (w *watch) beyond(ctx context.Context, was *pb.Manifest) (time.Time, error) {
	if was == nil {
		return time.Time{}, errors.New("the measured job has no checkpoint")
	}
	from := map[string]int64{}
	for _, s := range progress(was) {
		from[s.name] = s.position
	}
	return w.until(ctx, "progress of all splits and partitions", func(manifest *pb.Manifest) bool {
		return !slices.ContainsFunc(progress(manifest), func(s probe) bool {
			position, ok := from[s.name]
			return ok && s.position <= position
		})
	})
}

// settle waits until the given number of workers have assignments and every probe has then advanced
// twice.
func (w *watch) settle(ctx context.Context, workers int) error {
	if _, err := w.until(ctx, fmt.Sprint("assignments for ", workers, " workers"), func(manifest *pb.Manifest) bool {
		return len(manifest.Groups) == workers
	}); err != nil {
		return err
	}
	for range 2 {
		if _, err := w.beyond(ctx, w.last()); err != nil {
			return err
		}
	}
	return nil
}

// gap returns the longest stall of any probe between from and to.
func (w *watch) gap(from, to time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, marks := range w.marks {
		longest = max(longest, gapOf(marks, from, to))
	}
	return longest
}

// gapOf returns the longest interval without a mark between from and to. A gap that starts before
// from counts in full.
func gapOf(marks []mark, from, to time.Time) (longest time.Duration) {
	last := from
	for _, m := range marks {
		switch {
		case m.at.Before(from):
			last = m.at
		case m.at.Before(to):
			longest, last = max(longest, m.at.Sub(last)), m.at
		}
	}
	return max(longest, to.Sub(last))
}

// marksOf returns marks at the given times in microseconds.
func marksOf(at []int64) (marks []mark) {
	slices.Sort(at)
	for _, us := range at {
		marks = append(marks, mark{at: time.UnixMicro(us)})
	}
	return marks
}
