package view

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstate"
)

// One goroutine polls a job for all readers of a Cache. The result of a request is a lease (Gray and
// Cheriton, "Leases", 1989): readers trust it for a fixed time from the start of the request, and a
// writer who needs all readers to see a commit waits that long.
const (
	// RecentAge is the age up to which commits may be missing from the result of Cache.Recent.
	RecentAge = 500 * time.Millisecond

	pollInterval = 250 * time.Millisecond
	pollLinger   = 5 * time.Second // after the last read
	pollTimeout  = 30 * time.Second
	// warmTime is how long after its start a poll may withhold a commit in order to load its segments.
	warmTime = 200 * time.Millisecond
)

// ageOf uses the wall clock too, because the monotonic clock stops while the machine is suspended.
func ageOf(t time.Time) time.Duration {
	now := clock.Real().Now()
	return max(now.Sub(t), now.Round(0).Sub(t))
}

// Recent is like Newest, but the view may lack the commits of the last RecentAge if the bucket is
// remote. Frequent calls then send no request, because the cache polls the job. If the polls fail
// or are late, Recent asks the bucket itself.
func (c *Cache) Recent(ctx context.Context, job string) (*View, error) {
	if !c.bucket.Limits().Remote {
		return c.Newest(ctx, job)
	}
	c.mu.Lock()
	j := c.jobs[job]
	if j == nil {
		c.mu.Unlock()
		return c.Newest(ctx, job)
	}
	latest, age := j.latest, ageOf(j.confirmed.began)
	j.lastRead = clock.Real().Now()
	if latest.view != nil && age < pollLinger { // Polls would be wasted on occasional reads.
		c.startPolls(j)
	}
	c.mu.Unlock()
	if age >= RecentAge {
		return c.Newest(ctx, job)
	}
	return latest.view, latest.err
}

// Known returns the newest commit of a job that the cache has seen, or nil. It sends no request.
func (c *Cache) Known(job string) *View {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs[job]; j != nil {
		return j.latest.view
	}
	return nil
}

// outageError gives an outage an identity, even if its cause is that of an earlier one.
type outageError struct{ error }

func (e *outageError) Unwrap() error { return e.error }

// Outage returns an error while the polls of a job fail, and otherwise nil. The errors of one
// outage are equal.
func (c *Cache) Outage(job string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs[job]; j != nil {
		return j.outage
	}
	return nil
}

// Settle waits until Recent returns the commits of a job that this cache has seen so far, in every
// process. It fails only if ctx ends.
func (c *Cache) Settle(ctx context.Context, job string) error {
	c.mu.Lock()
	var wait time.Duration
	if j := c.jobs[job]; j != nil && c.bucket.Limits().Remote {
		wait = RecentAge - clock.Real().Now().Sub(j.latest.seen)
	}
	c.mu.Unlock()
	if wait > 0 && clock.Real().Sleep(ctx, wait) != nil {
		return context.Cause(ctx)
	}
	return nil
}

// news wakes the callers of Next.
type news struct {
	done chan struct{}
	err  error // of a poll; valid once done is closed
}

// announce requires Cache.mu.
func (j *cachedJob) announce(err error) {
	if j.news != nil {
		j.news.err = err
		close(j.news.done)
		j.news = nil
	}
}

var errCacheClosed = errors.New("the cache is closed")

// Next waits until a job has a newer commit than seen, which must be a result of Newest, Recent or
// Next, and returns the newest known commit. If a poll fails meanwhile, it returns the error of Outage,
// and may be called again. If the job has been removed, the error wraps objstore.ErrNotFound.
func (c *Cache) Next(ctx context.Context, seen *View) (_ *View, err error) {
	j, _ := c.enter(seen.store.Paths.Job())
	defer c.leave(j)
	c.mu.Lock()
	defer c.mu.Unlock()
	for j.latest.view == seen || j.confirmed.number == 0 {
		if j.news == nil {
			j.news = &news{done: make(chan struct{})}
		}
		news := j.news
		j.waiting++
		c.startPolls(j)
		c.mu.Unlock()
		select {
		case <-news.done:
			err = news.err
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-c.life.Done():
			err = errCacheClosed
		}
		c.mu.Lock()
		j.waiting--
		if err != nil {
			return nil, err
		}
	}
	return j.latest.view, j.latest.err
}

// startPolls requires the lock.
func (c *Cache) startPolls(j *cachedJob) {
	if j.isPolled || c.life.Err() != nil {
		return
	}
	j.isPolled = true
	j.users++
	c.running.Go(func() {
		defer c.leave(j)
		for last := (time.Time{}); c.awaitPoll(j, last); {
			last = clock.Real().Now()
			if err := c.poll(j); err != nil {
				c.mu.Lock()
				if j.outage == nil || base.KindOf(err) != base.KindOf(j.outage) {
					j.outage = &outageError{err}
				}
				j.announce(j.outage)
				c.mu.Unlock()
			}
		}
	})
}

// awaitPoll waits until a poll is due, and reports whether any reader still needs it. The requests
// of Newest count as polls.
func (c *Cache) awaitPoll(j *cachedJob, last time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.life.Err() == nil {
		wait := pollInterval - min(ageOf(last), ageOf(j.confirmed.began))
		if wait <= 0 {
			isRead := ageOf(j.lastRead) < pollLinger && j.latest.view != nil
			if isRead {
				c.renewStall(j)
			}
			j.isPolled = isRead || j.waiting > 0
			return j.isPolled
		}
		c.mu.Unlock()
		_ = clock.Real().Sleep(c.life, wait) // the loop checks the context
		c.mu.Lock()
	}
	return false
}

// renewStall repeats a check for a stall that is about to expire. It requires the lock.
func (c *Cache) renewStall(j *cachedJob) {
	if j.stall.of == nil || j.stall.renewing || ageOf(j.stall.began) < stallRenewal {
		return
	}
	j.stall.renewing = true
	v := j.latest.view
	c.running.Go(func() {
		ctx, cancel := context.WithTimeout(c.life, pollTimeout)
		defer cancel()
		_, _ = c.checkStall(ctx, v) // After an error, the check expires, and a reader repeats it.
	})
}

// poll looks for a new commit.
func (c *Cache) poll(j *cachedJob) error {
	ctx, cancel := context.WithTimeout(c.life, pollTimeout)
	defer cancel()
	r, known := c.begin(j)
	isRemote := c.bucket.Limits().Remote && known.view != nil
	if isRemote { // A manifest can have hundreds of kilobytes, and most polls find no change.
		_, version, err := c.bucket.Stat(ctx, checkpoint.NewPaths(j.name).Current())
		if err == nil && version == known.version {
			c.install(j, r, known, known)
			return nil
		}
	}
	found, err := c.read(ctx, j, known)
	if err != nil {
		return err
	}
	if isRemote && found != known && found.view != nil {
		c.warm(found.view, j.hot.newSegments(known.view, found.view), warmTime-ageOf(r.began))
	}
	c.install(j, r, known, found)
	return nil
}

// warm loads segments into the cache in the background, and waits for at most the given time.
func (c *Cache) warm(v *View, refs []objstate.Ref, patience time.Duration) {
	ctx, done := context.WithTimeout(c.life, pollTimeout)
	c.running.Go(func() {
		defer done()
		_ = c.segments.Load(ctx, download(v.fetcher.Fetch), refs) // A reader of these segments gets the error.
	})
	_ = clock.Real().Sleep(ctx, max(0, patience))
}

// hotTables records when the tables of a job were last read. It is safe for concurrent use.
type hotTables struct {
	mu       sync.Mutex
	lastRead map[string]time.Time // by the name under which the segments are stored
}

// note records a read. The receiver may be nil.
func (h *hotTables) note(t *table) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lastRead == nil {
		h.lastRead = map[string]time.Time{}
	}
	h.lastRead[t.holder] = clock.Real().Now()
}

func (h *hotTables) has(t *table) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return ageOf(h.lastRead[t.holder]) < pollLinger
}

// newSegments returns the segments that a commit has added to the tables that are being read. It
// omits a table whose new segments would displace much of the cache, as after a large compaction.
func (h *hotTables) newSegments(old, next *View) (all []objstate.Ref) {
	isOld := map[string]bool{}
	for _, o := range old.Manifest().Objects {
		isOld[o.Key] = true
	}
	s, room := next.current(), next.smallBytes()
	for _, t := range s.tables {
		if !h.has(t) {
			continue
		}
		var added []objstate.Ref
		for _, p := range s.partitions(t) {
			for _, r := range s.refs(p, t) {
				if !isOld[r.Object] {
					added = append(added, r)
				}
			}
		}
		if added, bytes := objstate.StoredSegments(added); bytes <= room {
			all = append(all, added...)
			room -= bytes
		}
	}
	return all
}
