package worker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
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
