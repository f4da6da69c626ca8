// Package readahead sends the reads of a sequential consumer before the consumer needs them.
//
// An object store takes tens of milliseconds for a request, but serves hundreds at once. A consumer
// that knows its next reads, such as a scan, a compaction or a file source, therefore plans
// them in order, and takes each result when it gets there:
//
//	r := readahead.New(ctx)
//	defer r.Close()
//	for _, part := range parts {
//		reads = append(reads, r.Plan(part.size, part.get))
//	}
//	for _, read := range reads {
//		body, err := read.Take()
//	}
//
// A planned read starts when it fits both the reader's window and the Budget that the readers of a
// process share. The window starts small and grows by the bytes that are taken, like TCP's slow
// start, so a consumer that stops early has wasted little. Nothing ever waits for the budget: a
// read that has not started when it is taken runs at once, in the consumer's own memory.
//
// The package neither retries nor caches.
package readahead

import (
	"context"
	"sync"
)

const (
	// DefaultBudget is the budget in bytes of a reader whose context has none.
	DefaultBudget = 64 << 20
	// firstWindow is the window in bytes of a new reader.
	firstWindow = 8 << 20
	// maxRequests limits the reads that one reader runs at once, and with them its connections.
	maxRequests = 32
)

// Budget limits the bytes that readers have requested and their consumers have not taken yet. It is
// safe for concurrent use.
type Budget struct {
	mu          sync.Mutex
	limit, used int64
}

// NewBudget returns a budget of the given number of bytes.
func NewBudget(bytes int64) *Budget { return &Budget{limit: bytes} }

func (b *Budget) tryAcquire(bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used+bytes > b.limit {
		return false
	}
	b.used += bytes
	return true
}

func (b *Budget) release(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= bytes
}

type budgetKey struct{}

// WithBudget returns a context whose readers share a budget. This is how connectors, which are plain
// values, receive the budget of their process. A budget that ctx has already takes precedence.
func WithBudget(ctx context.Context, b *Budget) context.Context {
	if ctx.Value(budgetKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, budgetKey{}, b)
}

// Limit returns the size in bytes of the budget of ctx, for a consumer that reads ahead by other means.
func Limit(ctx context.Context) int64 {
	if budget, ok := ctx.Value(budgetKey{}).(*Budget); ok {
		return budget.limit
	}
	return DefaultBudget
}

// Reader runs planned reads in the background, in the order of their planning. It and its reads are
// safe for concurrent use.
type Reader struct {
	budget     *Budget
	newContext func() (context.Context, context.CancelFunc) // of one read
	cancel     context.CancelFunc
	goroutines sync.WaitGroup

	mu      sync.Mutex
	queue   []*Read // reads that have not started; advance skips claimed reads
	window  int64   // limit of ahead
	ahead   int64   // bytes that are charged to the budget
	full    bool    // the window had no room for the next read
	running int
	closed  bool
}

// New returns a reader whose reads end with ctx, and are charged to the budget of ctx. The caller must
// close the reader.
func New(ctx context.Context) *Reader {
	budget, ok := ctx.Value(budgetKey{}).(*Budget)
	if !ok {
		budget = NewBudget(DefaultBudget)
	}
	ctx, cancel := context.WithCancel(ctx)
	return &Reader{
		budget:     budget,
		newContext: func() (context.Context, context.CancelFunc) { return context.WithCancel(ctx) },
		cancel:     cancel,
		window:     firstWindow,
	}
}

// Read is a planned read. It may be taken once.
type Read struct {
	reader *Reader
	bytes  int64
	get    func(context.Context) ([]byte, error)

	// The reader's mutex guards these fields.
	claimed bool               // it was taken or dropped
	cancel  context.CancelFunc // nil until it starts in the background

	done chan struct{} // closed when the background read has set body and err
	body []byte
	err  error
}

// Plan adds a read of the given number of bytes. get may run on another goroutine, and must return
// when its context ends.
func (r *Reader) Plan(bytes int64, get func(context.Context) ([]byte, error)) *Read {
	read := &Read{reader: r, bytes: bytes, get: get}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = append(r.queue, read)
	r.advance()
	return read
}

// advance starts as many of the queued reads as the limits allow.
func (r *Reader) advance() {
	// A full window is refilled in bursts, so that a slow consumer's reads still travel together.
	if r.full && r.ahead > r.window/2 {
		return
	}
	for len(r.queue) > 0 && !r.closed {
		read := r.queue[0]
		if !read.claimed {
			// A read that is larger than the window may start alone, or the window could block the queue.
			r.full = r.ahead > 0 && r.ahead+read.bytes > r.window
			if r.running == maxRequests || r.full || !r.budget.tryAcquire(read.bytes) {
				return
			}
			r.start(read)
		}
		r.queue[0] = nil
		r.queue = r.queue[1:]
	}
}

func (r *Reader) start(read *Read) {
	ctx, cancel := r.newContext()
	read.cancel, read.done = cancel, make(chan struct{})
	r.ahead += read.bytes
	r.running++
	r.goroutines.Go(func() {
		defer close(read.done)
		defer cancel()
		read.body, read.err = read.get(ctx)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running--
		r.advance()
	})
}

// Take returns the result of the read, which then belongs to the caller. It waits until the read ends.
func (x *Read) Take() ([]byte, error) {
	if !x.claim(x.bytes) {
		ctx, cancel := x.reader.newContext()
		defer cancel()
		return x.get(ctx)
	}
	return x.collect()
}

// Drop cancels the read, and frees its memory. It does nothing after Take or Drop.
func (x *Read) Drop() {
	if x.claim(0) {
		x.cancel()
		_, _ = x.collect() // the result is discarded
	}
}

// claim widens the window, and reports whether the caller must collect a result. A read that has not
// started never will.
func (x *Read) claim(widen int64) (started bool) {
	r := x.reader
	r.mu.Lock()
	defer r.mu.Unlock()
	if x.claimed {
		return false
	}
	x.claimed = true
	// One reader leaves a quarter of the budget to the others.
	r.window = min(r.window+widen, max(firstWindow, r.budget.limit/4*3))
	r.advance()
	return x.cancel != nil
}

// collect waits for a read that has started, and returns its bytes to the budget.
func (x *Read) collect() ([]byte, error) {
	<-x.done
	body := x.body
	x.body = nil
	r := x.reader
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.ahead -= x.bytes
		r.budget.release(x.bytes)
		r.advance()
	}
	return body, x.err
}

// Close cancels the reads that have not been taken, waits for them, and returns their bytes to the
// budget. It may be called again.
func (r *Reader) Close() {
	r.mu.Lock()
	ahead := r.ahead
	r.closed, r.queue, r.ahead = true, nil, 0
	r.mu.Unlock()
	r.cancel()
	r.goroutines.Wait()
	r.budget.release(ahead)
}
