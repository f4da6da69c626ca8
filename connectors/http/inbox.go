package http

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/messaging"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/clock"
)

var wall = clock.Real()

// inbox holds requests from arrival until commit. It implements connectors.Reader, except Close.
type inbox struct {
	schema   *arrow.Schema
	maxRows  int // per chunk, and so per request
	metadata []formats.Column
	json     bool // a body may have several objects
	log      *slog.Logger

	mu       sync.Mutex
	wake     func()
	closed   bool
	decoder  formats.Decoder
	build    *batch.Builder // rows of the buffered requests
	count    int            // rows in build
	buffered []*request
	chunks   []chunk             // not yet read
	open     []*request          // accepted and not yet committed, in order
	last     int64               // number of the last accepted request
	read     int64               // number of the last request returned by Read
	ids      *idLog              // ids of the requests returned by Read
	pending  map[digest]*request // the open requests that have an id
	unknown  map[string]int64    // unknown fields of the buffered requests
	warned   bool                // errIDs has been logged
}

// request is an accepted request that awaits its commit.
type request struct {
	number int64
	id     digest // zero if the request has none
	rows   int
	bad    []connectors.BadRecord // instead of rows
	since  time.Time
	done   chan struct{} // closed when the outcome is known
	ok     bool          // the rows are committed
}

// chunk holds whole requests, so that a checkpoint never splits a request.
type chunk struct {
	rows    arrow.RecordBatch // nil if all of the requests are bad
	bad     []connectors.BadRecord
	ids     []digest
	unknown map[string]int64
	last    int64
}

// accept adds a request's rows atomically, and resizes the reservation to fit them. For a duplicate
// id it returns the original request, or nil if that is committed. Lambda events pass a nil
// reservation, because they are already in memory.
func (b *inbox) accept(ctx context.Context, id string, body []byte, memory *reservation) (*request, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, errClosed
	}
	if r, ok := b.duplicate(id); ok {
		return r, nil
	}
	now := wall.Now()
	b.ids.expire(now)
	// Forgetting an id early would count its retry twice, so we slow the senders down instead.
	if id != "" && memory != nil && len(b.ids.index) >= maxIDs {
		if !b.warned {
			b.log.Warn("refusing HTTP requests until older ids expire; lower id_retention, or send more rows per request",
				"ids", maxIDs)
		}
		b.warned = true
		return nil, errIDs
	}
	rows, err := b.decode(ctx, id, body, now, memory)
	unknown := formats.TakeUnknown(b.decoder)
	if err != nil {
		b.build.Truncate(b.count)
		return nil, err
	}
	for name, n := range unknown {
		b.unknown[name] += n
	}
	b.count += rows
	return b.add(id, &request{rows: rows, since: now}), nil
}

// decode appends the rows of a body to the builder and returns their number. The caller holds the
// lock, and truncates the builder after an error.
func (b *inbox) decode(ctx context.Context, id string, body []byte, now time.Time, memory *reservation) (int, error) {
	messages := [][]byte{body}
	if b.json {
		var err error
		if messages, err = splitJSON(body, b.maxRows); err != nil {
			return 0, err
		}
	}
	before, size := b.build.StringBytes(), int64(0)
	for i, m := range messages {
		if err := b.decoder.Decode(ctx, b.build, m); err != nil {
			return 0, fmt.Errorf("object %d: %w", i+1, err)
		}
		for _, c := range b.metadata {
			switch {
			case c.Name == ReceivedColumn:
				b.build.AppendInt(c.At, now.UnixMicro())
			case id != "":
				b.build.AppendString(c.At, id)
			default:
				b.build.AppendNull(c.At)
			}
		}
		// Rows can be far larger than the body: even {} fills every column and repeats the id.
		size = int64(b.build.StringBytes() - before + 8*(i+1)*b.schema.NumFields())
		if memory != nil && size > memory.budget.limit {
			return 0, refusal(http.StatusRequestEntityTooLarge,
				"the rows need more than %d bytes: send smaller requests, or raise --memory", memory.budget.limit)
		}
	}
	if memory != nil && !memory.resize(size) {
		return 0, errFull
	}
	return len(messages), nil
}

// duplicate reports whether an id was already accepted, and returns its request if that is still
// uncommitted. The caller holds the lock.
func (b *inbox) duplicate(id string) (r *request, ok bool) {
	if id == "" {
		return nil, false
	}
	d := digestOf(id)
	r, ok = b.pending[d]
	return r, ok || b.ids.index[d]
}

// reject queues a dead letter, unless its id is a duplicate.
func (b *inbox) reject(id string, bad connectors.BadRecord) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.duplicate(id); ok {
		return
	}
	b.add(id, &request{bad: []connectors.BadRecord{bad}, since: wall.Now()})
}

// add assigns a sequence number and queues the request. The caller holds the lock.
func (b *inbox) add(id string, r *request) *request {
	b.last++
	r.number, r.done = b.last, make(chan struct{})
	b.open, b.buffered = append(b.open, r), append(b.buffered, r)
	if id != "" {
		r.id = digestOf(id)
		b.pending[r.id] = r
	}
	if b.wake != nil {
		b.wake()
	}
	return r
}

// empty reports whether all requests are committed.
func (b *inbox) empty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.open) == 0
}

// Notify implements connectors.Notifier.
func (b *inbox) Notify(wake func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wake = wake
}

// Read implements connectors.Reader.
func (b *inbox) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.chunks) == 0 {
		b.flush()
	}
	if len(b.chunks) == 0 {
		return connectors.Chunk{}, nil
	}
	c := b.chunks[0]
	b.chunks, b.read = slices.Delete(b.chunks, 0, 1), c.last
	b.ids.expire(wall.Now())
	for _, id := range c.ids {
		b.ids.add(id)
	}
	return connectors.Chunk{Rows: c.rows, Bad: c.bad, Unknown: c.unknown, After: b.ids.position(c.last)}, nil
}

// flush splits the buffered rows into chunks at request boundaries.
func (b *inbox) flush() {
	if len(b.buffered) == 0 {
		return
	}
	all := messaging.Record(b.schema, b.build, b.count)
	defer all.Release()
	from, to := 0, 0
	c := chunk{unknown: b.unknown}
	for i, r := range b.buffered {
		to += r.rows
		c.bad, c.last = append(c.bad, r.bad...), r.number
		if r.id != (digest{}) {
			c.ids = append(c.ids, r.id)
		}
		if i+1 == len(b.buffered) || to+b.buffered[i+1].rows-from > b.maxRows {
			if to > from {
				c.rows = all.NewSlice(int64(from), int64(to))
			}
			b.chunks = append(b.chunks, c)
			from, c = to, chunk{}
		}
	}
	b.buffered, b.count, b.unknown = nil, 0, map[string]int64{}
}

// Committed implements connectors.CommitListener. It acknowledges requests up to the position.
func (b *inbox) Committed(at connectors.Position) {
	text, _, _ := strings.Cut(string(at), ":")
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return // the initial position is empty
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.open) > 0 && b.open[0].number <= number {
		b.open[0].ok = true
		close(b.open[0].done)
		delete(b.pending, b.open[0].id)
		b.open = b.open[1:]
	}
}

// Lag implements connectors.Lagger.
func (b *inbox) Lag() connectors.Lag {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := connectors.Lag{Bytes: -1}
	for _, r := range b.open {
		if r.number <= b.read {
			continue
		}
		if out.Rows == 0 {
			out.Behind = max(1, wall.Now().Sub(r.since))
		}
		out.Rows += int64(r.rows + len(r.bad))
	}
	if out.Rows == 0 {
		out.Bytes = 0
	}
	return out
}

// close fails all uncommitted and future requests.
func (b *inbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	for _, r := range b.open {
		close(r.done)
	}
	for _, c := range b.chunks {
		if c.rows != nil {
			c.rows.Release()
		}
	}
	b.open, b.buffered, b.chunks = nil, nil, nil
}
