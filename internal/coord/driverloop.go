package coord

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// loop drives the machine until its end.
type loop struct {
	*Driver
	m       *Machine
	del     *deleter
	verify  *verifier
	inbox   chan event
	commits chan error // results of commits
	copied  chan copied
	found   chan []checkpoint.Listing
	lists   map[string]chan uint64 // by first source: the round for which its discovery is due
	conns   map[WorkerID]Conn
	begin   func(*pb.Manifest, *checkpoint.Pack)
	copy    func(Copy)
	listen  func(connection)

	expectCommit func() // begins the reads that the first commit needs
}

// copied is the result of writing the copy for a pin.
type copied struct {
	pin string
	err error
}

// receive forwards the messages of a worker until its connection ends.
func (l *loop) receive(ctx context.Context, c connection) {
	for {
		m, err := c.conn.Recv(ctx)
		select {
		case l.inbox <- event{c.id, m, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// run passes one input at a time to the machine and carries out the resulting actions.
func (l *loop) run(ctx context.Context) error {
	stop := l.stop
	defer l.listeners.Store(nil)
	for {
		// Act before waiting, because the next input may be the result of one of these actions.
		ready := l.m.Ready()
		if end := l.act(ctx, ready); end != nil {
			l.replan.Store(end.Replan)
			// A commit that the machine has requested along with the end is never begun.
			if end.Replan != nil && l.m.commit != nil && ready.Commit == nil {
				// A canceled write might take effect later, and so fence off the next term.
				select {
				case err := <-l.commits:
					return err
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			return end.Err
		}
		if addresses := l.m.listeners(); !maps.Equal(addresses, l.Listeners()) {
			l.listeners.Store(new(addresses))
		}
		// Any input can move the machine's next deadline, so the timer is rearmed each time.
		now := l.opt.Clock.Now()
		var due <-chan time.Time
		disarm := func() bool { return false }
		if at := l.m.Next(now); !at.IsZero() {
			t := l.opt.Clock.NewTimer(max(0, at.Sub(now)))
			due, disarm = t.C, t.Stop
		}
		select {
		case c := <-l.arrived:
			l.conns[c.id] = c.conn
			l.listen(c)
		case f := <-l.calls:
			f(l.m, l.opt.Clock.Now())
		case ev := <-l.inbox:
			if err := l.handle(ctx, ev); err != nil {
				disarm()
				return err
			}
		case err := <-l.commits:
			if err != nil {
				l.m.CommitFailed(err)
			} else {
				l.m.SetCommitGap(l.store.Bucket.Limits().WriteInterval)
				l.m.CommitDone(l.opt.Clock.Now())
			}
		case c := <-l.copied:
			l.m.CopyDone(c.pin, c.err, l.opt.Clock.Now())
		case <-l.verify.changed:
			l.m.Verified(l.verify.result(), l.opt.Clock.Now())
			l.m.RebuildDamaged(l.verify.damagedOperators(), l.opt.Clock.Now())
		case x := <-l.found:
			l.m.Discovered(l.opt.Clock.Now(), x...)
		case <-due:
			l.m.Tick(l.opt.Clock.Now())
		case <-stop:
			// A closed channel is always ready, so disable this case while the stop proceeds.
			stop = nil
			now := l.opt.Clock.Now()
			if l.drain.Load() {
				l.m.RequestDrain(now, now.Add(l.opt.StopTimeout))
			} else {
				l.m.RequestStop(now, now.Add(l.opt.StopTimeout))
			}
		case <-ctx.Done():
			disarm()
			return context.Cause(ctx)
		}
		disarm()
	}
}

// handle passes an event to the machine. In a local run, the end of the worker ends the run.
func (l *loop) handle(ctx context.Context, ev event) error {
	if ev.lost == nil {
		l.m.Step(ev.from, ev.msg, l.opt.Clock.Now())
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if l.opt.Settle == 0 {
		return fmt.Errorf("the connection to the worker ended: %w", ev.lost)
	}
	delete(l.conns, ev.from)
	l.m.Leave(ev.from, l.opt.Clock.Now())
	return nil
}

// act carries out the actions that the machine requests.
func (l *loop) act(ctx context.Context, r Ready) *End {
	l.confirm(ctx, &r)
	l.complete(l.m)
	if r.Amended {
		base.Signal(l.amended)
	}
	for _, x := range r.List {
		base.SendLatest(l.lists[x.Source], x.Round)
	}
	for _, text := range r.Logs {
		l.log(ctx, text)
	}
	for _, msg := range r.Messages {
		if c := l.conns[msg.To]; c != nil {
			c.Send(msg.Body)
		}
		if msg.Body.GetSnapshot() != nil {
			l.expectCommit()
		}
	}
	if len(r.Committed) > 0 && l.opt.Committed != nil {
		l.opt.Committed(l.manifest.Load(), r.Committed, l.opt.Clock.Now())
	}
	if len(r.Garbage) > 0 {
		l.del.add(r.Garbage)
	}
	if r.Sweep {
		l.del.sweep()
	}
	for _, c := range r.Copies {
		l.copy(c)
	}
	if r.End == nil && r.Commit != nil {
		l.begin(r.Commit, r.Pack)
	}
	return r.End
}
