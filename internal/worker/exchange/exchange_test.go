package exchange

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/timers"
)

var rowSchema = arrow.NewSchema([]arrow.Field{
	{Name: "key", Type: arrow.PrimitiveTypes.Int64},
	{Name: "n", Type: arrow.PrimitiveTypes.Int64},
	{Name: "payload", Type: arrow.BinaryTypes.String},
}, nil)

// network connects the exchanges of several groups, as a coordinator and a bucket would.
type network struct {
	groups  []*Exchange
	senders [][][]*Sender // by receiving stage, group and lane
	putTime time.Duration
	failed  chan error
	onGet   func(ctx context.Context, body []byte) error // may be nil

	mu        sync.Mutex
	objects   map[string][]byte
	unread    map[string]int // readers left, by key
	maxUnread int
}

// layout describes a chain of keyed stages after a source stage. Each group has the same lanes in each.
type layout struct {
	groups, lanes, stages int
	memory                int64
	input                 Input // without its columns and its feed
}

// newNetwork returns groups with two lanes and one keyed stage, and their senders. They have memory
// for one small block at a time, which provokes deadlocks.
func newNetwork(t *testing.T, groups int, eager bool) (*network, [][]*Sender) {
	n := layout{groups: groups, lanes: 2, stages: 1, memory: 1, input: Input{Eager: eager}}.start(t)
	return n, n.senders[1]
}

func (l layout) start(t *testing.T) *network {
	manifest := &pb.Manifest{}
	for g := range l.groups {
		manifest.Groups = append(manifest.Groups, &pb.Group{Id: uint32(g)})
	}
	n := &network{failed: make(chan error, 100), objects: map[string][]byte{}, unread: map[string]int{}}
	n.senders = make([][][]*Sender, 1+l.stages)
	for stage := 1; stage <= l.stages; stage++ {
		st := checkpoint.NewStage(uint32(stage), l.lanes*l.groups, l.lanes*l.groups)
		for i, p := range st.Partitions {
			p.Group = uint32(i % l.groups)
		}
		manifest.Stages = append(manifest.Stages, st)
		n.senders[stage] = make([][]*Sender, l.groups)
	}
	for g := range l.groups {
		n.groups = append(n.groups, l.connect(t, n, manifest, g))
	}
	for _, x := range n.groups {
		go x.Run(t.Context(), func(err error) { n.failed <- err })
	}
	return n
}

// connect returns the exchange of a group, and adds its senders to the network.
func (l layout) connect(t *testing.T, n *network, manifest *pb.Manifest, g int) *Exchange {
	var lanes []uint64
	for lane := range l.lanes {
		lanes = append(lanes, manifest.Stages[0].Partitions[lane*l.groups+g].Lo)
	}
	stages := []Stage{{Lanes: lanes}}
	for from := range uint32(l.stages) {
		input := l.input
		input.Schema, input.Key = rowSchema, rowSchema.Fields()[:1]
		input.Feed = checkpoint.Feed{Stage: from, Sources: []string{"in"}}
		stages = append(stages, Stage{Lanes: lanes, Inputs: []Input{input}})
	}
	x := New(Config{
		Group:      uint32(g),
		Stages:     stages,
		QueueBytes: func(int) int64 { return 64 << 10 },
		Memory:     l.memory,
		Transport:  n,
		Clock:      clock.Real(),
		Done:       t.Context().Done(),
	}, manifest)
	for stage := 1; stage <= l.stages; stage++ {
		for lane := range l.lanes {
			s, err := x.NewSender(stage, 0, Producer{
				Lane:    lane,
				Yield:   func() bool { return false },
				Block:   func(wait func() error) error { return wait() },
				Summary: func(string) timers.Source { return timers.At(base.Time(100 - 2*g - lane)) },
			})
			if err != nil {
				t.Fatal(err)
			}
			n.senders[stage][g] = append(n.senders[stage][g], s)
		}
	}
	return x
}

func (n *network) PutShuffle(_ context.Context, body objstore.Pieces) (string, error) {
	time.Sleep(n.putTime)
	n.mu.Lock()
	defer n.mu.Unlock()
	key := fmt.Sprint(len(n.objects))
	n.objects[key] = slices.Concat(body...)
	return key, nil
}

func (n *network) GetRange(ctx context.Context, key string, off, length int64) (body []byte, err error) {
	n.mu.Lock()
	body = slices.Clone(n.objects[key][off:][:length])
	n.mu.Unlock()
	if n.onGet != nil {
		err = n.onGet(ctx, body)
	}
	return body, err
}

func (n *network) Send(_ context.Context, m *pb.FromWorker) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if key := m.GetConsumed().GetObject(); key != "" {
		if n.unread[key]--; n.unread[key] == 0 {
			delete(n.unread, key)
			for _, x := range n.groups {
				x.Released(key)
			}
		}
		return nil
	}
	notice := m.GetNotice()
	if notice.Object != "" {
		n.unread[notice.Object] = len(notice.Blocks)
		n.maxUnread = max(n.maxUnread, len(n.unread))
	}
	for g, x := range n.groups {
		part := proto.CloneOf(notice)
		part.Blocks = slices.DeleteFunc(part.Blocks, func(b *pb.ShuffleBlock) bool { return int(b.Reader) != g })
		if g != int(notice.Sender) {
			err = errors.Join(err, x.Notice(part))
		}
	}
	return err
}

// numbered returns rows from..to-1 of a sender. Each sender has 50 keys of its own.
func numbered(sender, from, to, width int) *batch.Batch {
	b := batch.NewBuilder(rowSchema)
	for i := from; i < to; i++ {
		b.AppendInt(0, int64(50*sender+i%50))
		b.AppendInt(1, int64(i))
		b.AppendBytes(2, []byte(strings.Repeat("x", width)))
	}
	return batch.New(rowSchema, b.Build(), to-from, nil)
}

func next(inbox *Inbox) Event {
	for {
		if ev, ok := inbox.Take(); ok {
			return ev
		}
		<-inbox.Ready()
	}
}

// At each barrier, a lane has exactly the earlier rows of its keys, in order, and the lowest watermark of
// all senders. Senders run ahead of the barrier at different speeds, and slow lanes exhaust their credits.
func TestGroupsAlignBarriers(t *testing.T) {
	const groups, barriers, rows = 3, 3, 2000 // rows of each sender between two barriers
	for _, c := range []struct {
		width int
		eager bool
	}{{0, false}, {2000, false}, {0, true}, {100, true}, {2000, true}} {
		width := c.width
		synctest.Test(t, func(t *testing.T) {
			n, senders := newNetwork(t, groups, c.eager)
			aligned := make([]sync.WaitGroup, barriers+1) // the next barrier is requested after a commit
			for i := range barriers {
				aligned[i+1].Add(2 * groups)
			}
			var all sync.WaitGroup
			for id, s := range slices.Concat(senders...) {
				all.Go(func() {
					for from := 0; from < barriers*rows; from += 100 {
						time.Sleep(time.Duration(id) * time.Millisecond)
						err := s.Send(numbered(id, from, from+100, width))
						if err == nil && (from+100)%rows == 0 {
							barrier := (from + 100) / rows
							aligned[barrier-1].Wait()
							err = s.Barrier(Snapshot(barrier), false)
						}
						if err != nil {
							t.Error(err)
						}
					}
				})
			}
			keys := make([]int, 2*groups)
			for lane := range keys {
				all.Go(func() {
					seen, watermark := map[int64]int64{}, base.NoTime // rows by key
					for barrier := Snapshot(0); barrier < barriers; {
						ev := next(n.groups[lane/2].Inbox(1, lane%2))
						for i := 0; ev.Batch != nil && i < ev.Batch.Len(); i++ {
							if ev.Batch.Sel != nil {
								ev.Batch = batch.Compact(ev.Batch)
							}
							key, got := ev.Batch.Cols[0].(*array.Int64).Value(i), ev.Batch.Cols[1].(*array.Int64).Value(i)
							if seen[key]++; got != 50*(seen[key]-1)+key%50 {
								t.Errorf("row %d of key %d is number %d", seen[key], key, got)
							}
						}
						time.Sleep(time.Duration(5*lane) * time.Millisecond)
						if ev.Advanced {
							watermark = ev.Watermark
						}
						if ev.Barrier == 0 {
							continue
						}
						barrier = ev.Barrier
						for key, count := range seen {
							if count != int64(barrier)*rows/50 || watermark != 100-(2*groups-1) {
								t.Errorf("barrier %d: key %d has %d rows, and the watermark is %d", barrier, key, count, watermark)
							}
						}
						aligned[barrier].Done()
					}
					keys[lane] = len(seen)
				})
			}
			all.Wait()
			synctest.Wait()
			total := 0
			for _, k := range keys {
				total += k
			}
			if total != 50*2*groups || len(n.failed) > 0 || len(n.unread) > 0 || n.groups[0].Unsent() != 0 {
				t.Errorf("%d keys arrived, with %d failures and %d unread objects", total, len(n.failed), len(n.unread))
			}
			if width > 0 && (n.maxUnread < maxUnread || n.maxUnread > groups*(maxUnread+1)) {
				t.Errorf("up to %d of %d objects were unread", n.maxUnread, len(n.objects))
			}
		})
	}
}

// sendAll sends rows from the first lane, and a barrier from all lanes.
func sendAll(t *testing.T, senders [][]*Sender, rows *batch.Batch) {
	err := senders[0][0].Send(rows)
	for _, s := range slices.Concat(senders...) {
		err = errors.Join(err, s.Barrier(1, false))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestFewRowsNeedNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, senders := newNetwork(t, 2, false)
		sendAll(t, senders, numbered(0, 0, 100, 100))
		if ev := next(n.groups[1].Inbox(1, 0)); ev.Batch == nil || len(n.objects) > 0 {
			t.Errorf("got %+v, with %d shuffle objects", ev, len(n.objects))
		}
	})
}

// A lost or damaged shuffle object restarts the job, which creates it again. It is not corrupt state.
func TestDamagedObjectRestartsTheJob(t *testing.T) {
	for _, fault := range []func(context.Context, []byte) error{
		func(_ context.Context, body []byte) error { body[len(body)/2]++; return nil },
		func(context.Context, []byte) error { return objstore.ErrNotFound },
	} {
		synctest.Test(t, func(t *testing.T) {
			n, senders := newNetwork(t, 2, false)
			n.onGet = fault
			sendAll(t, senders, numbered(0, 0, 100, 2000))
			if err := <-n.failed; base.KindOf(err) != base.Retry {
				t.Errorf("got %v, want an error of kind Retry", err)
			}
			if ev, ok := n.groups[1].Inbox(1, 0).Take(); ok {
				t.Errorf("the lane got %+v", ev)
			}
		})
	}
}

// drain takes all rows that have reached a group.
func (n *network) drain(group int) (rows int) {
	for lane := range 2 {
		inbox := n.groups[group].Inbox(1, lane)
		for ev, ok := inbox.Take(); ok; ev, ok = inbox.Take() {
			if ev.Batch != nil {
				rows += ev.Batch.Len()
			}
		}
	}
	return rows
}

func TestEagerRowsNeedNoBarrierAndNoRequest(t *testing.T) {
	for _, eager := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, senders := newNetwork(t, 2, eager)
			for from := 0; from < 500; from += 100 {
				for _, s := range senders[0] { // the second finds the outbox pausing
					if err := s.Send(numbered(0, from, from+100, 0)); err != nil {
						t.Fatal(err)
					}
					synctest.Wait()
				}
				time.Sleep(eagerPause)
				synctest.Wait()
				if rows := n.drain(0) + n.drain(1); (rows == 200) != eager {
					t.Errorf("eager is %t, and %d of 200 rows have arrived", eager, rows)
				}
				time.Sleep(time.Second)
			}
			if len(n.objects) > 0 {
				t.Errorf("the bucket has %d objects", len(n.objects))
			}
		})
	}
}

// Notices have no credits, so a reader that takes no rows must not get them without bound.
func TestEagerRowsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, senders := newNetwork(t, 2, true)
		var sent atomic.Int64
		go func() {
			for from := 0; senders[0][0].Send(numbered(0, from, from+50, 100)) == nil; from += 50 {
				n.drain(0)
				sent.Add(50 * 100)
				select {
				case <-time.After(10 * time.Millisecond):
				case <-t.Context().Done():
					return
				}
			}
		}()
		time.Sleep(time.Minute)
		if limit := int64(4 * (maxUnread + 2) * minSize); sent.Load() > limit {
			t.Errorf("the sender has sent %d bytes without blocking, want at most %d", sent.Load(), limit)
		}
	})
}
