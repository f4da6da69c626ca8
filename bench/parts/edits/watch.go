package edits

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/view"
)

// pollGap is the time between two reads of the running view.
const pollGap = 20 * time.Millisecond

// delay describes how long updates have taken to reach the running view. Even without an edit, an update
// waits up to one interval, and misses a checkpoint if it arrives between the barrier and the commit.
type delay struct {
	longest time.Duration // from an update until a reader sees it; this includes the restart of the job
	missed  int           // the most checkpoints that were committed after an update, but without it
}

// watcher reads the views of the edited job from its bucket.
type watcher struct {
	delay
	bucket  objstore.Bucket
	view    *view.View
	updates int64       // that the running view reflects
	commits []time.Time // of the checkpoints that it has seen
}

func newWatcher(ctx context.Context, url string) (_ *watcher, err error) {
	w := &watcher{}
	if w.bucket, err = bucketurl.Open(ctx, url); err != nil {
		return nil, err
	}
	if w.view, err = view.Open(ctx, w.bucket, jobName); err != nil {
		return nil, errors.Join(err, w.bucket.Close())
	}
	if w.updates, err = w.sum(ctx, running.name, "cents"); err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

func (w *watcher) close() error {
	w.view.Close()
	return w.bucket.Close()
}

// watch reads each checkpoint until the job has exited.
func (w *watcher) watch(ctx context.Context, log changeLog, exited <-chan struct{}) error {
	ticker, epoch := time.NewTicker(pollGap), w.view.Epoch()
	defer ticker.Stop()
	for last := false; !last; {
		select {
		case <-ticker.C:
		case <-exited:
			last = true
		}
		if err := w.view.Refresh(ctx); err != nil {
			return err
		}
		if w.view.Epoch() == epoch {
			continue
		}
		updates, err := w.sum(ctx, running.name, "cents")
		if errors.Is(err, view.ErrStale) {
			continue // a later checkpoint has replaced the rows
		}
		if err != nil {
			return err
		}
		epoch = w.view.Epoch()
		w.record(log, updates)
	}
	return nil
}

// record notes a checkpoint. Of the updates that it adds, the first has waited longest.
func (w *watcher) record(log changeLog, updates int64) {
	made, missed := log.nextUpdate(w.updates), 0
	for _, at := range w.commits {
		if at.After(made) {
			missed++
		}
	}
	w.longest, w.missed = max(w.longest, time.Since(made)), max(w.missed, missed)
	w.updates, w.commits = updates, append(w.commits, time.UnixMicro(w.view.Manifest().CommittedUs))
}

// check verifies that an added view reflects every row once, and the same updates as the running view.
func (w *watcher) check(ctx context.Context, name string, rows int64) error {
	for column, want := range map[string]int64{"orders": rows, "cents": w.updates} {
		got, err := w.sum(ctx, name, column)
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("its column %s adds up to %d, but should add up to %d", column, got, want)
		}
	}
	return nil
}

func (w *watcher) sum(ctx context.Context, name, column string) (sum int64, _ error) {
	m, err := w.view.Find(name)
	if err != nil {
		return 0, err
	}
	for rows, err := range m.Scan(ctx, column) {
		if err != nil {
			return 0, err
		}
		for _, v := range rows.Column(0).(*array.Int64).Int64Values() {
			sum += v
		}
	}
	return sum, nil
}
