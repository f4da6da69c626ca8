// Package channel is a source of rows that the program itself sends. It feeds a job that is
// embedded in another program:
//
//	orders := channel.New[Order]()
//	go func() {
//		defer orders.Close()
//		orders.Send(ctx, Order{...})
//	}()
//	err := run.Run(ctx, ordersJob(orders), run.Options{})
//
// A source keeps each row until a checkpoint has committed it, so a job that restarts within the
// process reads every row exactly once. Uncommitted rows are lost if the process dies, and only the
// sender can send them again: Start returns the number of the row to resume from. A sender that
// resumes there gets exactly-once results across any number of processes.
//
// Send blocks while the source is full, and no row is dropped.
package channel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
)

// DefaultCapacity is the number of uncommitted rows that a source keeps before Send blocks.
const DefaultCapacity = 1 << 20

// ErrClosed is returned by Send after Close.
var ErrClosed = errors.New("send to a channel source that is closed")

// Source is a connectors.Source of rows of the struct type T. Create it with New, and use it for
// one job only. It is safe for concurrent use.
type Source[T any] struct {
	capacity int
	started  chan struct{} // closed once first is known

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when capacity is freed
	rows    []T           // uncommitted rows
	first   int64         // number of rows[0], counted from the start of the run
	known   bool          // the job has opened the source, so first is valid
	closed  bool
	wake    func() // wakes the engine; nil if no reader is open
}

// New returns a source that buffers up to DefaultCapacity uncommitted rows.
func New[T any]() *Source[T] { return NewSize[T](DefaultCapacity) }

// NewSize is like New, with a capacity in rows. The minimum is 1.
func NewSize[T any](capacity int) *Source[T] {
	return &Source[T]{capacity: max(1, capacity), started: make(chan struct{}), changed: make(chan struct{})}
}

// Start waits until the job has opened the source and returns the number of the row to send first:
// 0 in a new run, and the number of committed rows in a resumed one.
func (s *Source[T]) Start(ctx context.Context) (int64, error) {
	select {
	case <-s.started:
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.first, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// Send adds rows and returns how many it has added. It blocks while the source is full. If ctx ends
// first, Send returns its error, and sent is less than the number of rows.
func (s *Source[T]) Send(ctx context.Context, rows ...T) (sent int, err error) {
	for {
		s.mu.Lock()
		if s.closed {
			s.mu.Unlock()
			return sent, ErrClosed
		}
		n := min(len(rows)-sent, s.capacity-len(s.rows))
		s.rows = append(s.rows, rows[sent:sent+n]...)
		sent += n
		changed, wake := s.changed, s.wake
		s.mu.Unlock()
		if wake != nil && n > 0 {
			wake()
		}
		if sent == len(rows) {
			return sent, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return sent, ctx.Err()
		}
	}
}

// Close marks the end of the input: the job reads the remaining rows and ends. It may be called
// more than once.
func (s *Source[T]) Close() {
	s.mu.Lock()
	s.closed = true
	wake := s.wake
	s.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// Capabilities implements connectors.Source.
func (*Source[T]) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{}
}

// Describe implements connectors.Source.
func (s *Source[T]) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	schema, err := structs.Schema(reflect.TypeFor[T]())
	return schema, []connectors.Split{{ID: "channel"}}, err
}

// Open implements connectors.Source.
func (s *Source[T]) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	e, err := structs.NewEncoder[T]()
	if err != nil {
		return nil, err
	}
	next, err := parsePosition(req.Position)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.known {
		s.first, s.known = next, true // rows that were sent earlier are numbered from here
		close(s.started)
	}
	// The source can replay only its buffer. Resuming outside it would lose or misnumber rows.
	if next < s.first || next > s.first+int64(len(s.rows)) {
		return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf(
			"channel source: the job resumes after row %d, but the source holds rows %d to %d; "+
				"create a new source and send from the row that its Start returns",
			next, s.first, s.first+int64(len(s.rows))))
	}
	r := &reader[T]{s: s, schema: req.Schema, encoder: e, next: next, maxRows: cmp.Or(req.MaxRows, 8192)}
	r.pace = req.Pace
	for _, f := range req.Schema.Fields() {
		idx := e.Schema().FieldIndices(f.Name)
		if len(idx) == 0 {
			return nil, sabot.WithKind(sabot.Invalid,
				fmt.Errorf("channel source: %s has no column %q", reflect.TypeFor[T](), f.Name))
		}
		r.columns = append(r.columns, idx[0])
	}
	return r, nil
}

func parsePosition(at connectors.Position) (int64, error) {
	if at == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(string(at), 10, 64)
	if err != nil || n < 0 {
		return 0, sabot.WithKind(sabot.Corrupt, fmt.Errorf("channel source: invalid position %q", at))
	}
	return n, nil
}

// committed drops the rows before number n and wakes blocked senders.
func (s *Source[T]) committed(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := min(n-s.first, int64(len(s.rows)))
	if gone <= 0 {
		return
	}
	clear(s.rows[:gone])
	s.rows = s.rows[gone:]
	s.first += gone
	close(s.changed)
	s.changed = make(chan struct{})
}

type reader[T any] struct {
	s       *Source[T]
	schema  *arrow.Schema
	columns []int // indexes in the encoder's schema
	encoder *structs.Encoder[T]
	next    int64
	end     int64 // the number of rows at the last probe
	maxRows int
	pace    connectors.Pace
}

// Committed implements connectors.CommitListener.
func (r *reader[T]) Committed(p connectors.Position) {
	if n, err := parsePosition(p); err == nil {
		r.s.committed(n)
	}
}

// Notify implements connectors.Notifier.
func (r *reader[T]) Notify(wake func()) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.s.wake = wake
}

// Read implements connectors.Reader.
func (r *reader[T]) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	s := r.s
	s.mu.Lock()
	defer s.mu.Unlock()
	from := r.next - s.first
	rows := s.rows[from:min(int64(len(s.rows)), from+int64(r.pace.Limit(r.maxRows)))]
	if len(rows) == 0 {
		if s.closed {
			return connectors.Chunk{}, io.EOF
		}
		return connectors.Chunk{After: r.position()}, nil
	}
	var bad []connectors.BadRecord
	for i := range rows {
		if err := r.encoder.Append(&rows[i]); err != nil {
			r.encoder.Truncate(i - len(bad))
			bad = append(bad, connectors.BadRecord{
				Raw:      fmt.Appendf(nil, "%.16000s", fmt.Sprintf("%+v", rows[i])),
				Position: fmt.Sprint("row ", r.next+int64(i)),
				Reason:   err.Error(),
			})
		}
	}
	r.next += int64(len(rows))
	all := r.encoder.Flush()
	defer func() {
		for _, c := range all {
			c.Release()
		}
	}()
	cols := make([]arrow.Array, len(r.columns))
	for i, c := range r.columns {
		cols[i] = all[c]
	}
	rec := array.NewRecordBatch(batch.SchemaOf(r.schema, cols), cols, int64(len(rows)-len(bad)))
	return connectors.Chunk{Rows: rec, Bad: bad, After: r.position()}, nil
}

// ProbeEnd implements connectors.EndProber.
func (r *reader[T]) ProbeEnd() {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.end = r.s.first + int64(len(r.s.rows))
}

// ReachedEnd implements connectors.EndProber.
func (r *reader[T]) ReachedEnd() bool { return r.next >= r.end }

// Lag implements connectors.Lagger.
func (r *reader[T]) Lag() connectors.Lag {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	return connectors.Lag{Rows: max(0, r.s.first+int64(len(r.s.rows))-r.next), Bytes: -1, Behind: -1}
}

func (r *reader[T]) position() connectors.Position {
	if r.next == 0 {
		return ""
	}
	return connectors.Position(strconv.FormatInt(r.next, 10))
}

// Close implements connectors.Reader.
func (r *reader[T]) Close() error {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.s.wake = nil
	return nil
}
