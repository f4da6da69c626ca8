package datagen

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
)

// reader reads one split. Its row i is row i*Splits + split of the source.
type reader struct {
	s        Source
	g        generator
	schema   *arrow.Schema
	columns  []string
	split    int64
	rows     int64 // total rows in the split; 0: unbounded
	maxRows  int
	pace     connectors.Pace
	now      func() time.Time
	interval time.Duration // 0: no rate

	next int64 // next row of the split
	due  int64 // when that row is due, in nanoseconds since 1970

	probed int64 // when ProbeEnd was last called, likewise

	wake  func()      // may be nil
	timer *time.Timer // fires when the next rows are due; nil until first needed
}

// batchDelay is the linger time that batches rows at high rates. At low rates there is no delay.
const batchDelay = time.Millisecond

// Notify implements connectors.Notifier.
func (r *reader) Notify(wake func()) { r.wake = wake }

// ProbeEnd implements connectors.EndProber.
func (r *reader) ProbeEnd() {
	if r.interval > 0 {
		r.probed = r.now().UnixNano()
	}
}

// ReachedEnd implements connectors.EndProber. With a rate, the input ends with the rows that were due.
// Without one, a bounded split has all its rows from the start, and any other only those that it has made.
func (r *reader) ReachedEnd() bool {
	if r.interval > 0 {
		return r.due > r.probed
	}
	return r.s.Rows == 0
}

// wakeAfter makes the engine read again after d.
func (r *reader) wakeAfter(d time.Duration) {
	switch {
	case r.wake == nil:
	case r.timer == nil:
		r.timer = time.AfterFunc(d, r.wake)
	default:
		r.timer.Reset(d)
	}
}

func columnsOf(wanted, have *arrow.Schema) ([]string, error) {
	var names []string
	for _, f := range wanted.Fields() {
		if !have.HasField(f.Name) {
			return nil, sabot.WithKind(sabot.Invalid,
				fmt.Errorf("datagen: there is no column %q; payload needs Bytes, created needs a Rate", f.Name))
		}
		names = append(names, f.Name)
	}
	return names, nil
}

// seek moves the reader to a position: "<rows>", or with a rate "<rows>@<due>", where due is when
// the next row is due, in nanoseconds since 1970. The position may come from a run with another
// rate, or with none.
func (r *reader) seek(at connectors.Position) error {
	r.g = newGenerator(r.s)
	rows, due, timed := strings.Cut(string(at), "@")
	var err error
	if at != "" {
		r.next, err = strconv.ParseInt(rows, 10, 64)
	}
	switch {
	case r.interval == 0:
	case timed && err == nil:
		r.due, err = strconv.ParseInt(due, 10, 64)
	case r.s.Begin.IsZero():
		r.due = r.now().UnixNano()
	default:
		r.due = r.s.Begin.UnixNano() + r.split*int64(r.interval)/int64(r.s.Splits) + r.next*int64(r.interval)
	}
	if err != nil || r.next < 0 {
		return sabot.WithKind(sabot.Corrupt, fmt.Errorf("datagen: invalid position %q of split %d", at, r.split))
	}
	return nil
}

func (r *reader) position() connectors.Position {
	p := strconv.FormatInt(r.next, 10)
	if r.interval > 0 {
		p += "@" + strconv.FormatInt(r.due, 10)
	}
	return connectors.Position(p)
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	n := int64(r.pace.Limit(r.maxRows))
	if r.s.Rows > 0 {
		if n = min(n, r.rows-r.next); n <= 0 {
			return connectors.Chunk{}, io.EOF
		}
	}
	if r.interval > 0 {
		late, linger := r.now().UnixNano()-r.due, max(0, int64(batchDelay-r.interval))
		if late < linger {
			r.wakeAfter(time.Duration(linger - late))
			return connectors.Chunk{After: r.before()}, nil
		}
		n = min(n, late/int64(r.interval)+1)
	}
	rows := r.build(int(n))
	r.next += n
	r.due += n * int64(r.interval)
	c := connectors.Chunk{Rows: rows, After: r.position()}
	if r.rows > 0 {
		c.Done = float64(r.next) / float64(r.rows)
	}
	return c, nil
}

// before returns the position for an empty chunk, which is "" until the first row.
func (r *reader) before() connectors.Position {
	if r.next == 0 {
		return ""
	}
	return r.position()
}

// build returns the next n rows.
func (r *reader) build(n int) arrow.RecordBatch {
	hashes := make([]uint64, n)
	for i := range hashes {
		hashes[i] = r.g.hash(r.number(i))
	}
	cols := make([]arrow.Array, len(r.columns))
	for c, name := range r.columns {
		t := r.schema.Field(c).Type
		v := vector.Vector{Type: t, Layout: types.LayoutOf(t), Len: n}
		if name == "payload" {
			v.Offsets, v.Data = r.payloads(hashes)
		} else {
			v.Ints = r.column(name, hashes)
		}
		cols[c] = v.Array()
		defer cols[c].Release()
	}
	return array.NewRecordBatch(r.schema, cols, int64(n))
}

// number returns the global row number of the i-th row from the current position.
func (r *reader) number(i int) int64 { return (r.next+int64(i))*int64(r.s.Splits) + r.split }

// created returns when the i-th row from the current position is due, in microseconds.
func (r *reader) created(i int) int64 {
	return (r.due + int64(i)*int64(r.interval)) / int64(time.Microsecond)
}

// column returns the values of a numeric column.
func (r *reader) column(name string, hashes []uint64) []int64 {
	out := make([]int64, len(hashes))
	for i, h := range hashes {
		switch name {
		case "row":
			out[i] = r.number(i)
		case "key":
			out[i] = r.g.key(h)
		case "value":
			out[i] = r.g.value(h)
		case "created":
			out[i] = r.created(i)
		case "at":
			if r.s.live() {
				out[i] = r.created(i) - r.g.jitter(h)
			} else {
				out[i] = r.g.time(r.number(i), h)
			}
		}
	}
	return out
}

// payloads returns the offsets and bytes of the payload column.
func (r *reader) payloads(hashes []uint64) ([]int32, []byte) {
	size := r.s.Bytes
	offsets, body := make([]int32, len(hashes)+1), make([]byte, len(hashes)*size)
	for i, h := range hashes {
		r.g.payload(body[i*size:(i+1)*size], h)
		offsets[i+1] = int32((i + 1) * size)
	}
	return offsets, body
}

// Close implements connectors.Reader.
func (r *reader) Close() error {
	if r.timer != nil {
		r.timer.Stop()
	}
	return nil
}
