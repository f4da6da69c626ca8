package iceberg

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sabot-stream/sabot/connectors"
)

// logReader reads the changes of a table for one or more sources. Each has a follower of its own, because
// their positions may differ.
type logReader struct {
	followers []*follower
	inside    []bool // by follower: the chunks returned so far end inside a step
	turn      int    // the follower to ask first
	failure   error

	wake    atomic.Pointer[func()]
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// OpenLog implements connectors.CaptureSource.
func (s Source) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	r, err := s.newLogReader(req)
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (s Source) newLogReader(req connectors.LogRequest) (*logReader, error) {
	r := &logReader{}
	for _, t := range req.Tables {
		at, err := parseLogPosition(t.Position)
		if err != nil {
			return nil, s.explain(err)
		}
		r.followers = append(r.followers, newFollower(req, t, at, r.notify))
		r.inside = append(r.inside, at.Phase != atSnapshot)
	}
	return r, nil
}

// start runs the followers. They keep the values of the context, which include the program's drivers for
// buckets.
func (r *logReader) start(ctx context.Context) {
	ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, f := range r.followers {
		r.running.Go(func() { f.run(ctx) })
	}
}

// Read implements connectors.LogReader. It returns the rows of one source at a time.
func (r *logReader) Read(ctx context.Context) ([]connectors.Chunk, error) {
	if r.cancel == nil {
		r.start(ctx)
	}
	chunks := make([]connectors.Chunk, len(r.followers))
	for k := 0; k < len(r.followers) && r.failure == nil; k++ {
		i := (r.turn + k) % len(r.followers)
		if r.InTransaction() && !r.inside[i] { // overlapping steps might never end together
			continue
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case e := <-r.followers[i].events:
			r.followers[i].probes.Taken()
			r.failure = e.err
			if e.err != nil {
				return nil, e.err
			}
			chunks[i], r.inside[i], r.turn = e.chunk, e.inside, i+1
			if len(r.followers) > 1 { // the engine takes the other chunks to mean that it may wait
				r.notify()
			}
			return chunks, nil
		default: // it has nothing ready
		}
	}
	return chunks, r.failure
}

// InTransaction implements connectors.LogReader.
func (r *logReader) InTransaction() bool { return slices.Contains(r.inside, true) }

// Notify implements connectors.Notifier.
func (r *logReader) Notify(wake func()) { r.wake.Store(&wake) }

func (r *logReader) notify() {
	if wake := r.wake.Load(); wake != nil {
		(*wake)()
	}
}

// ProbeEnd implements connectors.EndProber.
func (r *logReader) ProbeEnd() {
	for _, f := range r.followers {
		f.probes.ProbeEnd()
	}
}

// ReachedEnd implements connectors.EndProber.
func (r *logReader) ReachedEnd() bool {
	for _, f := range r.followers {
		if !f.probes.ReachedEnd() {
			return false
		}
	}
	return true
}

// Lag implements connectors.Lagger.
func (r *logReader) Lag() (lag connectors.Lag) {
	for _, f := range r.followers {
		// In this order, because a follower sends its last chunk before it reports that it has caught up.
		if !f.caughtUp.Load() || len(f.events) > 0 {
			lag.Rows, lag.Bytes, lag.Behind = -1, -1, -1
		} else if expires := *f.expires.Load(); lag.Expires.IsZero() || expires.Before(lag.Expires) {
			lag.Expires = expires
		}
		if outage := f.outage.Load(); outage != nil {
			lag.Outage = outage
		}
	}
	return lag
}

// Close implements connectors.LogReader.
func (r *logReader) Close() error {
	if r.cancel != nil {
		r.cancel()
	}
	r.running.Wait()
	for _, f := range r.followers {
		for len(f.events) > 0 {
			if rows := (<-f.events).chunk.Rows; rows != nil {
				rows.Release()
			}
		}
	}
	return nil
}

// openChanges implements Open for a source that follows changes. A preview reads it that way.
func (s Source) openChanges(req connectors.OpenRequest) (connectors.Reader, error) {
	t := connectors.CapturedTable{Name: string(req.Split.ID), Source: s, Schema: req.Schema, Described: req.Described,
		Position: req.Position}
	if req.Described != nil {
		t.Key, _ = connectors.ChangeKey(req.Described)
	}
	r, err := s.newLogReader(connectors.LogRequest{Env: req.Env, Tables: []connectors.CapturedTable{t},
		MaxRows: req.MaxRows, Pace: req.Pace})
	if err != nil {
		return nil, err
	}
	return changeReader{r}, nil
}

// changeReader adapts a logReader of one source to connectors.Reader.
type changeReader struct{ *logReader }

// Read implements connectors.Reader.
func (r changeReader) Read(ctx context.Context) (connectors.Chunk, error) {
	chunks, err := r.logReader.Read(ctx)
	if err != nil {
		return connectors.Chunk{}, err
	}
	return chunks[0], nil
}
