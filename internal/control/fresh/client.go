package fresh

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/view"
)

// Options modifies a sync.
type Options struct {
	// Edit makes the job look for new requests.
	Edit bool
	// Lists makes the job check all definitions of its databases, and not only those that its results use.
	Lists bool
	// Defaults makes the job check the default settings of its databases. Lists includes that.
	Defaults bool
	// OnlyRequests, with Edit, waits for no input, and so spares the sources a round. The result is not fresh.
	OnlyRequests bool
	// MaxStaleness skips the sync if this client began a successful one within that time.
	MaxStaleness time.Duration
	// Awaits describes a build or an outage that the caller must wait for, or returns "". If it is
	// nil, the sync waits for all sources, but for no build.
	Awaits func(Result) string
}

// Result is the outcome of a sync.
type Result struct {
	Commit *view.View
	// Stale has the views of Commit that are not fresh, because they depend on a source or another
	// job that cannot be reached. It is shared, and must not be modified.
	Stale map[string]*Error
	// Outage is set if a source cannot be reached. It is also the entry of its views in Stale.
	Outage *Error
	// Delay says why the copy of some table is waiting. It may be empty.
	Delay string
}

// Client syncs the jobs of a bucket. It is safe for concurrent use.
type Client struct {
	bucket objstore.Bucket
	cache  *view.Cache
	clock  clock.Clock
	http   *http.Client

	hosted          string      // see Host
	hasHostedFailed func() bool // likewise

	life    context.Context //nolint:containedctx // calls outlive the requests that have caused them
	end     context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	jobs   map[string]*job    // only those that exist, because readers can ask for any name
	others map[string]*Client // for the producers in other buckets, by URL
}

// NewClient returns a client that reads manifests through the bucket's cache. The caller must close
// the client first.
func NewClient(bucket objstore.Bucket, cache *view.Cache) *Client {
	c := &Client{bucket: bucket, cache: cache, clock: clock.Real(), http: newHTTPClient(),
		jobs: map[string]*job{}, others: map[string]*Client{}}
	c.life, c.end = context.WithCancel(context.Background())
	return c
}

// Host declares that this process runs a job. Syncs then wait for the job's start, instead of
// reporting how its previous process has ended, unless hasFailed reports that the job has failed in
// this process too. Host must precede Sync.
func (c *Client) Host(job string, hasFailed func() bool) {
	c.hosted = job
	c.hasHostedFailed = hasFailed
}

// Close ends all calls.
func (c *Client) Close() {
	c.mu.Lock()
	c.end()
	others := c.others
	c.others = nil
	c.mu.Unlock()
	c.running.Wait()
	c.http.CloseIdleConnections()
	for _, other := range others {
		other.Close()
		other.cache.Close()
		_ = other.bucket.Close() // it has written nothing
	}
}

var errClosed = errors.New("the database is closed")

// Sync waits until a job has committed all input that its sources had committed before the call,
// and returns such a commit. Later commits include that input too. It asks again after a new plan,
// a failover or a restore. The views that are being built lack that input; see Options.Awaits.
//
// If the job is stopped, has failed or cannot be reached, the error is an *Error that matches
// ErrUnreachable. If ctx ends, it is an *Error that says what the job was waiting for. If the job
// does not exist, it wraps objstore.ErrNotFound.
func (c *Client) Sync(ctx context.Context, name string, o Options) (Result, error) {
	if o.OnlyRequests {
		return c.add(name).await(ctx, o)
	}
	return c.sync(ctx, name, o, nil)
}

// reportPatience is how long a failed read waits for the job to answer its report of damage.
const reportPatience = 2 * time.Second

// ReportDamage tells a job that a reader has met one of its damaged objects, so that the job can
// rebuild it. It waits briefly for the answer, because the reader's process may exit right afterward.
// If the job does not get the report, the next reader repeats it.
func (c *Client) ReportDamage(name string) {
	j := c.add(name)
	if j.isFunction.Load() || j.isDamaged.Swap(true) { // A wake cannot carry the report.
		return
	}
	deadline := c.clock.Now().Add(bucketTimeout)
	w := &waiter{gone: func() bool { return c.clock.Now().After(deadline) }, result: make(chan result, 1)}
	j.enqueue(w)
	timeout := c.clock.NewTimer(reportPatience)
	defer timeout.Stop()
	select {
	case <-w.result:
	case <-timeout.C:
	case <-c.life.Done():
	}
}

// Last returns the commit of a job's latest sync without an outage, or nil. It makes no request.
func (c *Client) Last(name string) *view.View {
	if j := c.known(name); j != nil {
		return j.lastSuccess().Commit
	}
	return nil
}

// While a sync waits for a build, it repeats its round at growing intervals.
const (
	firstBuildPoll = 10 * time.Millisecond
	lastBuildPoll  = time.Second
)

// DescribeWait returns the result of Options.Awaits for a view, which may be nil.
func (r Result) DescribeWait(m *view.Materialized) string {
	switch {
	case m != nil && r.Outage != nil && r.Stale[m.Name] == r.Outage:
		return r.DescribeOutage()
	case m != nil && m.Building != "":
		return fmt.Sprintf("%s is being built (%s)", m.Name, m.Building)
	}
	return ""
}

// DescribeOutage returns the result of Options.Awaits for a caller that needs all sources.
func (r Result) DescribeOutage() string {
	if r.Outage == nil {
		return ""
	}
	return r.Outage.Detail
}

// sync is Sync for a job that the given runs follow, directly or not. It waits for a build between
// rounds, because other requests share these.
func (c *Client) sync(ctx context.Context, name string, o Options, followers []string) (Result, error) {
	r, err := c.syncOnce(ctx, name, o, followers)
	began := c.clock.Now()
	if o.Awaits == nil {
		o.Awaits = Result.DescribeOutage
	}
	for err == nil {
		build := o.Awaits(r)
		if build == "" {
			break
		}
		pause := min(max(firstBuildPoll, c.clock.Now().Sub(began)/4), lastBuildPoll)
		if err = c.clock.Sleep(ctx, pause); err == nil {
			again := Options{Edit: o.Edit && r.Outage != nil, Lists: o.Lists, Defaults: o.Defaults}
			r, err = c.syncOnce(ctx, name, again, followers)
		}
		if err != nil && ctx.Err() != nil {
			return Result{}, &Error{Job: name, State: "has not caught up", Detail: build, Cause: context.Cause(ctx)}
		}
	}
	return r, err
}

// syncOnce is like sync, but ignores Options.Awaits.
func (c *Client) syncOnce(ctx context.Context, name string, o Options, followers []string) (_ Result, err error) {
	began := c.clock.Now()
	var last success
	j := c.known(name)
	if j != nil {
		last = j.lastSuccess()
	}
	isRecent := last.Commit != nil && !o.Edit && o.MaxStaleness > 0 && began.Sub(last.began) <= o.MaxStaleness
	isRecent = isRecent && (last.hasListed || !o.Lists) && (last.hasDefaults || !o.Defaults)
	r := Result{Commit: last.Commit}
	// The usual sync begins without a request to the bucket. If the job has become a follower since
	// the last one, the loop below notices that.
	if r.Commit == nil || isRecent || last.follows {
		find := c.cache.Newest
		if isRecent {
			find = c.cache.Recent
		}
		if r.Commit, err = find(ctx, name); err != nil {
			return Result{}, err
		}
		if isRecent && last.Stale == nil && Completed(last.Commit.Manifest()).isCoveredBy(r.Commit.Manifest()) {
			return r, nil
		}
		j = c.add(name)
	}
	var failures map[plan.ViewAddress]*Error // has all views that have been synced
	for asked := false; ; asked = true {
		followed, err := j.followedBy(r.Commit.Manifest())
		if err != nil {
			return Result{}, err
		}
		if r, areSynced := r.withStaleViews(followed, failures); asked && areSynced {
			if r.Outage == nil { // The sync before an outage still satisfies Options.MaxStaleness.
				j.noteSuccess(success{Result: r, began: began, follows: len(followed) > 0, hasListed: o.Lists,
					hasDefaults: o.Defaults})
			}
			return r, nil
		}
		if failures, err = c.syncProducers(ctx, r.Commit.Manifest(), followed, followers); err != nil {
			return Result{}, err
		}
		if r, err = j.await(ctx, o); err != nil {
			return Result{}, err
		}
	}
}

func (c *Client) known(name string) *job {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jobs[name]
}

func (c *Client) add(name string) *job {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.jobs[name] == nil {
		store := checkpoint.Store{Bucket: c.bucket, Paths: checkpoint.NewPaths(name), Clock: c.clock}
		c.jobs[name] = &job{client: c, name: name, health: health.Log{Store: store}}
	}
	return c.jobs[name]
}

// start runs f in the background, unless the client is closed.
func (c *Client) start(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() == nil {
		c.running.Go(f)
	}
}

// clientFor returns the client for a plan.ViewAddress.Bucket.
func (c *Client) clientFor(ctx context.Context, url string) (*Client, error) {
	if url == "" {
		return c, nil
	}
	c.mu.Lock()
	other := c.others[url]
	c.mu.Unlock()
	if other != nil {
		return other, nil
	}
	bucket, err := bucketurl.OpenExisting(ctx, url)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.others == nil:
		return nil, errors.Join(errClosed, bucket.Close())
	case c.others[url] != nil: // a concurrent call was faster
		return c.others[url], bucket.Close()
	}
	c.others[url] = NewClient(bucket, view.NewCache(bucket, 0))
	return c.others[url], nil
}
