package node

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// host is a process that has opened its job and its bucket.
type host struct {
	Process
	clock    *checkedClock // the same as Clock; nil if the bucket has no clock
	program  startup.Job
	store    *checkpoint.Store // its bucket is instrumented
	activity *activity
	observer *observer
}

// open validates the job, opens its bucket and starts the telemetry that reports on a. The caller
// must close the host.
func (p Process) open(ctx context.Context, a *activity) (*host, error) {
	program, err := p.Job.Build()
	if err != nil {
		return nil, err
	}
	if err := checkpoint.CheckName(p.Job.Name); err != nil { // it becomes part of every object path
		return nil, err
	}
	bucket := p.Store
	if bucket == nil {
		if bucket, err = bucketurl.Open(ctx, p.Bucket); err != nil {
			return nil, err
		}
	}
	o, err := observe(ctx, p, bucket, a)
	if err != nil {
		p.closeBucket(bucket)
		return nil, err
	}
	h := &host{Process: p, program: program, activity: a, observer: o}
	h.checkClock(bucket)
	h.store = &checkpoint.Store{Bucket: metered.Wrap(bucket, p.Clock, o.request, &a.watch),
		Paths: checkpoint.NewPaths(p.Job.Name), Clock: h.Clock, Log: p.Log, Timeout: -1, Cache: p.Plans}
	return h, nil
}

func (h *host) close() {
	h.observer.close()
	h.closeBucket(h.store.Bucket)
}

// hasLocalSockets reports whether commands and readers on this machine should reach the process.
func (h *host) hasLocalSockets() bool { return h.Dedicated && !h.store.Bucket.Limits().Private }

// sleep waits in a process that does not lead. It fails if the process must end.
func (h *host) sleep(ctx context.Context, d time.Duration) error {
	timer := h.Clock.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-h.Abort:
		return ErrAborted
	}
}

// closeBucket closes the bucket unless it belongs to the caller.
func (p Process) closeBucket(bucket objstore.Bucket) {
	if p.Store == nil {
		_ = bucket.Close() // all writes have completed
	}
}

// ProcessName identifies this process in the job's status and in traces.
func ProcessName() string {
	host, _ := os.Hostname() // empty on error
	return fmt.Sprintf("%s-%d", cmp.Or(host, "unknown"), os.Getpid())
}
