package fresh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/view"
)

// Options modifies a sync.
type Options struct {
	// Edit makes the job look for the requests of clients.
	Edit bool
	// MaxStaleness skips the sync if this client began a successful one within that time.
	MaxStaleness time.Duration
}

// Client syncs the jobs of a bucket. It is safe for concurrent use.
type Client struct {
	bucket objstore.Bucket
	cache  *view.Cache
	clock  clock.Clock
	http   *http.Client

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
// a failover or a restore.
//
// If the job is stopped, has failed or cannot be reached, the error is an *Error that matches
// ErrUnreachable. If ctx ends, it is an *Error that says what the job was waiting for. If the job
// does not exist, it wraps objstore.ErrNotFound.
func (c *Client) Sync(ctx context.Context, name string, o Options) (*view.View, error) {
	return c.sync(ctx, name, o, nil)
}

// Last returns the commit that the latest sync of a job has returned, or nil. It makes no request.
func (c *Client) Last(name string) *view.View {
	if j := c.known(name); j != nil {
		return j.lastSuccess().commit
	}
	return nil
}

// sync is Sync for a job that the given runs follow, directly or not.
func (c *Client) sync(ctx context.Context, name string, o Options, followers []string) (*view.View, error) {
	began := c.clock.Now()
	var last success
	j := c.known(name)
	if j != nil {
		last = j.lastSuccess()
	}
	isRecent := last.commit != nil && !o.Edit && o.MaxStaleness > 0 && began.Sub(last.began) <= o.MaxStaleness
	commit := last.commit
	// The usual sync begins without a request to the bucket. If the job has become a follower since
	// the last one, the loop below notices that.
	if commit == nil || isRecent || last.follows {
		var err error
		if commit, err = c.cache.Newest(ctx, name); err != nil {
			return nil, err
		}
		if isRecent && Completed(last.commit.Manifest()).isCoveredBy(commit.Manifest()) {
			return commit, nil
		}
		j = c.add(name)
	}
	var synced []plan.ViewAddress
	for asked := false; ; asked = true {
		producers, err := j.producersOf(commit.Manifest())
		if err != nil {
			return nil, err
		}
		if asked && (len(producers) == 0 || slices.Equal(producers, synced)) {
			j.noteSuccess(success{began: began, commit: commit, follows: len(producers) > 0})
			return commit, nil
		}
		if err := c.syncProducers(ctx, commit.Manifest(), producers, followers); err != nil {
			return nil, err
		}
		synced = producers
		if commit, err = j.await(ctx, o.Edit); err != nil {
			return nil, err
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

// producersOf returns the views of other jobs that a manifest of the job still has to follow.
func (j *job) producersOf(manifest *pb.Manifest) ([]plan.ViewAddress, error) {
	if manifest.FinishedUs != 0 {
		return nil, nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if basis := health.BasisOf(manifest); basis != j.producersBasis {
		var p plan.Plan
		if err := json.Unmarshal(manifest.Plan, &p); err != nil {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of job %s: %w", j.name, err))
		}
		j.producersBasis, j.producers = basis, nil
		for _, n := range p.Nodes {
			if address, ok := n.Follows(); ok {
				j.producers = append(j.producers, address)
			}
		}
	}
	return j.producers, nil
}

// syncProducers syncs the jobs of the views that a follower reads, all at once.
func (c *Client) syncProducers(ctx context.Context, follower *pb.Manifest, views []plan.ViewAddress,
	followers []string) error {
	identity := follower.Job + " " + follower.Run
	if slices.Contains(followers, identity) { // two jobs that were edited at once can pass the check at their start
		return unreachable(follower.Job, "follows its own views through other jobs", "")
	}
	followers = append(slices.Clone(followers), identity)
	viewsByJob := map[plan.ViewAddress][]string{}
	for _, v := range views {
		producer := plan.ViewAddress{Bucket: v.Bucket, Job: v.Job}
		viewsByJob[producer] = append(viewsByJob[producer], v.View)
	}
	group, groupCtx := errgroup.WithContext(ctx)
	for producer, names := range viewsByJob {
		group.Go(func() error { return c.syncProducer(groupCtx, producer, names, followers) })
	}
	return group.Wait()
}

// syncProducer syncs a job, and fails if one of the named views has failed.
func (c *Client) syncProducer(ctx context.Context, producer plan.ViewAddress, names, followers []string) error {
	home, err := c.clientFor(ctx, producer.Bucket)
	if err != nil {
		return unreachable(producer.Job, "is in a bucket that cannot be opened", err.Error())
	}
	commit, err := home.sync(ctx, producer.Job, Options{}, followers)
	if errors.Is(err, objstore.ErrNotFound) {
		return unreachable(producer.Job, "does not exist, but another job follows it", "")
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		// A missing view stops the follower, whose own sync then reports that.
		if m, err := commit.Find(name); err == nil && m.Failure != "" {
			return unreachable(producer.Job, "has a failed view that another job follows", m.Name+": "+m.Failure)
		}
	}
	return nil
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
