package fanout

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// At 100 rows per second, a task processes 2,000 rows in a checkpoint.
func backlog(rows int64, holders int) Backlog {
	return Backlog{Rows: rows, Rate: 100, splits: 10, holders: holders, partitions: []int{8, 1024, 2}}
}

var waves = [][]uint32{{0}, {1, 3}, {2}}

func TestTasksFollowTheLag(t *testing.T) {
	p := newPacer(Policy{MaxWorkers: 16, CatchUp: time.Minute}, waves, backlog(6001, 1))
	for i, step := range []struct {
		next    Backlog // after the checkpoint
		tasks   []int
		replace bool
	}{
		{backlog(10_000, 4), []int{4, 4, 4}, true},
		{backlog(1e9, 4), []int{4, 4, 4}, false}, // one more task is not worth a restart
		{backlog(1e9, 3), []int{10, 8, 16}, true},
		{backlog(1e9, 3), []int{10, 8, 16}, false}, // the compactions come first
		{backlog(0, 10), []int{10, 8, 16}, true},   // three tasks had all the lag
		{backlog(3000, 10), []int{10, 8, 16}, false},
		{backlog(3000, 4), []int{4, 4, 4}, true},
	} {
		s, replace := p.shape()
		if !slices.Equal(s.tasks(), step.tasks) || replace != step.replace {
			t.Fatalf("checkpoint %d has %v, %v, want %v, %v", i, s.tasks(), replace, step.tasks, step.replace)
		}
		p.limits(time.Time{})
		step.next.read = int64(i) * 8000
		if more, err := p.committed(step.next, 20*time.Second); !more {
			t.Fatalf("the tasks stop after checkpoint %d: %v", i, err)
		}
	}
}

func TestLimits(t *testing.T) {
	now := time.Unix(0, 0)
	p := newPacer(Policy{MaxWorkers: 4, CatchUp: time.Minute, Until: now.Add(time.Minute)}, waves, backlog(1e9, 1))
	check := func(at time.Duration, want limits) {
		t.Helper()
		p.shape()
		if got, ok := p.limits(now.Add(at)); got != want || ok != (want != limits{}) {
			t.Errorf("at %v, the limits are %+v, %v, want %+v", at, got, ok, want)
		}
	}
	check(0, limits{20 * time.Second, 2000, 1.0 / 8})
	p.abandoned(false)
	check(0, limits{20 * time.Second, 2000, 1.0 / 8})
	p.abandoned(true)
	check(0, limits{10 * time.Second, 1000, 1.0 / 16})
	check(50*time.Second, limits{5 * time.Second, 500, 1.0 / 16})
	check(58*time.Second, limits{})
}

func TestLargeMessagesPassThroughTheBucket(t *testing.T) {
	store := &checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
	for _, size := range []int{maxInline - 100, 2 * maxInline} {
		body := bytes.Repeat([]byte{7}, size)
		parts := []*pb.Part{{Body: body}, {Last: true}}
		sent, err := encode(t.Context(), store, &pb.Manifest{Term: 1, Generation: 1}, parts)
		if n := len(marshal(event{&request{messages: sent}})); err != nil || n > 6_000_000 {
			t.Fatalf("the payload for %d bytes has %d: %v", size, n, err)
		}
		got, err := decode[pb.Part](t.Context(), store, sent)
		if err != nil || len(got) != 2 || !bytes.Equal(got[0].Body, body) || !got[1].Last {
			t.Errorf("%d bytes have not arrived: %v", size, err)
		}
	}
	next := &pb.Manifest{Job: "job", Term: 1, Generation: 2}
	_, deleted, err := store.Sweep(t.Context(), func() *pb.Manifest { return next })
	if len(deleted) != 1 {
		t.Errorf("the next generation deletes %v, %v, want one object", deleted, err)
	}
}
