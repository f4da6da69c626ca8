package fresh

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
)

// followedView is a view of another job.
type followedView struct {
	plan.ViewAddress
	readers []string // the views of the follower that depend on it
}

// followedBy returns the views of other jobs that a manifest of the job still has to follow.
func (j *job) followedBy(manifest *pb.Manifest) ([]followedView, error) {
	if manifest.FinishedUs != 0 {
		return nil, nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if basis := health.BasisOf(manifest); basis != j.followedBasis {
		p, err := checkpoint.PlanOf(manifest)
		if err != nil {
			return nil, err
		}
		j.followedBasis, j.followed = basis, nil
		for _, n := range p.Nodes {
			if address, ok := n.Follows(); ok {
				j.followed = append(j.followed, followedView{address, viewsAfter(p, n)})
			}
		}
	}
	return j.followed, nil
}

// viewsAfter returns the names of the views downstream of a source.
func viewsAfter(p *plan.Plan, source *plan.Node) (names []string) {
	for _, n := range p.Downstream(source) {
		if n.View != nil {
			names = append(names, n.View.Name)
		}
	}
	return names
}

// withStaleViews adds the result of syncProducers to r.Stale. It reports whether that covers all
// followed views.
func (r Result) withStaleViews(followed []followedView, failures map[plan.ViewAddress]*Error) (_ Result, ok bool) {
	r.Stale = maps.Clone(r.Stale)
	for _, f := range followed {
		failure, isSynced := failures[f.ViewAddress]
		if !isSynced {
			return Result{}, false
		}
		if failure == nil {
			continue
		}
		if r.Stale == nil {
			r.Stale = map[string]*Error{}
		}
		for _, name := range f.readers {
			r.Stale[name] = failure
		}
	}
	return r, true
}

// syncProducers syncs the jobs of the views that a follower reads, all at once. For each view, it
// returns why that is not fresh, or nil.
func (c *Client) syncProducers(ctx context.Context, follower *pb.Manifest, views []followedView,
	followers []string) (map[plan.ViewAddress]*Error, error) {
	identity := follower.Job + " " + follower.Run
	if slices.Contains(followers, identity) { // two jobs that were edited at once can pass the check at their start
		return nil, unreachable(follower.Job, "follows its own views through other jobs", "")
	}
	followers = append(slices.Clone(followers), identity)
	viewsByJob := map[plan.ViewAddress][]plan.ViewAddress{}
	for _, v := range views {
		producer := plan.ViewAddress{Bucket: v.Bucket, Job: v.Job}
		viewsByJob[producer] = append(viewsByJob[producer], v.ViewAddress)
	}
	var mu sync.Mutex
	failures := map[plan.ViewAddress]*Error{}
	group, groupCtx := errgroup.WithContext(ctx)
	for _, addresses := range viewsByJob {
		group.Go(func() error {
			r, err := c.syncProducer(groupCtx, addresses, followers)
			if err != nil && !errors.Is(err, ErrUnreachable) {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for _, address := range addresses {
				failures[address], _ = errors.AsType[*Error](err)
				if err == nil {
					failures[address] = r.whyStale(address)
				}
			}
			return nil
		})
	}
	return failures, group.Wait()
}

// syncProducer syncs some views of one job.
func (c *Client) syncProducer(ctx context.Context, views []plan.ViewAddress, followers []string) (Result, error) {
	producer := views[0]
	home, err := c.clientFor(ctx, producer.Bucket)
	if err != nil {
		return Result{}, unreachable(producer.Job, "is in a bucket that cannot be opened", err.Error())
	}
	awaits := func(r Result) (build string) {
		for _, v := range views {
			m, _ := r.Commit.Find(v.View) // for a missing view, see whyStale
			build = cmp.Or(build, r.DescribeWait(m))
		}
		return build
	}
	r, err := home.sync(ctx, producer.Job, Options{Awaits: awaits}, followers)
	if errors.Is(err, objstore.ErrNotFound) {
		return Result{}, unreachable(producer.Job, "does not exist, but another job follows it", "")
	}
	return r, err
}

// whyStale returns nil if a view of the synced job is fresh. A missing view stops its follower, whose
// own sync then reports that.
func (r Result) whyStale(v plan.ViewAddress) *Error {
	if m, err := r.Commit.Find(v.View); err == nil && m.Failure != "" {
		return &Error{Job: v.Job, State: "has a failed view that another job follows", Detail: m.Name + ": " + m.Failure,
			Cause: ErrUnreachable}
	}
	return r.Stale[v.View]
}
