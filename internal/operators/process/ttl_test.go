package process

import (
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
)

// keeping is a process function that stores a value, a map entry and a list element with the given
// options.
func keeping(opts ...sabot.StateOption) udf.ProcessFunc {
	return processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
		value := sabot.NewValue[int64](p, "value", opts...)
		entries := sabot.NewMap[int64, string](p, "map", opts...)
		list := sabot.NewList[bool](p, "list", opts...)
		p.OnRow(func(keyed) error {
			value.Put(1)
			entries.Put(p.Key(), "one")
			list.Append(true)
			return nil
		})
	})
}

// Batches alone eventually sweep all state that has expired by processing time, without any
// watermark.
func TestBatchesSweepByProcessingTime(t *testing.T) {
	const keys = 4 * operator.SweepSlots
	f := optest.NewFeed(t, justKey, 0)
	clock := base.Time(1_000_000)
	op := newTimedProcessOp(t, keeping(sabot.TTL(time.Minute), sabot.TTLClock(sabot.ByProcessingTime)), f,
		optest.NewDisk(t, f.KeyFields()),
		func() time.Time { return clock.UTC() }).(*process)
	out := &optest.Recorder{T: t}
	if err := op.Batch(0, f.Batch(stamped(keys, 10), nil), out); err != nil {
		t.Fatal(err)
	}
	for i, later := range []base.Time{59_999_999, 1} {
		clock += later
		for range keys/operator.SweepSlots + 1 {
			if err := op.Batch(0, f.Batch(nil, nil), out); err != nil {
				t.Fatal(err)
			}
		}
		if got, want := op.keys.Len(), []int{keys, 0}[i]; got != want {
			t.Errorf("%d keys are left %s after they were written, want %d", got,
				(clock - 1_000_000).UTC().Sub(time.Unix(0, 0)), want)
		}
	}
}

// The times of last use must never be read by another clock than they were written by. Maps and
// lists therefore refuse stored state of the other clock. Values have columns of their own, and
// package change refuses such a job before anything is read.
func TestTTLOfAnotherClock(t *testing.T) {
	byEvent := []sabot.StateOption{sabot.TTL(time.Hour)}
	byClock := []sabot.StateOption{sabot.TTL(time.Hour), sabot.TTLClock(sabot.ByProcessingTime)}
	entries := func(opts ...sabot.StateOption) udf.ProcessFunc {
		return processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
			entries := sabot.NewMap[int64, string](p, "state", opts...)
			p.OnRow(func(keyed) error {
				entries.Put(p.Key(), "one")
				return nil
			})
		})
	}
	list := func(opts ...sabot.StateOption) udf.ProcessFunc {
		return processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
			list := sabot.NewList[bool](p, "state", opts...)
			p.OnRow(func(keyed) error {
				list.Append(true)
				return nil
			})
		})
	}
	for name, c := range map[string]struct {
		fn      func(...sabot.StateOption) udf.ProcessFunc
		was, is []sabot.StateOption
	}{
		"a map from event time to processing time":  {entries, byEvent, byClock},
		"a map from processing time to event time":  {entries, byClock, byEvent},
		"a list from event time to processing time": {list, byEvent, byClock},
		"a list from processing time to event time": {list, byClock, byEvent},
	} {
		t.Run(name, func(t *testing.T) {
			f := optest.NewFeed(t, justKey, 0)
			d := optest.NewDisk(t, f.KeyFields())
			now := func() time.Time { return time.Unix(5, 0) }
			out := &optest.Recorder{T: t}
			batch := func(fn udf.ProcessFunc, rows int) (op *process, err error) {
				op = newTimedProcessOp(t, fn, f, d, now).(*process)
				defer func() {
					if v := recover(); v != nil {
						var ok bool
						if err, ok = v.(*objstate.StorageError); !ok {
							panic(v)
						}
					}
				}()
				return op, op.Batch(0, f.Batch(stamped(rows, 10), nil), out)
			}
			if _, err := batch(c.fn(c.was...), 3); err != nil {
				t.Fatal(err)
			}
			d.Freeze(10)()
			_, err := batch(c.fn(c.is...), 0)
			if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), `column "used`) {
				t.Errorf("reading the state returned %v, want an error of kind invalid that names the column", err)
			}
			op, err := batch(c.fn(c.was...), 0)
			if err != nil {
				t.Fatalf("reading the state with its own clock: %v", err)
			}
			if n := op.keys.Len(); n != 3 {
				t.Errorf("%d keys are kept, want 3", n)
			}
		})
	}
}
