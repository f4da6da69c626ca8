package lane

import (
	"sync/atomic"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// One batch or watermark can produce any amount of output, and no barrier can pass meanwhile. A
// lane that holds too much therefore spills: it uploads data of its next snapshot ahead of the
// barrier. The upload blocks the lane, which is the backpressure on the operators upstream.
//
// A spilled pack carries the number of an open snapshot, like any other pack. The floor thus
// protects it from garbage collection, and it takes effect only if the report of that snapshot is
// committed.

// spiller uploads the packs of one lane.
type spiller struct {
	manifest     *atomic.Pointer[pb.Manifest] // the latest committed manifest
	snapshots    *snapshotter
	backpressure *backpressure
	progress     *progress
	done         <-chan struct{}
	upload       func(exchange.Snapshot, *pack.Spill) error
	guard        *memlimit.Guard
}

// openSnapshot returns the number of the lane's next snapshot. If the coordinator has not requested
// that snapshot yet, openSnapshot asks for it and waits. All earlier snapshots are committed when
// it returns.
func (l *lane) openSnapshot() (exchange.Snapshot, error) {
	for l.copyState() { // the previous snapshot cannot complete without this lane's part
	}
	for {
		n, changed := l.spiller.snapshots.latest()
		if n > l.passed {
			return n, nil
		}
		l.spiller.backpressure.stalled.Add(1)
		l.spiller.progress.notify()
		l.meter.begin(forBackpressure)
		select {
		case <-changed:
		case <-l.spiller.done:
			return 0, exchange.ErrStopped
		}
		l.meter.end()
		l.spiller.backpressure.stalled.Add(-1)
	}
}

// minSpill is the size below which rows are not worth a request of their own.
const minSpill = 256 << 10

// interrupted returns an error if the group has stopped, or the process is out of memory.
func (l *lane) interrupted() error {
	select {
	case <-l.spiller.done:
		return exchange.ErrStopped
	default:
		return l.spiller.guard.Check()
	}
}

// throttle is called whenever an operator has emitted rows. It spills the lane's rows if the group
// holds too many, and this lane holds a fair fraction of them. It also ends a call that outlasts
// its group, since one batch can keep an operator busy for hours.
func (l *lane) throttle() error {
	if err := l.interrupted(); err != nil || !l.held.overflows() {
		return err
	}
	bytes := int64(len(l.dead.lines)) + l.dead.failures.bytes
	for _, s := range l.sinks {
		bytes += s.bytes
	}
	for _, v := range l.viewLogs {
		bytes += v.bytes
	}
	if bytes < max(minSpill, l.held.limit/int64(2*l.spiller.snapshots.lanes)) {
		return nil
	}
	n, err := l.openSnapshot()
	if err != nil {
		return err
	}
	return l.spillRows(n)
}

// spillRows uploads the lane's output rows, changes of views and dead letters for snapshot n.
func (l *lane) spillRows(n exchange.Snapshot) error {
	e, p := &encoded{part: &part{keep: -1}}, pack.NewSpill()
	l.takeRows(e.part)
	if err := e.encode(); err != nil {
		return err
	}
	for _, o := range e.outputs {
		o.spilled, o.Data = p.Add(o.Data...), nil
		l.spilled.outputs = append(l.spilled.outputs, o)
	}
	for _, log := range e.logs {
		log.spill(p)
		l.spilled.logs = append(l.spilled.logs, log)
	}
	if len(e.dead) > 0 {
		l.spilled.dead = append(l.spilled.dead, spilledLetters{p.Add(e.dead), e.deadRows, false})
	}
	if len(e.failures) > 0 {
		l.spilled.dead = append(l.spilled.dead, spilledLetters{p.Add(e.failures), e.failureRows, true})
	}
	l.dead.why = e.causes // the barrier reports them
	if err := l.spiller.upload(n, p); err != nil {
		return err
	}
	if l.held.written(e.bytes) {
		l.spiller.snapshots.wake()
	}
	return nil
}
