package coord

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
)

const (
	// maxPause is the clock gap after which the process must recheck its leadership.
	maxPause = 10 * time.Second
	// drainTimeout is how long a clean stop waits for the remaining deletes.
	drainTimeout = 10 * time.Second
	// readerGrace is how long a job with views keeps the packs of earlier commits. Readers cannot write to the
	// bucket, so nothing tells the job that one is still in a long statement or a transaction.
	readerGrace = time.Minute
)

// errDeposed ends deleting, because a newer term has been committed.
var errDeposed = errors.New("another process leads the job")

// deleter deletes garbage in the background and retries failures with the next batch. The next
// coordinator's sweep finds anything left at exit.
type deleter struct {
	store    *checkpoint.Store
	clock    clock.Clock
	log      *slog.Logger
	manifest func() *pb.Manifest // returns the committed manifest
	// listed receives the inventory of each sweep, with a manifest that precedes it. It may be nil.
	listed func(context.Context, *pb.Manifest, *checkpoint.Inventory)
	wake   chan struct{} // holds a token when something is queued
	last   chan struct{} // closed when nothing more will be queued
	done   chan struct{} // closed when run has returned

	mu     sync.Mutex
	keys   []string
	spared []sparedPack // oldest first
	list   bool         // sweep for objects that earlier processes left behind
	queued time.Time    // when this process last knew that it leads the job
}

// sparedPack is garbage that readers may still need.
type sparedPack struct {
	key   string
	until time.Time
}

func newDeleter(store *checkpoint.Store, c clock.Clock, log *slog.Logger, manifest func() *pb.Manifest) *deleter {
	return &deleter{
		store:    store,
		clock:    c,
		log:      log,
		manifest: manifest,
		wake:     make(chan struct{}, 1),
		last:     make(chan struct{}),
		done:     make(chan struct{}),
		queued:   c.Now(),
	}
}

// add queues keys for deletion. It must be called right after the commit that made them
// collectable, which proves that this process leads the job.
func (d *deleter) add(keys []string) {
	d.mu.Lock()
	d.queued = d.clock.Now()
	hasReaders := mayHaveReaders(d.manifest())
	for _, k := range keys {
		if _, _, isPack := d.store.Paths.ParsePack(k); isPack && hasReaders {
			d.spared = append(d.spared, sparedPack{k, d.queued.Add(readerGrace)})
		} else {
			d.keys = append(d.keys, k)
		}
	}
	d.mu.Unlock()
	base.Signal(d.wake)
}

// mayHaveReaders reports whether a job has materialized views, or copied views, whose rows a verification
// reads. The manifest may be nil.
func mayHaveReaders(manifest *pb.Manifest) bool {
	if checkpoint.HasViews(manifest) {
		return true
	}
	p, err := checkpoint.PlanOf(manifest)
	return err == nil && slices.ContainsFunc(p.Mirrors, func(m plan.Mirror) bool { return len(m.Views) > 0 })
}

// release queues the packs that are spared no later than a time. The caller holds the lock.
func (d *deleter) release(by time.Time) {
	for len(d.spared) > 0 && !d.spared[0].until.After(by) {
		d.keys, d.spared = append(d.keys, d.spared[0].key), d.spared[1:]
	}
}

// sweep queues a search for objects that earlier processes left behind.
func (d *deleter) sweep() {
	d.mu.Lock()
	d.list = true
	d.mu.Unlock()
	base.Signal(d.wake)
}

// drain waits until everything queued has been deleted, but no longer than drainTimeout.
func (d *deleter) drain(ctx context.Context) {
	d.mu.Lock()
	d.release(d.queued.Add(readerGrace)) // there may be no next process to delete them
	d.mu.Unlock()
	close(d.last)
	timeout := d.clock.NewTimer(drainTimeout)
	defer timeout.Stop()
	select {
	case <-d.done:
	case <-timeout.C:
	case <-ctx.Done():
	}
}

// run deletes queued objects until ctx is done, drain finds nothing queued, or another process
// leads the job.
func (d *deleter) run(ctx context.Context) {
	defer close(d.done)
	var failed []string
	var due <-chan time.Time // nil while no pack is spared
	for {
		select {
		case <-due:
			due = nil
		case <-d.wake:
		case <-d.last:
			if !d.waiting() {
				return
			}
		case <-ctx.Done():
			return
		}
		// Take the queue and unlock before any I/O, because the coordinator's loop calls add.
		// Failed keys wait for the next wakeup, so a bucket outage does not cause a busy loop.
		d.mu.Lock()
		d.release(d.clock.Now())
		if due == nil && len(d.spared) > 0 {
			// If the job has gone idle, each round costs a check of its leadership.
			due = d.clock.NewTimer(readerGrace).C
		}
		b := batch{deleter: d, keys: append(d.keys, failed...), alive: d.queued}
		list := d.list
		d.keys, d.list = nil, false
		d.mu.Unlock()
		var err error
		if failed, err = b.work(ctx, list); err == nil || ctx.Err() != nil {
			continue
		}
		d.log.Warn("could not delete all garbage", "objects", len(failed), "error", err)
		if errors.Is(err, errDeposed) {
			return
		}
	}
}

func (d *deleter) waiting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.keys) > 0 || d.list
}

// batch is a set of objects that are deleted together.
type batch struct {
	*deleter
	keys  []string
	alive time.Time // last time at which the process was known not to be a zombie
}

// work deletes the batch and returns the keys that it could not delete.
func (b *batch) work(ctx context.Context, list bool) (failed []string, err error) {
	// Objects that a crashed process never committed appear in no manifest. Only a listing finds
	// them.
	if list {
		if err := b.leads(ctx); err != nil {
			return b.keys, err
		}
		before := b.manifest()
		inventory, gone, err := b.store.Sweep(ctx, b.manifest)
		if len(gone) > 0 {
			b.log.Info("deleted objects that earlier processes left behind", "objects", len(gone))
		}
		if inventory != nil && b.listed != nil {
			b.listed(ctx, before, inventory)
		}
		if err != nil {
			return b.keys, err
		}
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(checkpoint.ConcurrentDeletes(len(b.keys)))
	// Check before each delete, since the process can be suspended at any point.
	for i, k := range b.keys {
		if err = b.leads(ctx); err != nil {
			mu.Lock()
			failed = append(failed, b.keys[i:]...)
			mu.Unlock()
			break
		}
		g.Go(func() error {
			err := b.store.Bucket.Delete(ctx, k)
			if err != nil {
				mu.Lock()
				failed = append(failed, k)
				mu.Unlock()
				return fmt.Errorf("delete %s: %w", k, err)
			}
			return nil
		})
	}
	// Wait even after a failed leadership check, because running deletes still append to failed.
	err = errors.Join(err, g.Wait())
	return failed, err
}

// leads reads CURRENT to check that this process still leads the job, if it may have been paused.
// It returns an error if another process leads, or if that is unknown.
func (b *batch) leads(ctx context.Context) error {
	now := b.clock.Now()
	gap := now.Sub(b.alive)
	b.alive = now
	if gap < maxPause && gap > -maxPause {
		return nil
	}
	manifest, _, err := b.store.ReadBare(ctx)
	if err != nil {
		return fmt.Errorf("check the leader before deleting objects, after a pause of %v: %w", gap, err)
	}
	if mine := b.manifest().Term; manifest.Term != mine {
		return fmt.Errorf("%w: CURRENT has term %d, this process has term %d", errDeposed, manifest.Term, mine)
	}
	return nil
}
