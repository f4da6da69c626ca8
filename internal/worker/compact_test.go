package worker

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstate"
)

// Tasks that write under one name run together and in order. Tasks of another snapshot or term do not
// join them.
func TestGather(t *testing.T) {
	c := &compactor{quick: make(chan *pb.CompactionTask, maxTasks)}
	task := func(term, snapshot, lo uint64) *pb.CompactionTask {
		return &pb.CompactionTask{Compaction: &pb.Compaction{Term: term, Snapshot: snapshot, Lo: lo}}
	}
	for _, x := range []*pb.CompactionTask{task(1, 5, 2), task(1, 5, 3), task(1, 6, 1), task(1, 6, 2), task(2, 6, 1)} {
		c.offer(x)
	}
	var got []string
	for _, batch := range gather(task(1, 5, 1), c.quick) {
		s := ""
		for _, x := range batch {
			s += fmt.Sprintf("%d/%d/%d ", x.Compaction.Term, x.Compaction.Snapshot, x.Compaction.Lo)
		}
		got = append(got, s)
	}
	if want := []string{"1/5/1 1/5/2 1/5/3 ", "1/6/1 1/6/2 ", "2/6/1 "}; !slices.Equal(got, want) {
		t.Errorf("batches %q, want %q", got, want)
	}
	if again := gather(task(1, 7, 1), c.quick); len(again) != 1 || len(again[0]) != 1 {
		t.Errorf("%d batches for a single task, want 1", len(again))
	}
}

func TestLargeTasksDoNotShareABatch(t *testing.T) {
	c := &compactor{long: make(chan *pb.CompactionTask, maxTasks)}
	half := &pb.CompactionTask{Compaction: &pb.Compaction{Inputs: []*pb.Reference{{Length: batchBytes, Hi: 5, Span: 10}}}}
	for range 5 {
		c.offer(half)
	}
	if n := len(gather(half, c.long)); n != 3 {
		t.Errorf("%d batches for six tasks of half a batch, want 3", n)
	}
}

func TestConcurrentCompactionsFollowLanesAndMemory(t *testing.T) {
	for _, x := range []struct {
		lanes  int
		memory int64
		want   int32
	}{{1, 8 << 30, 1}, {8, 8 << 30, 8}, {8, 1 << 30, 4}, {8, 1 << 20, 1}} {
		synctest.Test(t, func(t *testing.T) {
			var running atomic.Int32
			c := &compactor{
				manifest: func() *pb.Manifest { return &pb.Manifest{} },
				storage:  &storage{},
				clock:    clock.Real(),
				memory:   objstate.NewMemory(x.memory),
				lanes:    x.lanes,
				quick:    make(chan *pb.CompactionTask, maxTasks),
				notify: func() {
					running.Add(1)
					<-t.Context().Done()
				},
			}
			for n := range uint64(20) {
				c.offer(&pb.CompactionTask{Compaction: &pb.Compaction{Snapshot: n}})
			}
			go c.serve(t.Context(), c.quick)
			time.Sleep(time.Second)
			if got := running.Load(); got != x.want {
				t.Errorf("%+v: %d batches run at once", x, got)
			}
		})
	}
}
