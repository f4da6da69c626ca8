package process

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// After a start, small state is read whole. State with many rows is read key by key, even if it
// takes few bytes.
func TestManyRowsAreNotReadWhole(t *testing.T) {
	fn := processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
		value := sabot.NewValue[bool](p, "value")
		p.OnRow(func(keyed) error {
			value.Put(true)
			return nil
		})
	})
	const wholeRows, wholeBytes = 1 << 18, 16 << 20 // up to which package objstate reads a table whole
	for _, rows := range []int{1000, wholeRows + 1} {
		f := optest.NewFeed(t, justKey, 0)
		d, out := optest.NewDisk(t, f.KeyFields()), &optest.Recorder{T: t}
		op := newProcessOp(t, fn, f, d)
		if err := op.Batch(0, f.Batch(stamped(rows, 10), nil), out); err != nil {
			t.Fatal(err)
		}
		d.Freeze(10)()
		if n := d.Refs[0]["p"][0].Length; n > wholeBytes {
			t.Fatalf("%d rows take %d bytes: that alone is too much to be read whole", rows, n)
		}
		op = newProcessOp(t, fn, f, d)
		if err := op.Batch(0, f.Batch(stamped(10, 10), nil), out); err != nil {
			t.Fatal(err)
		}
		keys, want := op.(*process).keys.Len(), rows
		if rows > wholeRows {
			want = 10
		}
		if keys != want {
			t.Errorf("%d of %d keys are in memory after a batch of 10 keys, want %d", keys, rows, want)
		}
	}
}

// When many timers are due whose keys are not in memory, the keys are looked up together.
func TestDueTimersReadTheirKeysTogether(t *testing.T) {
	const keys = 2000
	fn := processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
		sum := sabot.NewCounter(p, "sum")
		timer := p.Timer("timer", sabot.ByEventTime, func(time.Time) error {
			p.Emit(scriptOut{fmt.Sprint(p.Key()), fmt.Sprint(sum.Get())})
			return nil
		})
		p.OnRow(func(keyed) error {
			sum.Add(p.Key())
			timer.Set(time.UnixMicro(100 + p.Key()%7))
			return nil
		})
	})
	f := optest.NewFeed(t, justKey, 0)
	d, out := optest.NewDisk(t, f.KeyFields()), &optest.Recorder{T: t}
	d.Bound(64 << 20) // all tables are read key by key
	if err := newProcessOp(t, fn, f, d).Batch(0, f.Batch(stamped(keys, 10), nil), out); err != nil {
		t.Fatal(err)
	}
	d.Freeze(10)()
	if err := newProcessOp(t, fn, f, d).Watermark(200, out); err != nil {
		t.Fatal(err)
	}
	if len(out.Rows) != keys {
		t.Errorf("%d timers have fired, want %d", len(out.Rows), keys)
	}
	for _, r := range out.Rows {
		if r.Vals[0] != r.Vals[1] {
			t.Fatalf("key %s has the sum %s", r.Vals[0], r.Vals[1])
		}
	}
	if s := d.Store.Stats(); s.Lookups != keys || s.Blocks > 20 {
		t.Errorf("%d keys were looked up in %d blocks, want %d keys in at most 20", s.Lookups, s.Blocks, keys)
	}
}
