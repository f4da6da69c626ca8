package view

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore"
)

// Cache serves the jobs of a bucket to many readers, such as the sessions of a server. It keeps the
// newest checkpoint of each job, and the indexes, filters and blocks that lookups have read. A
// repeated lookup then takes only the request of Newest. It is safe for concurrent use.
//
// That request is never skipped, because any interval in which a manifest counted as fresh would
// hide commits.
type Cache struct {
	bucket   objstore.Bucket
	plans    checkpoint.Cache
	fetcher  *fetch.Fetcher
	segments *objstate.Cache

	mu   sync.Mutex
	jobs map[string]*cachedJob
}

const (
	// MaxRefreshes bounds the concurrent requests for the manifest of one job. With only one, a slow
	// request would delay all readers, and most would wait for two requests in sequence.
	MaxRefreshes = 4
	// sharedGets bounds the concurrent requests for state, which all readers share.
	sharedGets = 128
)

// cachedJob is the state of one job. Its requests are numbered in the order in which they begin.
// Cache.mu guards all fields but slots.
type cachedJob struct {
	slots chan struct{} // has an element for each request in flight
	users int           // calls of Newest
	begun uint64        // number of the last request

	latest  refresh // the result with the highest number
	failure failureCheck
}

// refresh is the result of a request for a manifest.
type refresh struct {
	number  uint64
	view    *View // nil if the job does not exist
	version objstore.Version
	err     error // wraps objstore.ErrNotFound if view is nil
}

// NewCache returns a cache whose indexes, filters and blocks take at most the given number of
// bytes. The caller must close it before the bucket.
func NewCache(bucket objstore.Bucket, bytes int64) *Cache {
	return &Cache{
		bucket:   bucket,
		fetcher:  fetch.New(bucket, fetch.Options{InFlight: sharedGets}),
		segments: &objstate.Cache{Limit: bytes},
		jobs:     map[string]*cachedJob{},
	}
}

// Close closes all views of the cache.
func (c *Cache) Close() { c.fetcher.Close() }

// Bytes returns the size of the indexes, filters and blocks in the cache.
func (c *Cache) Bytes() int64 { return c.segments.Bytes() }

// Newest returns a view that has every commit which had returned before the call. If the job does
// not exist, the error wraps objstore.ErrNotFound. It takes one request unless the job's plan has
// changed, and concurrent calls may share that request.
//
// All callers get the same view until the job commits again. Its Refresh and Close do nothing, and
// it compares processing-time TTLs with the time at which it was first returned.
func (c *Cache) Newest(ctx context.Context, job string) (*View, error) {
	if err := checkpoint.CheckName(job); err != nil {
		return nil, err
	}
	j, arrived := c.enter(job)
	defer c.leave(job, j)
	select {
	case j.slots <- struct{}{}:
		defer func() { <-j.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c.mu.Lock()
	known := j.latest
	// A request that began before this call may have missed a commit that the caller knows of.
	if known.number > arrived {
		c.mu.Unlock()
		return known.view, known.err
	}
	j.begun++
	number := j.begun
	c.mu.Unlock()

	r := c.read(ctx, job, known)
	if r.err != nil && !errors.Is(r.err, objstore.ErrNotFound) {
		return nil, r.err // not shared, because its cause may be the context of this caller
	}
	r.number = number
	return c.install(j, r), r.err
}

// enter returns the state of a job, and the number of its last request.
func (c *Cache) enter(job string) (*cachedJob, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[job]
	if j == nil {
		j = &cachedJob{slots: make(chan struct{}, MaxRefreshes)}
		c.jobs[job] = j
	}
	j.users++
	return j, j.begun
}

// leave drops the state of a job that does not exist, because clients can ask for any name.
func (c *Cache) leave(job string, j *cachedJob) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j.users--
	if j.users == 0 && j.latest.view == nil {
		delete(c.jobs, job)
	}
}

// read requests the manifest of a job, and decodes it unless it is the known one.
func (c *Cache) read(ctx context.Context, job string, known refresh) refresh {
	store := checkpoint.Store{Bucket: c.bucket, Paths: checkpoint.NewPaths(job), Clock: clock.Real(), Cache: &c.plans}
	manifest, version, err := store.FindIfChanged(ctx, known.version)
	switch {
	case err != nil:
		return refresh{err: err}
	case manifest == nil:
		return known
	}
	v := &View{store: store, fetcher: c.fetcher, segments: c.segments, shared: true, now: store.Clock.Now}
	var earlier *definition
	if known.view != nil {
		earlier = known.view.current().defined
	}
	v.snap = v.version(manifest, nil, earlier)
	return refresh{view: v, version: version}
}

// install records a result unless a later request has overtaken it, and returns its view.
func (c *Cache) install(j *cachedJob, r refresh) *View {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := j.latest
	if r.version == old.version { // concurrent requests have each decoded the same commit
		r.view = old.view
	}
	if r.number < old.number {
		return r.view
	}
	j.latest = r
	if old.view != nil && old.view != r.view {
		var kept *pb.Manifest
		if r.view != nil {
			kept = r.view.Manifest()
		}
		forgetGarbage(c.segments, old.view.Manifest(), kept)
	}
	return r.view
}

// forgetGarbage frees the entries of the objects that a new manifest, which may be nil, has dropped.
func forgetGarbage(segments *objstate.Cache, old, next *pb.Manifest) {
	kept := map[string]bool{}
	for _, o := range next.GetObjects() {
		kept[o.Key] = true
	}
	for _, o := range old.Objects {
		if !kept[o.Key] {
			segments.Forget(o.Key)
		}
	}
}

// A check for a failure is valid for failureLifetime. After failureRenewal, one caller repeats it
// while the others still use it, so that they do not all ask when it expires.
const (
	failureLifetime = 5 * time.Second
	failureRenewal  = 4 * time.Second
)

// failureCheck is a result of View.Failure.
type failureCheck struct {
	of       *pb.Manifest // nil: there is none
	began    time.Time
	renewing bool
	cause    string
}

// answersFor reports whether nothing in a manifest suggests another result.
func (f failureCheck) answersFor(manifest *pb.Manifest) bool {
	switch {
	case f.of == nil:
		return false
	case f.cause != "": // any commit may be the recovery
		return manifest.Nonce == f.of.Nonce
	}
	return manifest.Run == f.of.Run && manifest.Term == f.of.Term && manifest.FailingSinceUs == f.of.FailingSinceUs
}

// Failure is like View.Failure for a view from Newest, but its result may be up to five seconds old.
// It asks sooner if the view's manifest shows that the job has failed or restarted, or has committed
// after a failure.
func (c *Cache) Failure(ctx context.Context, v *View) (string, error) {
	manifest, now := v.Manifest(), clock.Real().Now()
	j, _ := c.enter(manifest.Job)
	defer c.leave(manifest.Job, j)
	c.mu.Lock()
	last := j.failure
	age := now.Sub(last.began)
	isDue := age >= failureLifetime || (age >= failureRenewal && !last.renewing)
	if last.answersFor(manifest) && !isDue {
		c.mu.Unlock()
		return last.cause, nil
	}
	j.failure.renewing = true
	c.mu.Unlock()

	cause, err := v.Failure(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && !now.Before(j.failure.began) {
		j.failure = failureCheck{of: manifest, began: now, cause: cause}
	}
	return cause, err
}
