package exchange

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// distinctRows returns n rows whose keys and numbers count up from first.
func distinctRows(first, n, width int) *batch.Batch {
	b, payload := batch.NewBuilder(rowSchema), make([]byte, width)
	for i := first; i < first+n; i++ {
		b.AppendInt(0, int64(i))
		b.AppendInt(1, int64(i))
		b.AppendBytes(2, payload)
	}
	return batch.New(rowSchema, b.Build(), n, nil)
}

// consume passes the events of all lanes of a stage to f, up to a barrier. The batches are compact.
func (n *network) consume(all *sync.WaitGroup, stage int, f func(group, lane int, ev Event)) {
	for group, x := range n.groups {
		for lane, inbox := range x.inboxes[stage] {
			all.Go(func() {
				for ev := (Event{}); ev.Barrier == 0; {
					if ev = next(inbox); ev.Batch != nil {
						ev.Batch = batch.Compact(ev.Batch)
					}
					f(group, lane, ev)
				}
			})
		}
	}
}

func (n *network) barrier(t *testing.T, stage int) {
	for _, s := range slices.Concat(n.senders[stage]...) {
		must(t, s.Barrier(1, false))
	}
}

func TestBatchSizeDoesNotDependOnTheLanes(t *testing.T) {
	for _, l := range []layout{{groups: 1, lanes: 2}, {groups: 1, lanes: 32}, {groups: 4, lanes: 8}} {
		for _, hold := range []Hold{UntilBarrier, Never} { // Never is the control.
			synctest.Test(t, func(t *testing.T) {
				l.stages, l.memory, l.input.Hold = 1, 64<<20, hold
				n := l.start(t)
				const rows = 30_000
				var batches, arrived atomic.Int64
				var all sync.WaitGroup
				n.consume(&all, 1, func(_, _ int, ev Event) {
					if ev.Batch != nil {
						batches.Add(1)
						arrived.Add(int64(ev.Batch.N))
					}
				})
				for first := 0; first < rows; first += 200 {
					must(t, n.senders[1][0][0].Send(distinctRows(first, 200, 0)))
				}
				n.barrier(t, 1)
				all.Wait()
				if size := rows / batches.Load(); arrived.Load() != rows || (size > pieceRows/2) != (hold != Never) {
					t.Errorf("%+v: %d rows have arrived, in batches of %d", l, arrived.Load(), size)
				}
			})
		}
	}
}

func TestLittleMemoryMakesSmallerBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := layout{groups: 1, lanes: 32, stages: 1, memory: 32 * pieceBytes}.start(t)
		for first := 0; first < pieceRows; first += 100 {
			must(t, n.senders[1][0][0].Send(distinctRows(first, 100, 0)))
		}
		if n.drain(0) == 0 {
			t.Error("the sender holds more than its lane's share of the memory")
		}
	})
}

// Held rows keep their order, and a row is behind the watermark on arrival only if it was when it was sent.
func TestHeldRowsAreAsLateAsTheyWere(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			l := layout{groups: 1, lanes: 2 + random.IntN(6), stages: 1, memory: 1 << random.IntN(24)}
			n := l.start(t)
			sentAt := make([]base.Time, 10_000) // the watermark, by row
			last, watermarks := make([]int64, l.lanes), make([]base.Time, l.lanes)
			var arrived atomic.Int64
			var all sync.WaitGroup
			n.consume(&all, 1, func(_, lane int, ev Event) {
				for i := 0; ev.Batch != nil && i < ev.Batch.N; i++ {
					row := batch.Int64s(ev.Batch.Cols[1])[i]
					got, want, at := watermarks[lane], sentAt[row], base.Time(ev.Batch.Times[i])
					if row < last[lane] || got > want || (at < want && got != want) {
						t.Errorf("seed %d: row %d at %d follows row %d and watermark %d, want %d", seed, row, at,
							last[lane], got, want)
					}
					last[lane] = row
					arrived.Add(1)
				}
				if ev.Advanced {
					watermarks[lane] = ev.Watermark
				}
			})
			for _, idle := range n.senders[1][0][1:] {
				must(t, idle.Watermark(base.EndOfTime))
			}
			synctest.Wait()
			s, watermark := n.senders[1][0][0], base.Time(0)
			for first := 0; first < len(sentAt); {
				b := distinctRows(first, min(len(sentAt)-first, random.IntN(1<<random.IntN(12))), 0)
				for range b.N {
					b.Times = append(b.Times, int64(watermark)+random.Int64N(500)-1)
					sentAt[first] = watermark
					first++
				}
				must(t, s.Send(b))
				watermark += base.Time(random.IntN(3))
				must(t, s.Watermark(watermark))
			}
			n.barrier(t, 1)
			all.Wait()
			held := n.groups[0].pool.held.Load()
			if arrived.Load() != 10_000 || slices.Min(watermarks) != watermark || held != 0 {
				t.Errorf("seed %d: got %d rows and the watermarks %v; %d bytes are held", seed, arrived.Load(), watermarks, held)
			}
		})
	}
}

func TestHeldRowsAreReleased(t *testing.T) {
	for name, release := range map[string]func(*Sender) error{
		"flush":        (*Sender).Flush,
		"end of input": func(s *Sender) error { return s.Watermark(base.EndOfTime) },
		"memory":       func(s *Sender) error { return s.Send(distinctRows(0, 1, 20_000)) },
		"many watermarks": func(s *Sender) (err error) {
			for w := base.Time(0); w < maxDeferred && err == nil; w++ {
				err = s.Watermark(w)
			}
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := layout{groups: 1, lanes: 2, stages: 1, memory: 10_000}.start(t)
			s, isFreed := n.senders[1][0][0], false
			rows := distinctRows(0, 10, 0)
			must(t, s.Send(batch.New(rowSchema, rows.Cols, rows.N, func() { isFreed = true })))
			before := n.drain(0)
			if !isFreed {
				t.Error("the held rows keep their batch alive")
			}
			must(t, release(s))
			if after := n.drain(0); before != 0 || after < 10 {
				t.Errorf("%s: %d rows have arrived before, and %d after", name, before, after)
			}
		})
	}
}

func TestTruncationFollowsHeldRows(t *testing.T) {
	for groups := 1; groups <= 2; groups++ {
		synctest.Test(t, func(t *testing.T) {
			n := layout{groups: groups, lanes: 2, stages: 1, memory: 1 << 20}.start(t)
			stored := make([]int, 2*groups)
			var all sync.WaitGroup
			n.consume(&all, 1, func(group, lane int, ev Event) {
				rows := &stored[2*group+lane]
				switch {
				case ev.Truncate != nil:
					*rows = 0
				case ev.Batch != nil && ev.Batch.Truncate != nil:
					*rows = 0
					ev.Batch.Truncate <- false
				case ev.Batch != nil:
					*rows += ev.Batch.N
				}
			})
			s := n.senders[1][0][0]
			must(t, s.Send(distinctRows(0, 100, 0)))
			_, err := s.Truncate(nil)
			must(t, err)
			must(t, s.Send(distinctRows(0, 1, 0)))
			n.barrier(t, 1)
			all.Wait()
			slices.Sort(stored)
			if !slices.Equal(stored[len(stored)-2:], []int{0, 1}) {
				t.Errorf("the lanes of %d groups store %v rows, want one in all", groups, stored)
			}
		})
	}
}

func TestObjectSizeDoesNotDependOnLanesOrStages(t *testing.T) {
	for _, l := range []layout{{lanes: 1, stages: 1}, {lanes: 8, stages: 1}, {lanes: 1, stages: 50}} {
		synctest.Test(t, func(t *testing.T) {
			l.groups, l.memory = 2, 6<<20
			n := l.start(t)
			var all sync.WaitGroup
			n.consume(&all, 1, func(int, int, Event) {})
			for i := range 100 { // 5 MB for the other group
				must(t, n.senders[1][0][i%l.lanes].Send(distinctRows(100*i, 100, 1000)))
			}
			n.barrier(t, 1)
			all.Wait()
			synctest.Wait()
			if len(n.objects) < 2 || len(n.objects) > 3 {
				t.Errorf("%+v: got %d objects, want two or three", l, len(n.objects))
			}
		})
	}
}

// All stages of a chain share the memory, and the last one is slow. Earlier stages must not starve it.
func TestBusyStagesShareThePool(t *testing.T) {
	const stages, batches, rows, width = 4, 60, 50, 1000
	for _, memory := range []int64{1, 1 << 20} {
		synctest.Test(t, func(t *testing.T) {
			n := layout{groups: 2, lanes: 2, stages: stages, memory: memory}.start(t)
			n.putTime = 50 * time.Millisecond
			var arrived atomic.Int64
			var all sync.WaitGroup
			for stage := 1; stage <= stages; stage++ {
				n.consume(&all, stage, func(group, lane int, ev Event) {
					if unsent := n.groups[group].Unsent(); unsent > memory+(maxUnread+3*stages)*minSize {
						t.Errorf("%d bytes are unsent, with a pool of %d", unsent, memory)
					}
					switch {
					case stage == stages && ev.Batch != nil:
						arrived.Add(int64(ev.Batch.N))
						time.Sleep(time.Second)
					case stage < stages && ev.Batch != nil: // New keys send the rows to other lanes.
						first := 7 * int(batch.Int64s(ev.Batch.Cols[0])[0])
						must(t, n.senders[stage+1][group][lane].Send(distinctRows(first, ev.Batch.N, width)))
					case stage < stages && ev.Barrier != 0:
						must(t, n.senders[stage+1][group][lane].Barrier(ev.Barrier, false))
					}
				})
			}
			for _, s := range slices.Concat(n.senders[1]...) {
				all.Go(func() {
					for i := range batches {
						must(t, s.Send(distinctRows(i*rows, rows, width)))
					}
					must(t, s.Barrier(1, false))
				})
			}
			all.Wait()
			if arrived.Load() != 4*batches*rows {
				t.Errorf("%d rows have arrived", arrived.Load())
			}
		})
	}
}
