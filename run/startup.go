package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/plan"
)

// maxInputPoll is the longest interval between polls for a job's first input.
const maxInputPoll = 5 * time.Second

// shouldAwaitInput reports whether the process should wait for the missing input. If a bounded
// source has none, its path is probably wrong.
func (r *jobProcess) shouldAwaitInput(none *startup.NoInputError) bool {
	bounded := func(source *plan.Node) bool { return startup.DiscovererOf(source) == nil }
	return !r.opt.UntilIdle && !r.opt.Drain && !slices.ContainsFunc(none.Sources, bounded)
}

// awaitInput polls until no source reports missing input. The process is healthy meanwhile, because
// jobs are usually deployed before their first file arrives.
func (r *jobProcess) awaitInput(ctx context.Context, none *startup.NoInputError) error {
	r.started.Store(true)
	r.awaitsInput.Store(true)
	defer r.awaitsInput.Store(false)
	r.opt.Notice("The job is waiting for its first input: " + none.Error())
	req := none.Request
	req.Notice = func(string) {} // the next attempt to start shows them
	reasons := map[string]string{}
	empty := func(n *plan.Node) bool {
		source := n.Name
		_, _, err := n.Impl.(connectors.Source).Describe(ctx, req)
		if !errors.Is(err, connectors.ErrNoInput) {
			return false
		}
		if last := reasons[source]; last != "" && last != err.Error() { // for example, the first file is unreadable
			r.opt.Notice(fmt.Sprintf("Source %q still has no input: %v", source, err))
		}
		reasons[source] = err.Error()
		return true
	}
	var reported time.Time
	for wait := minBackoff; ; wait = min(2*wait, maxInputPoll) {
		if now := r.opt.Clock.Now(); r.opt.metrics != nil && now.Sub(reported) >= reportInterval {
			r.reportWaiting(now)
			reported = now
		}
		if r.opt.Clock.Sleep(ctx, wait) != nil {
			return context.Cause(ctx)
		}
		select {
		case <-r.opt.Abort:
			return ErrAborted
		case <-r.deposed:
			return sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q: another process has taken the job over", r.plan.Job))
		default:
		}
		if !slices.ContainsFunc(none.Sources, empty) {
			return nil
		}
	}
}

// reportWaiting writes the metrics of a healthy idle job, because silence would raise an alarm.
func (r *jobProcess) reportWaiting(now time.Time) {
	err := cloudwatch.Write(r.opt.metrics, r.plan.Job, now, nil, cloudwatch.Health{}.Metrics()...)
	if err != nil {
		r.opt.Log.Warn("could not report metrics", "error", err)
	}
}
