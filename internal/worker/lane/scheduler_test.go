package lane

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/timers"
)

type idleReader struct{ closed *int }

func (idleReader) Read(context.Context) (connectors.Chunk, error) { return connectors.Chunk{}, nil }

func (r idleReader) Close() error {
	*r.closed++
	return nil
}

// A lane closes the split that it read least recently when it needs a place, and never a live one.
func TestOpenSplitLimit(t *testing.T) {
	closed := 0
	in := &sourceInput{name: "in"}
	var all []*activeSplit
	for i := range 5 {
		id := splitState{id: connectors.SplitID("abcde"[i : i+1])}
		all = append(all, &activeSplit{in: in, split: connectors.Split{Bounded: i > 0}, splitState: id})
	}
	scheduler := splitScheduler{maxOpen: 2}
	open := func() (ids string) {
		for _, s := range all {
			if s.reader != nil {
				ids += string(s.id)
			}
		}
		return ids
	}
	reads := uint64(0)
	for _, step := range []struct {
		read int
		open string
	}{{0, "a"}, {1, "ab"}, {2, "abc"}, {3, "acd"}, {2, "acd"}, {4, "ace"}, {1, "abe"}, {0, "abe"}} {
		s := all[step.read]
		if err := scheduler.admit(s, all); err != nil {
			t.Fatal(err)
		}
		if s.reader == nil {
			s.reader = idleReader{&closed}
		}
		reads++
		s.lastRead = reads
		if got := open(); got != step.open {
			t.Errorf("with split %s read, %q are open, want %q", s.id, got, step.open)
		}
	}
	if closed != 3 {
		t.Errorf("%d splits were closed, want 3", closed)
	}
}

// A reopened split is read for a whole quantum. Any other split is read again only to see its end.
func TestSplitQuantum(t *testing.T) {
	s := &activeSplit{in: &sourceInput{}, split: connectors.Split{Bounded: true}, parked: true}
	scheduler := splitScheduler{maxOpen: 1}
	if err := scheduler.admit(s, []*activeSplit{s}); err != nil {
		t.Fatal(err)
	}
	n := 0
	other := &activeSplit{in: s.in}
	for scheduler.done(s); scheduler.current == s; scheduler.done(s) {
		scheduler.done(other) // a silent split that is asked in between
		n++
	}
	if n != quantumReads-1 {
		t.Errorf("a reopened split is read %d times more, want %d", n, quantumReads-1)
	}
	s.done = 1
	scheduler.done(s)
	if scheduler.current != s {
		t.Error("a split that has given its last row is not read to its end")
	}
	s.silence.RecordEmpty(time.Now(), 0)
	scheduler.done(s)
	if scheduler.current != nil {
		t.Error("the lane stays with a split that has nothing to give")
	}
	s.silence, s.ended = timers.IdleDetector{}, true
	scheduler.done(s)
	if scheduler.current != nil {
		t.Error("the lane stays with a split that has ended")
	}
}

// A split that took long to reopen is read for as long.
func TestSplitQuantumAmortizesOpen(t *testing.T) {
	s := &activeSplit{in: &sourceInput{}, split: connectors.Split{Bounded: true}, parked: true}
	scheduler := splitScheduler{maxOpen: 1}
	if err := scheduler.admit(s, []*activeSplit{s}); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(0, 0)
	scheduler.opened(now, now.Add(time.Second))
	now = now.Add(time.Second)
	n := 0
	for scheduler.current = s; scheduler.current == s; n++ {
		now = now.Add(10 * time.Millisecond)
		scheduler.extend(now)
		scheduler.done(s)
	}
	if n != 100 && n != 101 {
		t.Errorf("a split that took 1 s to open has %d reads of 10 ms, want about 100", n)
	}
}

func TestOpenSplitLimitFollowsMemory(t *testing.T) {
	var got []int
	for _, c := range []struct {
		lanes int
		state int64
	}{{1, 0}, {2, 0}, {64, 0}, {2, 60 << 20}, {2, 1 << 20}, {2, 10 << 30}} {
		var m *objstate.Memory
		if c.state > 0 {
			m = objstate.NewMemory(c.state)
		}
		got = append(got, newSplitScheduler(c.lanes, m).maxOpen)
	}
	if want := []int{32, 16, 1, 3, 1, 16}; !slices.Equal(got, want) {
		t.Errorf("places %v, want %v", got, want)
	}
}

// A backlog asks for a snapshot at half of its bound, and is full until a snapshot has been written.
func TestBacklog(t *testing.T) {
	b := backlog{limit: 100}
	b.add(50)
	if b.wantsSnapshot() || b.full() {
		t.Error("a backlog at half of its bound asks for a snapshot or is full")
	}
	b.add(60)
	if !b.wantsSnapshot() || !b.full() {
		t.Error("a backlog beyond its bound does not ask for a snapshot or is not full")
	}
	b.snapshot(110)
	if b.wantsSnapshot() || !b.full() {
		t.Error("while a snapshot is being written, the backlog is not full or asks for another snapshot")
	}
	b.add(5)
	if !b.written(110) || b.full() {
		t.Error("the backlog is still full after the snapshot was written")
	}
	b.add(1 << 40)
	if (&backlog{}).full() || (&backlog{}).wantsSnapshot() {
		t.Error("a backlog without a bound is full")
	}
}
