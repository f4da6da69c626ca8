package sabot

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// EndOfTime is the latest time for which an event-time timer can be set. Such a timer fires once,
// after all others, when a bounded input ends. In an unbounded job it never fires.
var EndOfTime = base.EndOfTime.UTC()

// TimeDomain selects the clock of a timer or a TTL.
type TimeDomain = plan.TimeDomain

// The time domains: the watermark, and the worker's wall clock.
const (
	ByEventTime      = plan.ByEventTime
	ByProcessingTime = plan.ByProcessingTime
)
