package operator

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// ViewTimers returns the view of a process function's timers of one clock.
func (t *StoredTable) ViewTimers() *View {
	k := timerRows{event: t.Name == t.Operator+"."+EventTimers}
	for _, timer := range t.Timers {
		k.names = append(k.names, timer.Name)
	}
	return &View{
		Subkey: []arrow.Field{{Name: "at", Type: types.TimestampTZ}},
		Values: []arrow.Field{{Name: "timer", Type: arrow.BinaryTypes.String}},
		Rows:   k,
	}
}

// timerRows shows the timers of one clock.
type timerRows struct {
	names []string // of all timers of the function, by id
	event bool
}

func (k timerRows) ExpiredBefore(at Instant) base.Time {
	if k.event {
		return at.Watermark
	}
	return base.NoTime
}

// Live implements RowView. It reports whether a timer has yet to fire. An event-time timer fires when the watermark
// exceeds its time; one at the end of time fires with the last watermark.
func (k timerRows) Live(suffix []byte, _ *segment.Rows, _ int, at Instant) bool {
	return len(suffix) == 9 && (!k.event || min(objstate.SuffixTime(suffix), base.EndOfTime-1) >= at.Watermark)
}

func (k timerRows) Suffix(more any) []byte { return objstate.TimeSuffix(base.Time(more.(int64))) }

func (k timerRows) Show(b *batch.Builder, col int, suffix []byte, _ *segment.Rows, _ int, _ Instant) error {
	id := int(suffix[8])
	if id >= len(k.names) {
		return base.WithKind(base.Corrupt, fmt.Errorf("a timer has id %d, but the operator has only %d timers", id,
			len(k.names)))
	}
	b.AppendInt(col, int64(objstate.SuffixTime(suffix)))
	b.AppendString(col+1, k.names[id])
	return nil
}

// The parts of a process function's state that hold timers, by the clock that fires them.
const (
	EventTimers = "timers"
	ClockTimers = "ticks"
)

// EvictEvery is the number of timers after which state may be evicted.
const EvictEvery = 2048
