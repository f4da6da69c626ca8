package lane

import (
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
)

// flushCounter is an operator that counts the calls of Flush.
type flushCounter struct {
	inputsSeen
	flushes int
}

func (o *flushCounter) Flush(operator.Collector) error {
	o.flushes++
	return nil
}

func (*flushCounter) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// newSender returns a sender to one lane, and the inbox of that lane.
func newSender(t *testing.T) (*exchange.Sender, *exchange.Inbox) {
	inputs := []exchange.Input{{Schema: signedSchema, Key: signedSchema.Fields()[1:]}}
	x := exchange.New(exchange.Config{
		Stages:     []exchange.Stage{{Lanes: []uint64{0}}, {Lanes: []uint64{0}, Inputs: inputs}},
		QueueBytes: func(int) int64 { return 1 << 20 },
	}, &pb.Manifest{Groups: []*pb.Group{{}}})
	sender, err := x.NewSender(1, 0, exchange.Producer{})
	if err != nil {
		t.Fatal(err)
	}
	return sender, x.Inbox(1, 0)
}

// newBufferingLane returns the only lane of a group. It has a sink, a view with a history and a sender.
func newBufferingLane(op *flushCounter, sender *exchange.Sender) *keyedLane {
	held := &backlog{limit: 1 << 20}
	l := &keyedLane{
		mayBuffer: true,
		lane: lane{
			dormant:    new(atomic.Bool),
			scope:      scope{stage: 1, meter: newMeter(clock.Real(), base.NoTime), dead: &deadLetters{held: held}},
			sinks:      []*sinkNode{{slot: OutputSlot{Sink: "out"}, held: held}},
			viewLogs:   []*viewLog{{table: "view", held: held}},
			senders:    []*exchange.Sender{sender},
			held:       held,
			dirty:      new(atomic.Bool),
			watermark:  base.NoTime,
			watermarks: []base.Time{base.NoTime},
		},
		inbox:     exchange.NewInbox([]int{1}, 8, 1<<20),
		snapshots: newSnapshotter(false, clock.Real(), nil),
		wake:      make(chan struct{}, 1),
	}
	l.nodes = []*node{{scope: &l.scope, name: "op", op: op, watermark: base.NoTime}}
	l.entry = [][]target{{l.nodes[0]}}
	l.snapshots.lanes, l.snapshots.buffering = 1, []*keyedLane{l}
	return l
}

func TestBarrierSkipsALaneWithoutInput(t *testing.T) {
	op := &flushCounter{}
	sender, downstream := newSender(t)
	l := newBufferingLane(op, sender)
	row := func() *exchange.Event { return &exchange.Event{Batch: batch.New(nil, nil, 1, nil)} }
	watermark := &exchange.Event{Watermark: 5, Advanced: true}
	take := func(ev *exchange.Event) {
		if ev == nil {
			return
		}
		if err := l.take(*ev); err != nil {
			t.Fatal(err)
		}
	}
	for i, c := range []struct {
		name          string
		before, after *exchange.Event // the trigger
		flushes       bool
		counts        int
	}{
		{name: "the first barrier", flushes: true, counts: 2},
		{name: "no input"},
		{name: "a row", before: row(), flushes: true, counts: 1},
		{name: "no input again"},
		{name: "a row after the trigger", after: row(), flushes: true, counts: 1},
		{name: "a watermark", before: watermark, flushes: true},
		{name: "the same watermark", before: watermark},
	} {
		n, flushes := exchange.Snapshot(i+1), op.flushes
		take(c.before)
		l.snapshots.trigger(n, false)
		take(c.after)
		if _, err := l.prepare(); err != nil || l.snapshots.requested() != n || l.snapshots.unprepared.Load() != 0 {
			t.Fatalf("%s: %d lanes are unprepared; error: %v", c.name, l.snapshots.unprepared.Load(), err)
		}
		take(&exchange.Event{Barrier: n})
		l.copySome()
		p := (<-l.snapshots.complete).parts[0]
		if flushed := op.flushes > flushes; flushed != c.flushes || len(p.counts) != c.counts {
			t.Errorf("%s: the operator was flushed: %t, and the counts are %v", c.name, flushed, p.counts)
		}
		forwarded, _ := downstream.Take()
		if forwarded.Barrier != n || len(p.slots) != 1 || len(p.logs) != 1 || p.watermark != l.watermark {
			t.Errorf("%s: barrier %d was forwarded, and the lane's part is %+v", c.name, forwarded.Barrier, p)
		}
	}
}
