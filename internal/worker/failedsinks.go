package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/objstore"
)

// A permanent error of a sink fails only that sink; see checkpoint.FailedSinks. The publisher reports
// the error, keeps the output, and tries again now and then, because someone may repair the destination.

// The wait between the attempts of a failed sink doubles within these bounds.
const (
	minFailedWait = 5 * time.Second
	maxFailedWait = time.Minute
)

// outputError is an error of one attempt to publish an output, for which only its sink is to blame.
type outputError struct {
	output   *pb.Output
	attempts *attempts
	err      error
}

func (e *outputError) Error() string { return e.err.Error() }

func (e *outputError) Unwrap() error { return e.err }

// blameSink returns the error of an attempt as an *outputError if the job's other results can
// continue despite it. It returns any other error, or nil, unchanged.
func (p *publisher) blameSink(o *pb.Output, a *attempts, err error) error {
	of, _ := errors.AsType[*sinkError](err)
	change, _ := errors.AsType[*connectors.ChangeError](err)
	switch {
	case (of == nil || of.sink != o.Sink) && !errors.Is(err, errPanic):
		return err
	case p.mirrors[o.Sink] != "": // its table is set aside instead
		return err
	case change != nil && !change.Kind.ConcernsColumn(): // the job's bucket may be the one that was restored
		return err
	case lane.RejectionsOf(err) != nil, base.KindOf(err) == base.Corrupt: // as with --on-bad-record fail
		return err
	}
	failure := &outputError{o, a, err}
	if objstore.IsTransient(err) || connectors.IsTransient(err) || base.KindOf(err) == base.Fenced {
		return failure
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if checkpoint.FailedSinks(p.manifest)[o.Sink] != nil { // or each short run would spend its patience again
		return base.WithKind(base.Invalid, failure)
	}
	return failure
}

// failOutput ends the publication of an output after a permanent error. err wraps failure.
func (p *publisher) failOutput(ctx context.Context, failure *outputError, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := failure.output
	p.healthOf(o.Sink).running--
	p.attempted[keyOf(o)] = failure.attempts.mayHaveLetters
	p.postpone(ctx, o, failure.attempts.progress, failure, err)
	p.judge(ctx, o.Sink)
}

// postpone reports that an output cannot be published, and schedules another attempt, which resumes
// from the sink's progress. If no result is left that could advance, it ends the job with fatal.
// The caller holds the lock.
func (p *publisher) postpone(ctx context.Context, o *pb.Output, progress int, cause, fatal error) {
	health := p.healthOf(o.Sink)
	health.failed[keyOf(o)] = progress
	advances := func(n *plan.Node) bool {
		hasFailed := p.health[n.Name] != nil && len(p.health[n.Name].failed) > 0
		return n.IsCatalog() || (n.IsResult() && !hasFailed)
	}
	if !slices.ContainsFunc(p.plan.Nodes, advances) {
		p.fail(fatal)
		return
	}
	key := &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number}
	p.failures = append(p.failures, &pb.FailedOutput{Key: key, Error: checkpoint.StorableError(cause.Error())})
	p.notify()
	if health.isWaiting {
		return
	}
	wait := min(max(minFailedWait, 2*health.wait), maxFailedWait)
	health.isWaiting, health.wait = true, wait
	p.log.Error("a sink cannot publish; its rows wait in the bucket, and the other results continue",
		"sink", o.Sink, "retry_in", wait, "error", cause)
	p.wg.Go(func() {
		if p.clock.Sleep(ctx, wait) == nil {
			p.retryFailed(ctx, health)
		}
	})
}

// retryFailed launches the failed outputs of a sink again.
func (p *publisher) retryFailed(ctx context.Context, health *sinkHealth) {
	p.mu.Lock()
	defer p.mu.Unlock()
	health.isWaiting = false
	for key := range health.failed {
		delete(p.known, key)
	}
	p.next(ctx)
	clear(health.failed)
}
