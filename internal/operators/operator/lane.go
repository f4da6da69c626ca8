package operator

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
)

// Lane is the environment of an operator in one lane of the engine.
type Lane struct {
	Store *objstate.Store  // keyed state; nil before the first KeyBy
	Now   func() time.Time // processing time
	// Closed is the latest event time at which the input had ended before it went on. The windows that
	// contain this time, or an earlier one, have emitted their results and stay closed. nil: the input
	// has never ended.
	Closed *base.Time
	// Latest returns the latest event time of the job's input once it has ended, or base.NoTime if it is not known: with
	// several groups, each knows only its own splits. nil: as if not known.
	Latest func() base.Time
	// External calls f with what it needs to reach something outside the job, such as a table in which
	// rows are looked up. The context ends when the lane has to stop.
	External func(f func(context.Context, connectors.Env) error) error
	// Filter is the runtime filter of the operator downstream. It is nil unless MaterializeLate is enabled.
	Filter RuntimeFilter
}

// ClosedAt returns Closed, or base.NoTime if the input has never ended.
func (l Lane) ClosedAt() base.Time {
	if l.Closed == nil {
		return base.NoTime
	}
	return *l.Closed
}

// AddSaturating returns t + d for d >= 0. It saturates at base.EndOfTime, and base.NoTime stays unchanged.
func AddSaturating(t, d base.Time) base.Time {
	if t == base.NoTime {
		return t
	}
	return min(t, base.EndOfTime-d) + d
}
