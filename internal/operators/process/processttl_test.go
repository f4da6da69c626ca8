package process

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// remembers keeps an entry for each row, and emits the number of live entries for each row and at
// the end.
func remembers(p *sabot.Proc[int64, keyed, scriptOut]) {
	seen := sabot.NewMap[time.Time, int64](p, "seen", sabot.TTL(100*time.Microsecond))
	last := sabot.NewValue[int64](p, "last", sabot.TTL(100*time.Microsecond))
	logCalls := func(when string) error {
		_, ok := last.Get()
		p.Emit(scriptOut{fmt.Sprint(p.Key()), fmt.Sprint(when, seen.Len(), ok)})
		return nil
	}
	end := p.Timer("end", sabot.ByEventTime, func(time.Time) error { return logCalls("end ") })
	p.OnRow(func(keyed) error {
		seen.Put(p.Now(), 1)
		if p.Now().UnixMicro() < 1000 {
			last.Put(1)
		}
		end.Set(sabot.EndOfTime)
		return logCalls("row ")
	})
}

// Timers for the end of time do not see state that had expired before, whether or not a sweep has removed it.
func TestExpiredStateIsGoneAtTheEnd(t *testing.T) {
	const keys = 3 * operator.SweepSlots // more than one sweep removes
	for _, watermarks := range []int{0, 1, 10} {
		f := optest.NewFeed(t, justKey, 0)
		op := newProcessOp(t, processFuncOf(remembers), f, optest.NewDisk(t, f.KeyFields())).(*process)
		out := &optest.Recorder{T: t}
		for _, at := range []int64{10, 5000} {
			if err := op.Batch(0, f.Batch(stamped(keys, at), nil), out); err != nil {
				t.Fatal(err)
			}
			for i := range watermarks {
				if err := op.Watermark(base.Time(at-int64(watermarks-i)), out); err != nil {
					t.Fatal(err)
				}
			}
		}
		out.Rows = nil
		if err := op.Watermark(base.EndOfTime, out); err != nil {
			t.Fatal(err)
		}
		if len(out.Rows) != keys {
			t.Fatalf("%d timers fired, want %d", len(out.Rows), keys)
		}
		for _, r := range out.Rows {
			if got := r.Vals[1]; got != "end 1 false" {
				t.Fatalf("%d watermarks: key %v has %q, want %q", watermarks, r.Vals[0], got, "end 1 false")
			}
		}
	}
}
