package state

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
)

// request is a finished call to the bucket.
type request struct {
	op           metered.Op
	bytes        int64
	began, ended time.Time
}

// requests logs the calls to a bucket. Reads of open files, which only a folder supports, are
// counted separately, because they are not round trips. It is safe for concurrent use.
type requests struct {
	mu        sync.Mutex
	ended     []request
	reads     atomic.Int64
	readBytes atomic.Int64 // bytes read from open files
}

// watch returns b with all calls logged, and behind a model of S3 if remote is set.
func (r *requests) watch(b objstore.Bucket, remote bool) objstore.Bucket {
	if remote {
		// The model is above the client here, which therefore could not repeat a failed request.
		model := fault.S3()
		model.Late, model.Throttled, model.Unanswered = 0, 0, 0
		b = fault.NewNetwork(model).Bucket(b)
	}
	b = metered.Wrap(b, clock.Real(), r.record, nil)
	if o := objstore.OpenerOf(b); o != nil {
		return opened{b, o, r}
	}
	return b
}

func (r *requests) record(c metered.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = append(r.ended, request{c.Op, c.Bytes, c.Began, c.Began.Add(c.Took)})
}

// until returns the calls that had completed by the given time, in completion order.
func (r *requests) until(at time.Time) []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := slices.DeleteFunc(slices.Clone(r.ended), func(q request) bool { return q.ended.After(at) })
	slices.SortFunc(out, func(a, b request) int { return cmp.Compare(a.ended.UnixNano(), b.ended.UnixNano()) })
	return out
}

// chain returns the longest sequence of non-overlapping requests, an upper bound on the critical
// path. The requests must be in completion order. Lists, deletes and pack uploads are excluded,
// because startup does not wait for them.
func chain(of []request) (n int) {
	last := time.Time{}
	for _, q := range of { // greedy interval scheduling
		if aside := q.op == metered.List || q.op == metered.Delete || q.op == metered.Put; !aside &&
			!q.began.Before(last) {
			n, last = n+1, q.ended
		}
	}
	return n
}

// opened is a bucket that supports opening files, and counts reads of them.
type opened struct {
	objstore.Bucket
	files objstore.Opener
	log   *requests
}

// Unwrap returns the underlying bucket.
func (o opened) Unwrap() objstore.Bucket { return o.Bucket }

// OpenObject implements objstore.Opener.
func (o opened) OpenObject(ctx context.Context, key string) (objstore.ObjectReader, error) {
	f, err := o.files.OpenObject(ctx, key)
	if err != nil {
		return nil, err
	}
	return meteredFile{f, o.log}, nil
}

type meteredFile struct {
	objstore.ObjectReader
	log *requests
}

// ReadAt implements io.ReaderAt.
func (f meteredFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.ObjectReader.ReadAt(b, off)
	f.log.reads.Add(1)
	f.log.readBytes.Add(int64(n))
	return n, err
}
