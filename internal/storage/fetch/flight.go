package fetch

import (
	"context"
	"fmt"
	"io"
)

// flightKey is the unit of request deduplication: a page (off is its number and n is 0) or, without
// a disk cache, a whole GET.
type flightKey struct {
	object string
	off, n int64
}

// flight is a GET that other callers can join until its pages are cached. Unlike with singleflight,
// it has several keys, and is canceled when its last caller leaves. Fetcher.mu guards refs and
// void.
type flight struct {
	Range
	keys   []flightKey
	refs   int  // callers that wait for it or copy from it
	keep   bool // write the pages to the disk
	void   bool // the pages were forgotten meanwhile and must not be written
	cancel context.CancelFunc

	done chan struct{} // closed when body or err is set
	body []byte
	err  error
}

// wait waits for the GET to finish and returns its error.
func (fl *flight) wait(ctx context.Context) error {
	select {
	case <-fl.done:
		return fl.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// use assigns a piece to the flight that delivers it.
type use struct {
	piece
	flight *flight
}

// copy copies the piece into the results. If the GET is exactly the requested range, its body is
// returned without a copy.
func (u use) copy(ranges []Range, out [][]byte) {
	if r := ranges[u.of]; u.N == r.N && u.flight.N == r.N {
		out[u.of] = u.flight.body
		return
	}
	if int64(len(out[u.of])) < ranges[u.of].N {
		out[u.of] = make([]byte, ranges[u.of].N)
	}
	copy(u.dst(out), u.flight.body[u.Off-u.flight.Off:])
}

// join assigns each missing piece to an existing flight, or starts new flights.
func (f *Fetcher) join(ctx context.Context, missing []piece, out [][]byte, keep bool) (uses []use, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, errClosed
	}
	var rest []piece
	var want []Range
	for _, p := range missing {
		switch fl := f.flights[f.keyOf(p.Range)]; {
		case fl != nil && fl.Off <= p.Off && p.end() <= fl.end():
			f.shared.Add(1)
			uses = append(uses, f.use(p, fl))
		case f.onDiskNow(p, out):
		default:
			rest, want = append(rest, p), append(want, p.Range)
		}
	}
	if len(rest) == 0 {
		return uses, nil
	}
	if keep {
		// If most of an object is missing, request all of it. The planner coalesces the overlap.
		want = append(want, f.dense(want)...)
	}
	gets := f.rules.plan(want)
	flights := make([]*flight, len(gets))
	for i, g := range gets {
		flights[i] = f.start(ctx, g, keep)
	}
	// A piece may span several GETs, because the planner splits long ranges.
	for _, p := range rest {
		from, to := covering(gets, p.Range)
		for i := from; i < to; i++ {
			part := p
			part.Off = max(p.Off, gets[i].Off)
			part.N = min(p.end(), gets[i].end()) - part.Off
			part.at += part.Off - p.Off
			uses = append(uses, f.use(part, flights[i]))
		}
	}
	return uses, nil
}

func (f *Fetcher) use(p piece, fl *flight) use {
	fl.refs++
	return use{p, fl}
}

// keyOf returns the key under which a flight for r is indexed.
func (f *Fetcher) keyOf(r Range) flightKey {
	if f.cache == nil {
		return flightKey{r.Object, r.Off, r.N}
	}
	return flightKey{r.Object, r.Off / f.rules.page, 0}
}

// onDiskNow fills in a piece that was written to the disk after lookUp.
func (f *Fetcher) onDiskNow(p piece, out [][]byte) bool {
	if f.cache == nil {
		return false
	}
	page := p.Off / f.rules.page
	if !f.cache.Has(p.Object, page, int(p.end()-page*f.rules.page)) {
		return false
	}
	return len(f.fill(nil, []piece{p}, page, out)) == 0
}

// dense returns the remaining pages of the objects that the missing pages make worth fetching
// whole.
func (f *Fetcher) dense(missing []Range) (rest []Range) {
	if f.cache == nil {
		return nil
	}
	for _, r := range missing {
		pages := (r.Size + f.rules.page - 1) / f.rules.page
		if r.Size > 0 && r.Size <= f.whole && f.density.miss(r.Object, r.Off/f.rules.page, pages) {
			f.wholes.Add(1)
			for page := range f.pagesOf(Range{Object: r.Object, N: r.Size, Size: r.Size}) {
				if !f.holdsAny(page) {
					rest = append(rest, page)
				}
			}
		}
	}
	return rest
}

// holdsAny reports whether a page that begins within r is on the disk or on its way. f.mu must be
// held.
func (f *Fetcher) holdsAny(r Range) bool {
	for page := (r.Off + f.rules.page - 1) / f.rules.page; page*f.rules.page < r.end(); page++ {
		n := min(f.rules.page, r.end()-page*f.rules.page)
		if f.flights[flightKey{r.Object, page, 0}] != nil || f.cache.Has(r.Object, page, int(n)) {
			return true
		}
	}
	return false
}

// start starts a GET. Without a disk cache, it may return one that is already under way.
func (f *Fetcher) start(ctx context.Context, g Range, keep bool) *flight {
	if f.cache == nil {
		if fl := f.flights[f.keyOf(g)]; fl != nil {
			f.shared.Add(1)
			return fl
		}
	}
	fl := &flight{Range: g, keep: keep && f.cache != nil, done: make(chan struct{})}
	// The GET is shared, so it must outlive the first caller's context.
	ctx, fl.cancel = context.WithCancel(context.WithoutCancel(ctx))
	if f.cache == nil {
		fl.keys = []flightKey{f.keyOf(g)}
	} else {
		for page := g.Off / f.rules.page; page*f.rules.page < g.end(); page++ {
			fl.keys = append(fl.keys, flightKey{g.Object, page, 0})
		}
	}
	for _, u := range fl.keys {
		if f.flights[u] == nil {
			f.flights[u] = fl
		}
	}
	f.goroutines.Go(func() { f.run(ctx, fl) })
	return fl
}

// unlist removes a flight from the index, so that no other caller joins it.
func (f *Fetcher) unlist(fl *flight) {
	for _, u := range fl.keys {
		if f.flights[u] == fl {
			delete(f.flights, u)
		}
	}
}

// leave releases flights, and cancels each GET that has no caller left.
func (f *Fetcher) leave(uses []use) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, u := range uses {
		if u.flight.refs--; u.flight.refs > 0 {
			continue
		}
		select {
		case <-u.flight.done:
			if !u.flight.keep {
				f.unlist(u.flight)
			}
		default:
			f.unlist(u.flight)
			u.flight.cancel()
		}
	}
}

// run executes the GET and queues its pages for the disk.
func (f *Fetcher) run(ctx context.Context, fl *flight) {
	defer fl.cancel()
	defer close(fl.done)
	fl.body, fl.err = f.get(ctx, fl.Range)
	f.mu.Lock()
	defer f.mu.Unlock()
	if fl.err != nil && f.closed {
		fl.err = &Error{fl.Range, errClosed}
	}
	switch {
	case fl.err == nil && !fl.keep && fl.refs > 0:
		// Its caller may write the pages to the disk, so it stays in the index until leave.
	case fl.err != nil || !fl.keep || fl.void || f.closed:
		f.unlist(fl)
	case f.queued+fl.N > f.maxQueued:
		f.dropped.Add(fl.N)
		f.unlist(fl)
	default:
		f.queue, f.queued = append(f.queue, fl), f.queued+fl.N
		f.more.Signal()
	}
}

func (f *Fetcher) get(ctx context.Context, r Range) ([]byte, error) {
	if err := f.budget.enter(ctx, r.N); err != nil {
		return nil, err
	}
	defer f.budget.leave(r.N)
	f.gets.Add(1)
	body, err := f.bucket.GetRange(ctx, r.Object, r.Off, r.N)
	if err == nil && int64(len(body)) != r.N {
		err = fmt.Errorf("%d bytes of %d: %w", len(body), r.N, io.ErrUnexpectedEOF)
	}
	if err != nil {
		f.failed.Add(1)
		return nil, &Error{r, err}
	}
	f.fetched.Add(r.N)
	return body, nil
}

// putAll writes queued pages to the disk until the fetcher is closed and the queue is empty.
func (f *Fetcher) putAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for {
		for len(f.queue) == 0 {
			if f.closed {
				return
			}
			f.more.Wait()
		}
		fl := f.queue[0]
		f.queue[0] = nil
		f.queue = f.queue[1:]
		f.mu.Unlock()
		f.put(fl)
		f.mu.Lock()
		f.queued -= fl.N
		f.unlist(fl)
	}
}

// put writes the pages of one flight to the disk.
func (f *Fetcher) put(fl *flight) {
	for at := int64(0); at < fl.N; at += f.rules.page {
		f.mu.Lock()
		void := fl.void
		f.mu.Unlock()
		if void {
			return
		}
		f.cache.Put(fl.Object, (fl.Off+at)/f.rules.page, fl.body[at:min(fl.N, at+f.rules.page)])
	}
}
