package lane

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"runtime"
	"testing"
	"weak"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/objstate"
)

func TestWaitingRowsCountAsState(t *testing.T) {
	op, memory := &flushCounter{}, objstate.NewMemory(1<<20)
	l := newBufferingLane(op, nil)
	l.isPaged = true
	l.gatherer = &gatherer{lane: l, set: &Set{}, memory: memory, waiting: make([][]*batch.Batch, 1), limit: 1 << 19}
	for range 2 {
		b := batch.New(arrow.NewSchema(nil, nil), nil, 1, nil)
		b.Hashes, b.Keys = []uint64{1}, rowkey.Column{Bytes: []byte("key"), Offsets: []int32{0, 3}}
		if err := l.receive(exchange.Event{Batch: b}, b); err != nil {
			t.Fatal(err)
		}
	}
	if memory.Used() != 2*int64(len("key")+21) || len(op.batches) > 0 {
		t.Errorf("%d bytes are charged, and %d batches have passed", memory.Used(), len(op.batches))
	}
	if err := l.gatherer.before(exchange.Event{Barrier: 1}); err != nil {
		t.Fatal(err)
	}
	if memory.Used() != 0 || len(op.batches) != 1 {
		t.Errorf("at the barrier, %d bytes are charged, and %d batches have passed", memory.Used(), len(op.batches))
	}
}

// partsWatcher counts the batches that the garbage collector cannot free while it runs.
type partsWatcher struct {
	flushCounter
	parts []weak.Pointer[batch.Batch]
	kept  int
}

func (o *partsWatcher) Batch(in int, b *batch.Batch, out operator.Collector) error {
	runtime.GC()
	for _, part := range o.parts {
		if part.Value() != nil {
			o.kept++
		}
	}
	return o.flushCounter.Batch(in, b, out)
}

// Only one copy of a step is charged, so its parts must be garbage once they are concatenated.
func TestAStepIsHeldOnce(t *testing.T) {
	op := &partsWatcher{}
	l := newBufferingLane(&op.flushCounter, nil)
	l.nodes[0].op, l.isPaged = op, true
	l.gatherer = &gatherer{lane: l, set: &Set{}, waiting: make([][]*batch.Batch, 1), limit: 1 << 19}
	for range 2 {
		b := numberedRows(rand.New(rand.NewPCG(1, 2)), 10, 0, 10)
		op.parts = append(op.parts, weak.Make(b))
		if err := l.receive(exchange.Event{Batch: b}, b); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.gatherer.flush(); err != nil {
		t.Fatal(err)
	}
	if op.kept > 0 || len(op.batches) != 1 {
		t.Errorf("the operator got %d batches, while %d parts were still in memory", len(op.batches), op.kept)
	}
}

// numberedRows returns a batch with n random keys of a pool. The times number its rows from first on.
func numberedRows(r *rand.Rand, keys, first, n int) *batch.Batch {
	b := batch.New(arrow.NewSchema(nil, nil), nil, n, nil)
	b.Keys.Offsets = []int32{0}
	for i := range n {
		b.Keys.Bytes = binary.BigEndian.AppendUint32(b.Keys.Bytes, uint32(r.IntN(keys)))
		b.Keys.Offsets = append(b.Keys.Offsets, int32(len(b.Keys.Bytes)))
		b.Times = append(b.Times, int64(first+i))
	}
	b.Hashes = rowkey.Hash(b.Keys, nil)
	return b
}

func TestPiecesAscendAndKeepTheOrderOfEachKey(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, keys := range []int{1, 50, 1 << 20} {
		var step []*batch.Batch
		rows := 0
		for rows < 2*stepRows {
			step = append(step, numberedRows(r, keys, rows, 1+r.IntN(pieceRows)))
			rows += step[len(step)-1].Len()
		}
		next, highest := map[uint64]int64{}, uint64(0)
		for _, piece := range cutByHash(step) {
			b, err := batch.Concat(piece)
			if err != nil || b.Len() > 2*pieceRows {
				t.Fatalf("%d keys: got a piece that is too large, or the error %v", keys, err)
			}
			floor := highest
			for i, h := range b.Hashes {
				if h < floor || b.Times[i] < next[h] {
					t.Fatalf("%d keys: row %d is out of order", keys, b.Times[i])
				}
				next[h], highest = b.Times[i]+1, max(highest, h)
			}
			rows -= b.Len()
			b.Release()
		}
		if rows != 0 {
			t.Errorf("%d keys: %d rows are missing", keys, rows)
		}
	}
}

func TestWhenALaneHoldsRows(t *testing.T) {
	for _, c := range []struct{ isLarge, hasRuns, isPaged, hasTimers, holds bool }{
		{hasRuns: true},
		{isLarge: true},
		{isLarge: true, hasRuns: true, holds: true},
		{isPaged: true, holds: true},
		{isLarge: true, isPaged: true, hasTimers: true},
	} {
		op := &flushCounter{}
		l := newBufferingLane(op, nil)
		l.isPaged = c.isPaged
		if c.hasTimers {
			l.tickers = l.nodes
		}
		l.gatherer = &gatherer{lane: l, set: &Set{}, waiting: make([][]*batch.Batch, 1), limit: 1 << 19, hasRuns: c.hasRuns}
		l.gatherer.set.SetLargeSteps(c.isLarge)
		b := numberedRows(rand.New(rand.NewPCG(1, 1)), 1, 0, 1)
		if err := errors.Join(l.receive(exchange.Event{Batch: b}, b), l.gatherer.idle()); err != nil {
			t.Fatal(err)
		}
		if holds := len(op.batches) == 0; holds != c.holds {
			t.Errorf("%+v: %d batches have passed", c, len(op.batches))
		}
		l.gatherer.drop()
	}
}
