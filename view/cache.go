package view

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore"
)

// Cache serves the jobs of a bucket to many readers, such as the sessions of a server. It keeps the
// newest commit of each job, and the data that lookups and scans have read. It is safe for
// concurrent use.
//
// Newest, Recent and Next never return an older commit than any of them had returned before the call.
type Cache struct {
	bucket   objstore.Bucket
	plans    checkpoint.Cache
	fetcher  *fetch.Fetcher
	segments *objstate.Cache

	life    context.Context //nolint:containedctx // polls outlive the reads that have caused them
	end     context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	jobs map[string]*cachedJob
}

const (
	// MaxRefreshes bounds the concurrent requests of Newest for one job. With only one, a slow
	// request would delay all readers, and most would wait for two requests in sequence.
	MaxRefreshes = 4
	// sharedGets bounds the concurrent requests for state, which all readers share.
	sharedGets = 128
)

// cachedJob is the state of one job. Cache.mu guards the fields from users on.
type cachedJob struct {
	name  string
	slots chan struct{} // has an element for each request of Newest in flight
	hot   hotTables

	users int    // calls, and the goroutine that polls
	begun uint64 // number of the last request

	latest    *commit // never nil
	confirmed request // the last one that has found no newer commit
	stall     stallCheck

	isPolled bool
	lastRead time.Time // by Recent
	waiting  int       // calls of Next
	news     *news
	outage   error // the first failure of a poll since the last successful request
}

// request identifies a request for a manifest. Requests are numbered in the order in which they begin.
type request struct {
	number uint64
	began  time.Time
}

// commit is a version of a job's manifest.
type commit struct {
	view    *View // nil if the job does not exist
	version objstore.Version
	err     error     // wraps objstore.ErrNotFound if view is nil
	seen    time.Time // when its request ended
}

// NewCache returns a cache whose data takes at most the given number of bytes. The caller must
// close it before the bucket.
func NewCache(bucket objstore.Bucket, bytes int64) *Cache { return NewTieredCache(bucket, bytes, nil) }

// NewTieredCache is like NewCache, but also keeps data in a disk cache, which may be nil. It is meant
// for the SQL server. The caller closes the disk cache last.
func NewTieredCache(bucket objstore.Bucket, bytes int64, disk *diskcache.Cache) *Cache {
	c := &Cache{
		bucket:   bucket,
		fetcher:  fetch.New(bucket, fetch.Options{InFlight: sharedGets, Cache: disk}),
		segments: &objstate.Cache{Limit: bytes},
		jobs:     map[string]*cachedJob{},
	}
	c.life, c.end = context.WithCancel(context.Background())
	return c
}

// Close closes all views of the cache.
func (c *Cache) Close() {
	c.mu.Lock()
	c.end()
	c.mu.Unlock()
	c.running.Wait()
	c.fetcher.Close()
}

// Bytes returns the size of the data that the cache holds in memory.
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
	defer c.leave(j)
	select {
	case j.slots <- struct{}{}:
		defer func() { <-j.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		c.mu.Lock()
		latest, confirmed := j.latest, j.confirmed
		c.mu.Unlock()
		// A request that began before this call may have missed a commit that the caller knows of.
		if confirmed.number > arrived {
			return latest.view, latest.err
		}
		r, known := c.begin(j)
		found, err := c.read(ctx, j, known)
		if err != nil {
			return nil, err // not shared, because its cause may be the context of this caller
		}
		c.install(j, r, known, found)
	}
}

// enter returns the state of a job, and the number of its last request.
func (c *Cache) enter(job string) (*cachedJob, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[job]
	if j == nil {
		j = &cachedJob{name: job, slots: make(chan struct{}, MaxRefreshes), latest: &commit{}}
		c.jobs[job] = j
	}
	j.users++
	return j, j.begun
}

// maxCachedJobs is the number of entries up to which a Cache remembers that a job does not exist.
// Statements look for a job in each schema of their search path, but clients can ask for any name.
const maxCachedJobs = 1024

func (c *Cache) leave(j *cachedJob) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j.users--
	if len(c.jobs) <= maxCachedJobs {
		return
	}
	for name, other := range c.jobs {
		if other.users == 0 && other.latest.view == nil {
			delete(c.jobs, name)
		}
	}
}

// begin numbers a request, and returns the commit that is known before it.
func (c *Cache) begin(j *cachedJob) (request, *commit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j.begun++
	return request{j.begun, clock.Real().Now()}, j.latest
}

// read requests the manifest of a job, and decodes it unless it is the known one.
func (c *Cache) read(ctx context.Context, j *cachedJob, known *commit) (*commit, error) {
	store := checkpoint.Store{Bucket: c.bucket, Paths: checkpoint.NewPaths(j.name), Clock: clock.Real(), Cache: &c.plans}
	manifest, version, err := store.FindIfChanged(ctx, known.version)
	switch {
	case errors.Is(err, objstore.ErrNotFound) && known.err != nil:
		return known, nil
	case errors.Is(err, objstore.ErrNotFound):
		return &commit{err: err}, nil
	case err != nil:
		return nil, err
	case manifest == nil:
		return known, nil
	}
	v := &View{store: store, fetcher: c.fetcher, segments: c.segments, shared: true, now: store.Clock.Now, hot: &j.hot}
	found := &commit{view: v, version: version, seen: store.Clock.Now()}
	var earlier *definition
	if known.view != nil {
		earlier = known.view.current().defined
	}
	v.snap = v.version(manifest, nil, earlier)
	return found, nil
}

// install records the commit that a request has found. known is the result of begin.
//
// The bucket may serve overlapping requests in either order. If two of them have found different
// new commits, it is unknown which is newer, so the result that arrives last is ignored.
func (c *Cache) install(j *cachedJob, r request, known, found *commit) {
	c.mu.Lock()
	j.outage = nil
	isNewer := j.latest == known && found != known
	if isNewer {
		j.latest = found
		j.announce(nil)
	}
	isCovered := found == known || found.version == j.latest.version
	if isCovered && r.number > j.confirmed.number {
		j.confirmed = r
	}
	c.mu.Unlock()
	if isNewer && known.view != nil {
		var kept *pb.Manifest
		if found.view != nil {
			kept = found.view.Manifest()
		}
		known.view.forgetGarbage(known.view.Manifest(), kept)
	}
}

// forgetGarbage frees the entries of the objects that a new manifest, which may be nil, has dropped.
func (v *View) forgetGarbage(old, next *pb.Manifest) {
	if !bytes.Equal(old.Definition.GetDigest(), next.GetDefinition().GetDigest()) { // A view may be gone.
		v.segments.Forget(old.Job)
	}
	kept := map[string]bool{}
	for _, o := range next.GetObjects() {
		kept[o.Key] = true
	}
	for _, o := range old.Objects {
		if !kept[o.Key] {
			v.segments.Forget(o.Key)
			v.fetcher.Forget(fetch.Range{Object: o.Key, N: o.Size})
		}
	}
}

// A check for a stall is valid for stallLifetime. After stallRenewal, the next poll repeats it,
// so that no reader has to wait for it.
const (
	stallLifetime = 5 * time.Second
	stallRenewal  = 4 * time.Second
)

// stallCheck is a result of View.Stall.
type stallCheck struct {
	of       *pb.Manifest // nil: there is none
	began    time.Time
	renewing bool
	result   Stall
}

// answersFor reports whether nothing in a manifest suggests another result.
func (f stallCheck) answersFor(manifest *pb.Manifest) bool {
	switch {
	case f.of == nil:
		return false
	case f.result.Failure != "": // any commit may be the recovery
		return manifest.Nonce == f.of.Nonce
	}
	return manifest.Run == f.of.Run && manifest.Term == f.of.Term && manifest.FailingSinceUs == f.of.FailingSinceUs
}

// KnownStall is like Stall, but reports false rather than send a request.
func (c *Cache) KnownStall(v *View) (stall Stall, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[v.Manifest().Job]
	if j == nil || !j.stall.answersFor(v.Manifest()) || ageOf(j.stall.began) >= stallLifetime {
		return Stall{}, false
	}
	return j.stall.result, true
}

// Stall is like View.Stall for a view of the cache, but its result may be up to five seconds old.
// It asks sooner if the view's manifest shows that the job has failed or restarted, or has committed
// after a failure.
func (c *Cache) Stall(ctx context.Context, v *View) (Stall, error) {
	if stall, ok := c.KnownStall(v); ok {
		return stall, nil
	}
	return c.checkStall(ctx, v)
}

func (c *Cache) checkStall(ctx context.Context, v *View) (Stall, error) {
	j, _ := c.enter(v.Manifest().Job)
	defer c.leave(j)
	began := clock.Real().Now()
	stall, err := v.Stall(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && !began.Before(j.stall.began) {
		j.stall = stallCheck{of: v.Manifest(), began: began, result: stall}
	}
	return stall, err
}
