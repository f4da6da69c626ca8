package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/objstore"
)

// Defaults of Options.
const (
	remoteGap      = 512 << 10
	localGap       = 16 << 10
	remoteMaxBytes = 8 << 20  // maximum GET size: parallel requests use the network better
	localMaxBytes  = 64 << 20 // a local disk gains nothing from parallel reads
	// A link of 80 MB/s, as on Lambda, moves about this much during the latency of one request.
	tripBytes = 2 << 20
)

// Options configure a Fetcher. The zero value has no disk cache and adapts to the bucket's Limits.
type Options struct {
	Cache *diskcache.Cache // may be nil; the caller closes it after the fetcher
	// Gap is the largest gap in bytes between two ranges that share a GET. 0: 512 KiB on a remote
	// bucket and 16 KiB otherwise; negative: no gap.
	Gap int64
	// LimitGaps is for callers whose link is the bottleneck. The gaps that one call reads along
	// then add at most a quarter to its bytes, unless they take less time than a request.
	LimitGaps bool
	InFlight  int     // maximum number of concurrent GETs; 0: 64 on a remote bucket and 16 otherwise
	PerSecond float64 // maximum number of GETs per second; 0: no limit
	// Bytes limits the bytes in flight, and defaults to 64 MiB. The write-behind queue may hold
	// another quarter of that.
	Bytes int64
	// Whole limits the size of objects that are prefetched whole, up to a quarter of the cache. It
	// defaults to 64 MiB. A negative value disables prefetching.
	Whole int64
	// ReadAhead is the budget in bytes of WithReadAhead; 0: readahead.DefaultBudget.
	ReadAhead int64
	Clock     clock.Clock // nil: the wall clock
}

// Stats counts the operations of a Fetcher and its disk cache.
type Stats struct {
	Gets, Failed              int64 // GETs, and how many of them failed
	BytesFetched, BytesAsked  int64 // bytes read from the bucket, and bytes requested by callers
	Hits, Misses, Corrupt     int64 // pages; Misses includes Corrupt
	Shared                    int64 // missing pieces that were already being fetched for another caller
	Whole                     int64 // objects fetched whole
	Waits, Throttled          int64 // GETs delayed by the in-flight budget, and by the rate limit
	Dropped                   int64 // bytes not cached because the disk was too slow
	Put, Evicted, WriteFailed int64 // pages
	InFlight                  int64 // current GETs
	Pages                     int64 // pages on the disk now
}

// Fetcher reads ranges of a bucket's objects. It is safe for concurrent use.
type Fetcher struct {
	bucket  objstore.Bucket
	cache   *diskcache.Cache // may be nil
	rules   planner
	whole   int64
	maxGets int
	budget  *budget
	ahead   *readahead.Budget
	scratch sync.Pool // of *[]byte, each one page long
	clock   clock.Clock
	working workingSet

	mu         sync.Mutex
	flights    map[flightKey]*flight
	density    density
	queue      []*flight // write-behind queue for the disk cache
	queued     int64     // total bytes in the queue
	maxQueued  int64
	more       *sync.Cond // signals that the queue has grown or the fetcher was closed
	closed     bool
	goroutines sync.WaitGroup

	gets, failed, fetched, asked, shared, wholes, dropped atomic.Int64
}

// New returns a fetcher. Close it before its bucket and its cache.
func New(b objstore.Bucket, o Options) *Fetcher {
	if o.Clock == nil {
		o.Clock = clock.Real()
	}
	// A remote request costs more than a few unused bytes, so coalesce across wider gaps.
	gap, most := int64(localGap), int64(localMaxBytes)
	inFlight := 16
	if b.Limits().Remote {
		gap, most = remoteGap, remoteMaxBytes
		inFlight = 64
	}
	if o.Gap != 0 {
		gap = max(0, o.Gap)
	}
	o.InFlight = cmp.Or(max(0, o.InFlight), inFlight)
	o.Bytes, o.Whole = cmp.Or(max(0, o.Bytes), 64<<20), cmp.Or(o.Whole, 64<<20)
	f := &Fetcher{
		bucket:    b,
		cache:     o.Cache,
		clock:     o.Clock,
		rules:     planner{gap: gap, maxBytes: most},
		budget:    newBudget(o.InFlight, o.Bytes, o.PerSecond, o.Clock),
		ahead:     readahead.NewBudget(cmp.Or(o.ReadAhead, readahead.DefaultBudget)),
		maxGets:   o.InFlight,
		flights:   map[flightKey]*flight{},
		density:   density{clock: o.Clock, objects: map[string]*misses{}},
		maxQueued: o.Bytes / 4,
	}
	if o.LimitGaps && b.Limits().Remote {
		f.rules.freeBytes = tripBytes
	}
	f.ResetWorkingSet()
	f.more = sync.NewCond(&f.mu)
	if f.cache != nil {
		// The cache stores pages, so a long range must be split at page boundaries.
		f.rules.page = int64(f.cache.PageSize())
		f.rules.maxBytes = max(1, f.rules.maxBytes/f.rules.page) * f.rules.page
		f.rules.held = f.holdsAny
		f.whole = min(o.Whole, f.cache.Bytes()/4)
		f.scratch.New = func() any { b := make([]byte, f.rules.page); return &b }
		f.goroutines.Go(f.putAll)
	}
	return f
}

// WithReadAhead returns a context whose sequential readers share one budget with the fetcher's other callers.
func (f *Fetcher) WithReadAhead(ctx context.Context) context.Context {
	return readahead.WithBudget(ctx, f.ahead)
}

var errClosed = errors.New("the fetcher is closed")

// Error reports a range that could not be read.
type Error struct {
	Range
	Err error // unchanged error of the bucket
}

func (e *Error) Error() string { return fmt.Sprintf("read %s at %d: %v", e.Object, e.Off, e.Err) }

// Unwrap returns the bucket's error.
func (e *Error) Unwrap() error { return e.Err }

// Fetch returns the bytes of each range, in full, or an *Error. An empty range costs no request,
// whether its object exists or not. The results may share memory and must not be modified.
func (f *Fetcher) Fetch(ctx context.Context, ranges []Range) ([][]byte, error) {
	return f.fetch(ctx, ranges, true, nil)
}

// Scan is like Fetch, but does not populate the cache. Use it for data that is read only once.
func (f *Fetcher) Scan(ctx context.Context, ranges []Range) ([][]byte, error) {
	return f.fetch(ctx, ranges, false, nil)
}

// fetch calls downloaded, unless that is nil or all bytes were on the disk, while other callers can
// still join its GETs.
func (f *Fetcher) fetch(ctx context.Context, ranges []Range, keep bool, downloaded func([][]byte)) ([][]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	asked := int64(0)
	for _, r := range ranges {
		// The bound leaves headroom, so that rounding a range up to a page cannot overflow.
		if r.Off < 0 || r.N < 0 || r.Off > math.MaxInt64/2-r.N {
			return nil, base.WithKind(base.Internal,
				fmt.Errorf("read %s at %d: a range of %d bytes", r.Object, r.Off, r.N))
		}
		asked += r.N
	}
	f.asked.Add(asked)
	if keep && f.cache != nil {
		f.working.add(ranges, f.rules.page, f.clock.Now())
	}
	out := make([][]byte, len(ranges))
	missing := f.lookUp(ranges, out)
	if len(missing) == 0 {
		return out, nil
	}
	// All GETs are started before the first wait, so their latencies overlap.
	uses, err := f.join(ctx, missing, out, keep)
	if err != nil {
		return nil, err
	}
	// Other callers may share these flights. Leaving cancels only the GETs that no caller needs.
	defer f.leave(uses)
	for _, u := range uses {
		if err := u.flight.wait(ctx); err != nil {
			return nil, err
		}
	}
	for _, u := range uses {
		u.copy(ranges, out)
	}
	if downloaded != nil {
		downloaded(out)
	}
	return out, nil
}

// Forget evicts ranges from the disk cache. Call it when they are garbage, and after a checksum failure,
// because the cache stores the bucket's responses unverified.
func (f *Fetcher) Forget(ranges ...Range) {
	if f.cache == nil {
		return
	}
	for _, r := range ranges {
		for page := r.Off / f.rules.page; page*f.rules.page < r.end(); page++ {
			f.mu.Lock()
			if fl := f.flights[flightKey{r.Object, page, 0}]; fl != nil {
				f.unlist(fl)
				fl.void = true
			}
			f.mu.Unlock()
			f.cache.Drop(r.Object, page)
			f.working.forget(r.Object, page)
		}
	}
}

// ForgetAll clears the disk cache and reports whether it held anything.
func (f *Fetcher) ForgetAll() bool {
	if f.cache == nil {
		return false
	}
	f.mu.Lock()
	for _, fl := range f.flights {
		f.unlist(fl)
		fl.void = true
	}
	f.mu.Unlock()
	return f.cache.Clear() > 0
}

// Stats returns the counters of the fetcher.
func (f *Fetcher) Stats() Stats {
	s := Stats{
		Gets:         f.gets.Load(),
		Failed:       f.failed.Load(),
		BytesFetched: f.fetched.Load(),
		BytesAsked:   f.asked.Load(),
		Shared:       f.shared.Load(),
		Whole:        f.wholes.Load(),
		Dropped:      f.dropped.Load(),
		Waits:        f.budget.waited.Load(),
		Throttled:    f.budget.throttled.Load(),
		InFlight:     f.budget.inFlight.Load(),
	}
	if f.cache != nil {
		c := f.cache.Stats()
		s.Hits, s.Misses, s.Corrupt = c.Hits, c.Misses, c.Corrupt
		s.Put, s.Evicted, s.WriteFailed, s.Pages = c.Puts, c.Evicted, c.Failed, c.Pages
	}
	return s
}

// Close cancels the GETs in flight and waits for the fetcher's goroutines. Bytes that have already
// arrived are still written to the disk.
func (f *Fetcher) Close() {
	f.mu.Lock()
	f.closed = true
	for _, fl := range f.flights {
		fl.cancel()
	}
	f.more.Broadcast()
	f.mu.Unlock()
	f.goroutines.Wait()
}
