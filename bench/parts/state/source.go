package state

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/connectors"
)

// Distribution is the key distribution after the load phase.
type Distribution string

// The distributions.
const (
	Uniform Distribution = "uniform"
	Zipf    Distribution = "zipf" // the frequency of the key of rank r is proportional to 1/r
)

// splits is the source's split count: one per CPU of the reference machine.
const splits = 2

// generator is a deterministic key-value source. Its load phase emits each key once, and later rows
// follow dist. After the last row it goes idle instead of ending.
type generator struct {
	keys    int64 // number of keys; a multiple of splits
	rows    int64 // rows after the load phase, over all splits
	maxRows int64 // maximum rows per read; 0: the engine's batch size
	burst   int64 // wait for a commit after this many rows; 0: never
	dist    Distribution
	mark    *progress
}

// progress counts delivered and committed rows. It is safe for concurrent use.
type progress struct {
	delivered atomic.Int64 // rows
	committed [splits]atomic.Int64
	before    atomic.Int64 // rows delivered before this run
	filled    atomic.Int64 // end of the load phase in Unix nanoseconds
	burst     func()       // called when a burst is committed; may be nil
}

// done returns the number of committed rows.
func (p *progress) done() (n int64) {
	for i := range p.committed {
		n += p.committed[i].Load()
	}
	return n
}

// all reports whether all delivered rows are committed.
func (p *progress) all() bool { return p.done() == p.before.Load()+p.delivered.Load() }

// await calls stop once count has reached the given number of rows. It returns that time in Unix
// nanoseconds, or 0 if ctx is canceled first.
func await(ctx context.Context, count func() int64, rows int64, stop func()) int64 {
	defer stop()
	for ctx.Err() == nil {
		if count() >= rows {
			return time.Now().UnixNano()
		}
		time.Sleep(2 * time.Millisecond)
	}
	return 0
}

// fields are the source's columns.
var fields = []arrow.Field{{Name: "key", Type: arrow.PrimitiveTypes.Int64},
	{Name: "value", Type: arrow.PrimitiveTypes.Int64}}

// Capabilities implements connectors.Source.
func (generator) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Prunes: true}
}

// Describe implements connectors.Source.
func (s generator) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	out := make([]connectors.Split, splits)
	for i := range out {
		out[i] = connectors.Split{ID: connectors.SplitID(strconv.Itoa(i))}
	}
	return arrow.NewSchema(fields, nil), out, nil
}

// Open implements connectors.Source.
func (s generator) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	r := &reader{s: s, maxRows: cmp.Or(s.maxRows, int64(req.MaxRows))}
	var err error
	if r.split, err = strconv.ParseInt(string(req.Split.ID), 10, 64); err == nil && req.Position != "" {
		r.at, err = strconv.ParseInt(string(req.Position), 10, 64)
		s.mark.before.Add(r.at)
	}
	if err != nil {
		return nil, fmt.Errorf("open split %q at %q: %w", req.Split.ID, req.Position, err)
	}
	return r, nil
}

type reader struct {
	s       generator
	split   int64
	at      int64
	maxRows int64
}

// mix is the splitmix64 finalizer.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// key returns a row's key. Ranks are hashed, so that hot keys are not adjacent.
func (r *reader) key(row int64) int64 {
	own := r.s.keys / splits
	if row < own {
		return row*splits + r.split
	}
	u := float64(mix(uint64(row)*splits+uint64(r.split))>>11) / (1 << 53)
	rank := int64(u * float64(r.s.keys))
	if r.s.dist == Zipf {
		rank = int64(math.Exp(u*math.Log(float64(r.s.keys+1)))) - 1
	}
	return int64(mix(uint64(rank)) % uint64(r.s.keys))
}

// Read implements connectors.Reader.
func (r *reader) Read(context.Context) (connectors.Chunk, error) {
	n := min(r.maxRows, (r.s.keys+r.s.rows)/splits-r.at, r.left())
	if n <= 0 {
		return connectors.Chunk{}, nil
	}
	keys, values := make([]int64, n), make([]int64, n)
	for i := range keys {
		keys[i], values[i] = r.key(r.at+int64(i)), r.at+int64(i)
	}
	r.at += n
	if delivered := r.s.mark.delivered.Add(n); delivered+r.s.mark.before.Load() >= r.s.keys {
		r.s.mark.filled.CompareAndSwap(0, time.Now().UnixNano())
	}
	cols := []arrow.Array{int64s(keys), int64s(values)}
	rec := array.NewRecordBatch(arrow.NewSchema(fields, nil), cols, n)
	for _, c := range cols {
		c.Release()
	}
	return connectors.Chunk{Rows: rec, After: connectors.Position(strconv.FormatInt(r.at, 10))}, nil
}

// left returns how many rows may be delivered before the next pause.
func (r *reader) left() int64 {
	own, each := r.s.keys/splits, r.s.burst/splits
	if each == 0 || r.at < own {
		return r.maxRows
	}
	into := (r.at - own) % each
	for i := range r.s.mark.committed {
		if into == 0 && r.s.mark.committed[i].Load() < r.at {
			return 0
		}
	}
	return each - into
}

func int64s(v []int64) arrow.Array {
	d := array.NewData(arrow.PrimitiveTypes.Int64, len(v),
		[]*memory.Buffer{nil, memory.NewBufferBytes(arrow.Int64Traits.CastToBytes(v))}, nil, 0, 0)
	defer d.Release()
	return array.NewInt64Data(d)
}

// Committed implements connectors.CommitListener.
func (r *reader) Committed(at connectors.Position) {
	if n, err := strconv.ParseInt(string(at), 10, 64); err == nil {
		r.s.mark.committed[r.split].Store(n)
		if r.s.burst > 0 && r.s.mark.burst != nil && r.s.mark.all() {
			r.s.mark.burst()
		}
	}
}

// Close implements connectors.Reader.
func (r *reader) Close() error { return nil }
