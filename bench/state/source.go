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

// Distribution is the distribution of keys after each key has occurred once.
type Distribution string

// The distributions.
const (
	Uniform Distribution = "uniform"
	Zipf    Distribution = "zipf" // the frequency of the key of rank r is proportional to 1/r
)

// splits is the number of splits of the source: one for each processor of the machine for which the
// goals are defined.
const splits = 2

// keyed is a source of rows with a key and a value. It first delivers each key once, in ascending
// order, and then the requested number of rows by the distribution. It delivers the same rows each
// time. The input does not end: after the last row there is just nothing more to read.
type keyed struct {
	keys  int64 // number of keys; a multiple of splits
	rows  int64 // rows after each key has occurred, in all splits together
	most  int64 // maximum number of rows in a read; 0: as many as the engine takes
	burst int64 // number of rows after which the source waits until all are committed; 0: it does not wait
	dist  Distribution
	mark  *progress
}

// progress counts the rows that the source has delivered, and those that are committed. It is safe
// for concurrent use.
type progress struct {
	given     atomic.Int64 // rows
	committed [splits]atomic.Int64
	before    atomic.Int64 // rows delivered before this run
	filled    atomic.Int64 // time at which each key had occurred, in ns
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
func (p *progress) all() bool { return p.done() == p.before.Load()+p.given.Load() }

// watch calls stop when the given number of rows is committed. It returns the time of that in ns,
// or 0 if it did not happen.
func (p *progress) watch(ctx context.Context, rows int64, stop func()) int64 {
	defer stop()
	for ctx.Err() == nil {
		if p.done() >= rows {
			return time.Now().UnixNano()
		}
		time.Sleep(2 * time.Millisecond)
	}
	return 0
}

// fields are the source's columns.
var fields = []arrow.Field{{Name: "key", Type: arrow.PrimitiveTypes.Int64},
	{Name: "value", Type: arrow.PrimitiveTypes.Int64}}

// Describe implements connectors.Source.
func (s keyed) Describe(context.Context, connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	out := make([]connectors.Split, splits)
	for i := range out {
		out[i] = connectors.Split{ID: connectors.SplitID(strconv.Itoa(i))}
	}
	return arrow.NewSchema(fields, nil), out, nil
}

// Open implements connectors.Source.
func (s keyed) Open(
	_ context.Context, env connectors.Env, _ *arrow.Schema, split connectors.Split, at connectors.Position,
) (connectors.Reader, error) {
	r := &reader{s: s, most: cmp.Or(s.most, int64(env.MaxRows))}
	var err error
	if r.split, err = strconv.ParseInt(string(split.ID), 10, 64); err == nil && at != "" {
		r.at, err = strconv.ParseInt(string(at), 10, 64)
		s.mark.before.Add(r.at)
	}
	if err != nil {
		return nil, fmt.Errorf("open split %q at %q: %w", split.ID, at, err)
	}
	return r, nil
}

type reader struct {
	s     keyed
	split int64
	at    int64
	most  int64
}

// mix distributes a number over all 64 bits.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// key returns the key of a row of the split. It scatters ranks over the keys, so that frequent keys
// are not neighbours.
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
	n := min(r.most, (r.s.keys+r.s.rows)/splits-r.at, r.left())
	if n <= 0 {
		return connectors.Chunk{}, nil
	}
	keys, values := make([]int64, n), make([]int64, n)
	for i := range keys {
		keys[i], values[i] = r.key(r.at+int64(i)), r.at+int64(i)
	}
	r.at += n
	if given := r.s.mark.given.Add(n); given+r.s.mark.before.Load() >= r.s.keys {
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
		return r.most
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
