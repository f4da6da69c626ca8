package node

import (
	"errors"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup"
)

// Outcome is what a process that has coordinated a job knows at its end, even after an error.
type Outcome struct {
	Manifest  *pb.Manifest                     // the last committed one; nil if none is known
	Rolls     map[string]connectors.RollPolicy // of the committed sinks, by name
	SlowSinks map[string]time.Duration         // the delay of each sink that is slow

	// NewLate and NewDead count the late rows and dead letters since this process began to lead.
	NewLate, NewDead int64
	Stalled          time.Duration // how long runs have been failing; 0 after a clean end

	// StopRequested is set after sabot stop, so even a run with --until-idle may have left input unread.
	StopRequested bool

	// AlreadyFinished is set if the start has found nothing to do. StartOverDeletes then is a
	// clause that lists the outputs that --fresh would delete.
	AlreadyFinished  bool
	StartOverDeletes string

	replan *coord.Replan // nil unless the last term has ended for a new plan
}

// finished reports whether the input has ended and all output is published.
func (o Outcome) finished() bool { return o.Manifest.GetFinishedUs() != 0 }

// withFailedResults returns the error of a run, or else one for the failed results of a run that
// has ended by itself. Whoever has started it must learn of them. The job as a whole has not
// failed, so this is not recorded.
func (o Outcome) withFailedResults(flags startup.Flags, err error) error {
	endedByItself := o.finished() || (flags.UntilIdle && !o.StopRequested)
	if err != nil || !endedByItself {
		return err
	}
	var errs []error
	warnings := checkpoint.FailureWarnings(startup.FailuresOfRun(o.Manifest))
	for _, warning := range append(warnings, checkpoint.SinkWarnings(o.Manifest)...) {
		line, _, _ := strings.Cut(warning, "\n") // the summary of the run has the rest
		errs = append(errs, errors.New(line))
	}
	return base.WithKind(base.Invalid, errors.Join(errs...))
}

// counts are the totals of a run at one checkpoint.
type counts struct {
	run        string
	late, dead int64
}

func countsOf(m *pb.Manifest) counts { return counts{m.GetRun(), m.GetLate(), m.GetDead()} }

// slowSinks returns the delay of each sink that is slow, or nil if there is none.
func slowSinks(backlogs []checkpoint.Backlog) (delays map[string]time.Duration) {
	for _, b := range backlogs {
		if !b.Slow() {
			continue
		}
		if delays == nil {
			delays = map[string]time.Duration{}
		}
		delays[b.Sink] = b.Delay
	}
	return delays
}

// rollPolicies returns the policies of the committed sinks, by name.
func rollPolicies(p *plan.Plan) map[string]connectors.RollPolicy {
	policies := map[string]connectors.RollPolicy{}
	for _, n := range p.Nodes {
		if n.Publishes() {
			policies[n.Name] = connectors.OfSink(n.Impl).RollPolicy()
		}
	}
	return policies
}
