package published

import (
	"context"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/view"
)

// pollInterval is the time between two requests for the newest commit of a job.
const pollInterval = 250 * time.Millisecond

// Polls lets all subscriptions of a job share its requests for new commits. The zero value is ready
// to use. It is safe for concurrent use.
type Polls struct {
	mu sync.Mutex
	of map[string]*Poll // by job
}

// Poll watches one job.
type Poll struct {
	cache *view.Cache
	job   string
	users int // guarded by Polls.mu

	busy   chan struct{} // has an element while the remaining fields are in use
	newest *view.View
	asked  time.Time // when the request for newest began
}

// Join returns the poll of a job. The caller must leave it.
func (all *Polls) Join(cache *view.Cache, job string) (_ *Poll, leave func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.of == nil {
		all.of = map[string]*Poll{}
	}
	if all.of[job] == nil {
		all.of[job] = &Poll{cache: cache, job: job, busy: make(chan struct{}, 1)}
	}
	p := all.of[job]
	p.users++
	return p, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		p.users--
		if p.users == 0 {
			delete(all.of, job)
		}
	}
}

// Next waits for the next poll, and returns a commit that is no older than any that the caller has
// seen.
func (p *Poll) Next(ctx context.Context) (*view.View, error) {
	// All callers wake at the same time, so the first one asks for all.
	called := clock.Real().Now()
	if err := clock.Real().Sleep(ctx, called.Truncate(pollInterval).Add(pollInterval).Sub(called)); err != nil {
		return nil, context.Cause(ctx)
	}
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if p.asked.After(called) {
		return p.newest, nil
	}
	asked := clock.Real().Now()
	newest, err := p.cache.Newest(ctx, p.job)
	if err == nil {
		p.newest, p.asked = newest, asked
	}
	return newest, err
}
