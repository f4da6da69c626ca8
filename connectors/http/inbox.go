package http

import (
	"bytes"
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
	"github.com/sabot-stream/sabot/internal/base/clock"
)

var wall = clock.Real()

// inbox holds requests from arrival until commit. It implements connectors.Reader, except Close.
type inbox struct {
	schema   *arrow.Schema
	maxRows  int // per chunk, and so per request unless it is a batch
	pace     connectors.Pace
	metadata []formats.Column
	batches  bool // every payload is a batch
	log      *slog.Logger

	mu       sync.Mutex
	wake     func()
	closed   bool
	unpack   *messaging.Unpacker
	decoder  formats.Decoder
	schemas  messaging.Schemas
	build    *batch.Builder // rows of the buffered requests
	count    int            // rows in build
	buffered []*request
	chunks   []chunk             // not yet read
	open     []*request          // accepted and not yet committed, in order
	last     int64               // number of the last accepted request
	read     int64               // number of the last request returned by Read
	probed   int64               // the value of last at the last probe
	ids      *idLog              // ids of the requests returned by Read
	pending  map[digest]*request // the open requests that have an id
	unknown  map[string]int64    // unknown fields of the buffered requests
	warned   bool                // errIDs has been logged

	// checkUnread decodes the columns that the job does not read, and is nil if there are none. A
	// request is refused for all results, so that must not depend on which views exist.
	checkUnread func(ctx context.Context, record []byte) error
}

// request is an accepted request that awaits its commit.
type request struct {
	number int64
	id     digest // zero if the request has none
	rows   int
	bad    []connectors.BadRecord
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
	schemas []connectors.SchemaUse
	removed map[string]int64
	last    int64
}

// payload is the content of a request.
type payload struct {
	messages [][]byte
	// In a batch, the records are unrelated and the sender cannot repair them. A bad record becomes
	// a dead letter instead of failing the request, and only memory limits the number of rows.
	batch bool
}

func (b *inbox) payloadOf(body []byte) payload {
	if body == nil {
		body = []byte{} // not a tombstone
	}
	return payload{[][]byte{body}, b.batches}
}

// accept adds a request's rows atomically, and resizes the reservation to fit them. For a duplicate
// id it returns the original request, or nil if that is committed. Lambda events pass a nil
// reservation, because they are already in memory.
func (b *inbox) accept(ctx context.Context, id string, p payload, memory *reservation) (*request, error) {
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
	r := &request{since: now}
	err := b.decode(ctx, id, p, r, memory)
	unknown := formats.TakeUnknown(b.decoder)
	if err != nil {
		b.build.Truncate(b.count)
		return nil, err
	}
	for name, n := range unknown {
		b.unknown[name] += n
	}
	b.count += r.rows
	return b.add(id, r), nil
}

// decode appends the rows of a payload to the builder, and counts them in r. The caller holds the
// lock, and truncates the builder after an error.
func (b *inbox) decode(ctx context.Context, id string, p payload, r *request, memory *reservation) error {
	defer b.unpack.Reset(nil, 0) // releases the message
	limit := int64(maxBudget)
	if memory != nil {
		limit = memory.budget.limit
	}
	before, raw, size := b.build.StringBytes(), 0, int64(0)
	appendRow := func(record []byte) error {
		if b.checkUnread != nil && !p.batch {
			if err := b.checkUnread(ctx, record); err != nil {
				return err
			}
		}
		return b.appendRow(ctx, record, id, r.since)
	}
	for i, m := range p.messages {
		for b.unpack.Reset(m, 0); b.unpack.More(); {
			record, err := b.unpack.Next(b.build, appendRow)
			switch bad := formats.AsBad(err); {
			case bad != nil && p.batch:
				where := fmt.Sprintf("request %.100q, message %d", id, i+1)
				letter := b.unpack.Reject(bad, record, where, receipt{id, r.since})
				r.bad, raw = append(r.bad, letter), raw+len(letter.Raw)+badRecordBytes
			case bad != nil && len(bytes.TrimSpace(m)) == 0:
				return refusal(http.StatusBadRequest, "the body is empty: send one row, or several")
			case err != nil:
				return fmt.Errorf("object %d: %w", r.rows+1, err)
			case r.rows == b.maxRows && !p.batch:
				return refusal(http.StatusRequestEntityTooLarge, "the body has more than %d objects", b.maxRows)
			default:
				r.rows++
			}
			// Rows can be far larger than the body: even {} fills every column and repeats the id.
			if size = int64(b.build.StringBytes() - before + raw + 8*r.rows*b.schema.NumFields()); size > limit {
				return refusal(http.StatusRequestEntityTooLarge,
					"the rows need more than %d bytes: send smaller requests, or raise --memory", limit)
			}
		}
	}
	if memory != nil && !memory.resize(size) {
		return errFull
	}
	return nil
}

// receipt holds the metadata of a request. Dead letters store it.
type receipt struct {
	ID       string    `json:"id,omitempty"`
	Received time.Time `json:"received"`
}

// badRecordBytes estimates the size of a dead letter without its raw data.
const badRecordBytes = 512

func (b *inbox) appendRow(ctx context.Context, record []byte, id string, received time.Time) error {
	err := b.decoder.Decode(ctx, b.build, record)
	b.schemas.Note(record)
	if err != nil {
		return err
	}
	for _, c := range b.metadata {
		switch {
		case c.Name == ReceivedColumn:
			b.build.AppendInt(c.At, received.UnixMicro())
		case id != "":
			b.build.AppendString(c.At, id)
		default:
			b.build.AppendNull(c.At)
		}
	}
	return nil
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
	return connectors.Chunk{
		Rows: c.rows, Bad: c.bad, Unknown: c.unknown, Removed: c.removed, Schemas: c.schemas,
		After: b.ids.position(c.last),
	}, nil
}

// flush splits the buffered rows into chunks at request boundaries.
func (b *inbox) flush() {
	if len(b.buffered) == 0 {
		return
	}
	all := messaging.Record(b.schema, b.build, b.count)
	defer all.Release()
	from, to := 0, 0
	c := chunk{unknown: b.unknown, schemas: b.schemas.Take(), removed: formats.TakeRemoved(b.decoder)}
	for i, r := range b.buffered {
		to += r.rows
		for _, bad := range r.bad {
			bad.Row = max(0, bad.Row-from) // it was counted in all buffered rows
			c.bad = append(c.bad, bad)
		}
		c.last = r.number
		if r.id != (digest{}) {
			c.ids = append(c.ids, r.id)
		}
		if i+1 == len(b.buffered) || to+b.buffered[i+1].rows-from > b.pace.Limit(b.maxRows) {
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

// ProbeEnd implements connectors.EndProber.
func (b *inbox) ProbeEnd() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.probed = b.last
}

// ReachedEnd implements connectors.EndProber.
func (b *inbox) ReachedEnd() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.read >= b.probed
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
