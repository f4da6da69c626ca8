package exchange

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// rows returns a batch of one row, identified by its number.
func rows(n int64) *batch.Batch {
	b := batch.New(nil, nil, 1, nil)
	b.FirstRow = n
	return b
}

func put(t *testing.T, in *Inbox, producer int, m Message) {
	t.Helper()
	if err := in.Put(nil, producer, m); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyTheLastBarrierWakesTheConsumer(t *testing.T) {
	in := NewInbox([]int{2, 1}, 8, 1<<20)
	for n := Snapshot(1); n <= 2; n++ {
		for producer := range 3 {
			put(t, in, producer, Message{Watermark: base.NoTime, Barrier: n})
			if woken := len(in.Ready()) > 0; woken != (producer == 2) {
				t.Fatalf("barrier %d of producer %d wakes the consumer: %t", n, producer, woken)
			}
		}
		<-in.Ready()
		if ev, _ := in.Take(); ev.Barrier != n {
			t.Fatalf("got %+v, want barrier %d", ev, n)
		}
	}
}

func TestBarriersAreAligned(t *testing.T) {
	in := NewInbox([]int{2}, 8, 1<<20)
	put(t, in, 0, Message{Batch: rows(1), Watermark: base.NoTime})
	put(t, in, 0, Message{Watermark: base.NoTime, Barrier: 7})
	put(t, in, 0, Message{Batch: rows(2), Watermark: base.NoTime})
	put(t, in, 1, Message{Batch: rows(3), Watermark: base.NoTime})
	var before []int64
	for {
		ev, ok := in.Take()
		if !ok {
			break
		}
		if ev.Barrier != 0 {
			t.Fatal("the barrier came through before producer 1 sent its own")
		}
		before = append(before, ev.Batch.FirstRow)
	}
	slices.Sort(before)
	if !slices.Equal(before, []int64{1, 3}) {
		t.Fatalf("before the barrier: %v, want rows 1 and 3 only", before)
	}
	put(t, in, 1, Message{Watermark: base.NoTime, Barrier: 7})
	if ev, ok := in.Take(); !ok || ev.Barrier != 7 {
		t.Fatalf("got %+v, want barrier 7", ev)
	}
	if ev, ok := in.Take(); !ok || ev.Batch == nil || ev.Batch.FirstRow != 2 {
		t.Fatalf("got %+v, want row 2, which was held back", ev)
	}
}

func TestWatermarkIsTheLeastOfAnInput(t *testing.T) {
	in := NewInbox([]int{2, 1}, 8, 1<<20)
	put(t, in, 0, Message{Watermark: 50})
	if ev, ok := in.Take(); ok {
		t.Fatalf("got %+v, want nothing before the first watermark of producer 1", ev)
	}
	put(t, in, 1, Message{Watermark: 30})
	if ev, ok := in.Take(); !ok || !ev.Advanced || ev.Watermark != 30 || ev.Input != 0 {
		t.Fatalf("got %+v, want 30 on input 0", ev)
	}
	put(t, in, 2, Message{Watermark: 10})
	if ev, ok := in.Take(); !ok || !ev.Advanced || ev.Watermark != 10 || ev.Input != 1 {
		t.Fatalf("got %+v, want 10 on input 1: inputs do not hold each other back", ev)
	}
}

func TestWatermarksJoinWhatWaits(t *testing.T) {
	in := NewInbox([]int{1}, 1, 1<<20)
	put(t, in, 0, Message{Batch: rows(1), Watermark: 5})
	put(t, in, 0, Message{Watermark: 9}) // the queue is full, so it is merged into the batch's message
	ev, _ := in.Take()
	if ev.Batch == nil || !ev.Advanced || ev.Watermark != 9 {
		t.Fatalf("got %+v, want the batch with watermark 9", ev)
	}
}

func TestFullQueueMakesItsProducerWait(t *testing.T) {
	in := NewInbox([]int{1}, 1, 1<<20)
	put(t, in, 0, Message{Batch: rows(1)})
	done := make(chan struct{})
	result := make(chan error)
	released := make(chan struct{})
	go func() {
		b := batch.New(nil, nil, 1, func() { close(released) })
		result <- in.Put(done, 0, Message{Batch: b})
	}()
	select {
	case err := <-result:
		t.Fatalf("Put into a full queue returned %v", err)
	default:
	}
	close(done)
	if err := <-result; !errors.Is(err, ErrStopped) {
		t.Fatalf("got %v, want ErrStopped", err)
	}
	<-released
}

// In every interleaving, the consumer sees the rows of each producer in order and without loss, and
// at each barrier exactly the rows sent before it.
func TestSnapshotsAreConsistentUnderConcurrency(t *testing.T) {
	const producers, snapshots = 4, 20
	in := NewInbox([]int{producers}, 3, 1<<20)
	sent := make([][]int64, producers) // rows sent before each barrier
	var wg sync.WaitGroup
	for p := range producers {
		sent[p] = make([]int64, snapshots)
		wg.Go(func() {
			r := rand.New(rand.NewPCG(1, uint64(p)))
			n := int64(0)
			for c := range snapshots {
				for range r.IntN(20) {
					m := Message{Batch: rows(int64(p)<<32 | n), Watermark: base.Time(n)}
					if err := in.Put(nil, p, m); err != nil {
						t.Error(err)
					}
					n++
				}
				sent[p][c] = n
				if err := in.Put(nil, p, Message{Watermark: base.Time(n), Barrier: Snapshot(c + 1)}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	got := make([]int64, producers)
	for c := Snapshot(1); c <= snapshots; {
		ev, ok := in.Take()
		if !ok {
			<-in.Ready()
			continue
		}
		if ev.Batch != nil {
			p := ev.Batch.FirstRow >> 32
			if n := ev.Batch.FirstRow & (1<<32 - 1); n != got[p] {
				t.Fatalf("producer %d: row %d after %d rows", p, n, got[p])
			}
			got[p]++
		}
		if ev.Barrier != 0 {
			if ev.Barrier != c {
				t.Fatalf("barrier %d, want %d", ev.Barrier, c)
			}
			for p := range producers {
				if got[p] != sent[p][c-1] {
					t.Fatalf("snapshot %d: %d rows of producer %d, want %d", c, got[p], p, sent[p][c-1])
				}
			}
			c++
		}
	}
	wg.Wait()
}

func BenchmarkHop(b *testing.B) {
	in := NewInbox([]int{1}, 8, 1<<20)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n := 0; n < b.N; {
			if _, ok := in.Take(); ok {
				n++
				continue
			}
			<-in.Ready()
		}
	}()
	m := Message{Batch: rows(0)}
	for range b.N {
		_ = in.Put(nil, 0, m)
	}
	<-done
}

func TestOfferWhenFull(t *testing.T) {
	in := NewInbox([]int{2}, 2, 1<<20)
	for i := range 3 {
		if ok := in.Offer(0, Message{Batch: rows(int64(i))}); ok != (i < 2) {
			t.Errorf("offer %d to a queue of capacity 2 returned %v", i+1, ok)
		}
	}
	if f := in.Full(); f != 0.5 {
		t.Errorf("one of two queues is full, but Full returned %v, want 0.5", f)
	}
	in.Take()
	if !in.Offer(0, Message{Batch: rows(3)}) {
		t.Error("Offer was refused although a message had been taken")
	}
}

func TestFlushWaitsUntilAllIsTaken(t *testing.T) {
	in, done := NewInbox([]int{2}, 8, 1<<20), make(chan struct{})
	for i := range int64(3) {
		put(t, in, 0, Message{Batch: rows(i)})
	}
	put(t, in, 1, Message{Batch: rows(9)}) // of another producer
	flushed := make(chan error, 1)
	go func() { flushed <- in.Flush(done, 0) }()
	for taken := 0; taken < 3; {
		select {
		case err := <-flushed:
			t.Fatalf("Flush returned %v with messages in the queue", err)
		default:
		}
		if ev, _ := in.Take(); ev.Batch.FirstRow != 9 {
			taken++
		}
	}
	if err := <-flushed; err != nil {
		t.Error(err)
	}
	put(t, in, 0, Message{Batch: rows(4)})
	close(done)
	if err := in.Flush(done, 0); !errors.Is(err, ErrStopped) {
		t.Errorf("Flush after done closed returned %v, want %v", err, ErrStopped)
	}
}

// A queue with enough bytes makes its producer wait, even if they are in few batches. A batch
// larger than the bound passes alone.
func TestQueueIsBoundedByBytes(t *testing.T) {
	in := NewInbox([]int{1}, 8, 100)
	sized := func(bytes int) Message {
		buffers := []*memory.Buffer{nil, memory.NewBufferBytes(make([]byte, bytes))}
		col := array.NewData(arrow.PrimitiveTypes.Int8, bytes, buffers, nil, 0, 0)
		return Message{Batch: batch.New(nil, []arrow.Array{array.NewInt8Data(col)}, bytes, nil)}
	}
	for i, step := range []struct {
		offer int // bytes; 0: the consumer takes one
		ok    bool
	}{
		{offer: 60, ok: true},
		{offer: 60, ok: true},
		{offer: 1},
		{},
		{offer: 1000, ok: true},
		{offer: 1},
		{},
		{offer: 1},
		{},
		{offer: 1, ok: true},
	} {
		if step.offer == 0 {
			if _, ok := in.Take(); !ok {
				t.Fatalf("step %d: Take returned nothing", i+1)
			}
		} else if ok := in.Offer(0, sized(step.offer)); ok != step.ok {
			t.Errorf("step %d: Offer of a batch of %d bytes returned %t, want %t", i+1, step.offer, ok, step.ok)
		}
	}
}

func TestSmallBatchesAreCoalesced(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil)
	keys, err := NewKeyer(schema, schema.Fields())
	if err != nil {
		t.Fatal(err)
	}
	in := NewInbox([]int{2, 1}, 8, 1<<20)
	in.coalesce = true
	send := func(producer int, values ...int64) {
		column := array.NewInt64Builder(memory.DefaultAllocator)
		column.AppendValues(values, nil)
		b := batch.New(schema, []arrow.Array{column.NewArray()}, len(values), nil)
		b.Positions = values
		put(t, in, producer, Message{Batch: keys.Keyed(b), Watermark: base.NoTime})
	}
	send(0, 1)
	send(0, 2, 3)
	put(t, in, 0, Message{Watermark: base.NoTime, Barrier: 7})
	send(0, 4) // behind the barrier
	send(1, 5)
	send(1, make([]int64, smallRows)...)
	send(1, 6) // behind a large batch
	send(2, 7) // another input

	ev, _ := in.Take()
	b, err := in.Coalesce(ev)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Release()
	got := b.Cols[0].(*array.Int64).Int64Values()
	if want := []int64{1, 5, 2, 3}; !slices.Equal(got, want) || !slices.Equal(b.Positions, want) || len(b.Hashes) != 4 {
		t.Errorf("got rows %v at positions %v with %d hashes, want %v", got, b.Positions, len(b.Hashes), want)
	}
}
