package python

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// fetcher is the goroutine that calls the handler for one split, and retries its failures.
type fetcher struct {
	reader    *reader
	child     *child
	decoder   decoder
	split     connectors.SplitID
	pollEvery time.Duration
	findsEnd  bool // the handler has the method end_position
	log       *slog.Logger
	now       func() time.Time // the job's clock, which measures connectors.Patience

	position connectors.Position // after the last yield; the handler restarts there
	lastStep int                 // which has yielded it
	nextPoll time.Time

	probe     int                 // the number of the last probe that the fetcher has noticed
	probedAt  time.Time           // when it did
	end       connectors.Position // of that probe; empty if unknown
	hasWarned bool                // that the handler never catches up

	// Acknowledgments have a series of their own, so that successful reads cannot hide their failures.
	reads, acks failures
}

// The wait after a failure doubles between these limits.
const minBackoff, maxBackoff = 100 * time.Millisecond, 5 * time.Second

func newFetcher(r *reader, s source, req connectors.OpenRequest, c *child, d decoder) *fetcher {
	f := &fetcher{reader: r, child: c, decoder: d, split: req.Split.ID, pollEvery: s.pollEvery}
	f.findsEnd = s.has("end_position")
	f.position = cmp.Or(req.Position, req.Split.Start)
	f.log = cmp.Or(req.Log, slog.New(slog.DiscardHandler))
	if f.now = req.Now; f.now == nil {
		f.now = clock.Real().Now
	}
	return f
}

// run returns io.EOF at the end of the split, and nil if the reader is closed.
func (f *fetcher) run(ctx context.Context) error {
	defer f.child.Close()
	for r := f.reader; ctx.Err() == nil; {
		r.mu.Lock()
		committed, acknowledged := r.committed, r.acknowledged
		closing, returned := r.closing, r.returned
		isAhead, isProbing, probe := r.ahead != nil, r.probe.needsSteps(), r.probe.number
		r.mu.Unlock()
		if probe != f.probe {
			f.probe, f.probedAt, f.end = probe, f.now(), ""
		}
		if !isProbing {
			f.end = ""
		}

		var err error
		switch untilPoll := f.nextPoll.Sub(clock.Real().Now()); {
		case committed != acknowledged:
			err = f.retry(ctx, &f.acks, f.acknowledge(ctx, committed))
		case closing:
			return nil
		case returned && acknowledged == f.position:
			return io.EOF
		case returned:
			f.wait(ctx, time.Hour)
		case isProbing && f.findsEnd && f.end == "":
			err = f.retry(ctx, &f.reads, f.findEnd(ctx))
		case isAhead:
			f.wait(ctx, time.Hour)
		case untilPoll > 0 && !isProbing:
			f.wait(ctx, untilPoll)
		default:
			f.warnIfEndless(isProbing)
			err = f.retry(ctx, &f.reads, f.step(ctx))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// wait returns when the reader has changed, or after the limit.
func (f *fetcher) wait(ctx context.Context, limit time.Duration) {
	timer := clock.Real().NewTimer(limit)
	defer timer.Stop()
	select {
	case <-f.reader.changed:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// step fetches the next yield of the method read.
func (f *fetcher) step(ctx context.Context) error {
	if err := f.child.load(ctx); err != nil {
		return err
	}
	r := f.reader
	r.mu.Lock()
	r.steps++
	next := &fetched{step: r.steps}
	r.mu.Unlock()

	began := clock.Real().Now()
	y, err := f.child.call(ctx, request{Call: "read", Split: f.split, Position: f.position, End: f.end})
	switch {
	case err != nil:
		return err
	case y.Ended && !r.acknowledges:
		return io.EOF
	case y.Ended: // the engine would close the reader before it commits the last rows
		r.announce(func() { r.returned, r.caughtUp, r.outage = true, true, nil })
		return nil
	}
	if next.Chunk, err = f.decoder.chunk(ctx, y.yield, f.position); err != nil {
		return err
	}
	f.position, f.lastStep = cmp.Or(y.Position, f.position), next.step
	if next.isEmpty = len(y.Rows) == 0; next.isEmpty {
		f.nextPoll = began.Add(f.pollEvery)
	} else {
		f.nextPoll, f.reads = time.Time{}, failures{}
	}
	r.announce(func() {
		r.ahead, r.caughtUp, r.outage = next, next.isEmpty, nil
		f.noteEnd(y)
	})
	return nil
}

// findEnd asks the handler where its input ends now.
func (f *fetcher) findEnd(ctx context.Context) error {
	found, err := f.child.call(ctx, request{Call: "end_position", Split: f.split, Position: f.position})
	if err != nil {
		return err
	}
	f.end = found.End
	f.reader.announce(func() { f.noteEnd(found) })
	return nil
}

// noteEnd records that a response has reached the end of the probe, unless a later probe has replaced that.
// The caller holds the reader's lock.
func (f *fetcher) noteEnd(r response) {
	if p := &f.reader.probe; r.AtEnd && p.number == f.probe {
		p.isFetched, p.last = true, f.lastStep
	}
}

// warnIfEndless names the remedy for a handler that may never catch up.
func (f *fetcher) warnIfEndless(isProbing bool) {
	if isProbing && !f.findsEnd && !f.hasWarned && f.reads.first.IsZero() && f.now().Sub(f.probedAt) > connectors.Patience {
		f.hasWarned = true
		f.log.Warn("a Python handler has not caught up; if read always has rows, give the class the method end_position",
			"table", f.child.table, "split", f.split)
	}
}

func (f *fetcher) acknowledge(ctx context.Context, position connectors.Position) error {
	if _, err := f.child.call(ctx, request{Call: "committed", Split: f.split, Position: position}); err != nil {
		return err
	}
	f.reader.mu.Lock()
	defer f.reader.mu.Unlock()
	f.reader.acknowledged = position
	return nil
}

// failures is a series of failed calls. A successful call does not end it at once, because a
// restarted handler may always get as far as its first empty yield.
type failures struct {
	connectors.Retries
	first     time.Time
	recovered time.Time // of the first success since the last failure
	backoff   time.Duration
}

// retry takes the result of a call, and returns nil if the fetcher should continue.
func (f *fetcher) retry(ctx context.Context, series *failures, err error) error {
	now := f.now()
	if err == nil {
		if series.recovered = cmp.Or(series.recovered, now); now.Sub(series.recovered) >= connectors.Patience {
			*series = failures{}
		}
		return nil
	}
	if err == io.EOF || ctx.Err() != nil {
		return err
	}
	if final := series.GiveUp(now, err); final != nil {
		return final
	}
	if series.first.IsZero() {
		series.first = now
		f.log.Warn("restarting a Python handler", "table", f.child.table, "split", f.split, "error", err)
	}
	series.recovered = time.Time{}
	series.backoff = min(max(2*series.backoff, minBackoff), maxBackoff)

	r := f.reader
	r.mu.Lock()
	r.outage = &connectors.Outage{Since: series.first, Err: err}
	closing := r.closing
	r.mu.Unlock()
	if closing {
		return err
	}
	return clock.Real().Sleep(ctx, series.backoff)
}
