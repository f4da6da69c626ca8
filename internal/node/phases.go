package node

import (
	"context"
	"fmt"
	"sync"

	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/node/fanout"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

// phases lets an invocation alternate between working alone and fanning out. It always ends alone,
// which publishes the last outputs. Each phase is a term of its own, so a crash between two is
// harmless.
type phases struct {
	localPair
	invoke func(ctx context.Context, payload []byte) (reply []byte, err error) // may be nil
	policy func() fanout.Policy                                                // its time limit may shrink

	stats     fanout.Stats // of all phases
	taskError error        // why the invocation no longer fans out
}

func (p *phases) run(ctx context.Context) (Outcome, error) {
	if p.invoke == nil || p.policy().MaxWorkers == 1 {
		return p.runToEnd(ctx)
	}
	notice := p.leader.host.Notice
	for {
		outcome, backlog, err := p.runUntilBehind(ctx)
		if err != nil || outcome.finished() || backlog == nil {
			return outcome, err
		}
		notice(fmt.Sprintf("The job is %s rows behind, and one function processes %s per second: fanning out.",
			humanize.Comma(backlog.Rows), humanize.Comma(int64(backlog.Rate))))
		if outcome, err = p.fanOut(ctx, *backlog); err != nil || outcome.finished() {
			return outcome, err
		}
		if p.taskError != nil {
			notice("The invocation continues without tasks: " + p.taskError.Error())
			return p.runToEnd(ctx)
		}
	}
}

// runUntilBehind runs the job alone. If it stops the job to fan out, it returns the backlog.
func (p *phases) runUntilBehind(ctx context.Context) (outcome Outcome, backlog *fanout.Backlog,
	err error) {
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		driver := p.leader.host.activity.driver.Load
		b, behind := p.policy().Watch(watching, driver)
		// Only this process has the messages of its event.
		if inbox := connectors.InboxFrom(ctx); behind && (inbox == nil || !inbox.Subscribed()) {
			backlog = &b
			driver().RequestStop()
		}
	})
	outcome, err = p.runToEnd(ctx)
	stop()
	watcher.Wait()
	return outcome, backlog, err
}

// fanOut runs one term with tasks in place of the local worker.
func (p *phases) fanOut(ctx context.Context, backlog fanout.Backlog) (Outcome, error) {
	l := p.leader
	start, before, err := l.starter.start(ctx, l.tenure)
	if err != nil || start.Manifest == nil || start.Manifest.Ended {
		return before, err
	}
	t := l.newTerm(start, fanout.Tune)
	config := fanout.Config{
		Policy: p.policy(),
		Invoke: p.invoke,
		Store:  l.host.store,
		Flow:   lane.FlowOf(start.Graph),
		Lanes:  p.executor.Lanes,
		Log:    l.host.Log,
	}
	return l.run(ctx, t, func(work context.Context) error {
		// Unlike the driver, the tasks stop as soon as ctx ends.
		tasks, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(work, stop)()
		stats, err := fanout.Run(tasks, config, t.driver, backlog)
		p.stats.Tasks += stats.Tasks
		p.stats.Workers = max(p.stats.Workers, stats.Workers)
		p.taskError = err
		return nil // the invocation continues alone
	})
}
