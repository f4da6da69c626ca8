package process

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

type noted struct{ Note string }

// A handler that takes all rows of a key receives them in order, with the latest of their times;
// keys come in the order of their first rows. Rows that cannot be decoded become dead letters
// alone. If a call fails, all of its rows do, and its changes and output are undone.
func TestRowsOfAKey(t *testing.T) {
	f := optest.NewFeed(t, arrow.NewSchema([]arrow.Field{{Name: "key", Type: types.Int64},
		{Name: "note", Type: arrow.BinaryTypes.String, Nullable: true}}, nil), 0)
	op := newProcessOp(t, processFuncOf(func(p *sabot.Proc[int64, noted, scriptOut]) {
		calls := sabot.NewCounter(p, "calls")
		p.OnRows(func(rows []noted) error {
			calls.Inc()
			var text []string
			for _, r := range rows {
				text = append(text, r.Note)
			}
			p.Emit(scriptOut{fmt.Sprint(p.Key()), fmt.Sprintf("%s in call %d", strings.Join(text, " "), calls.Get())})
			if slices.Contains(text, "bad") {
				return errors.New("asked to fail")
			}
			return nil
		})
	}), f, optest.NewDisk(t, f.KeyFields())).(*process)
	out := &optest.Recorder{T: t}
	row := func(at, key int64, note any) optest.Row { return optest.Row{Time: at, Vals: []any{key, note}} }
	const unread = `column "note" is null, but field Note of process.noted is not a pointer`
	for _, step := range []struct {
		rows       []optest.Row
		sel        []int32
		want, dead []string
	}{
		{rows: []optest.Row{row(3, 7, "a"), row(9, 5, "b"), row(8, 7, "c"), row(2, 7, "d"), row(1, 5, "e")},
			want: []string{"8 [7 a c d in call 1]", "9 [5 b e in call 1]"}},
		{rows: []optest.Row{row(3, 7, nil), row(4, 5, "f"), row(5, 7, "g"), row(6, 7, nil), row(7, 6, nil)},
			want: []string{"6 [7 g in call 2]", "4 [5 f in call 2]"},
			dead: []string{"3 [7 <nil>]: " + unread, "6 [7 <nil>]: " + unread, "7 [6 <nil>]: " + unread}},
		{rows: []optest.Row{row(3, 7, "h"), row(4, 7, nil), row(5, 5, "i"), row(6, 7, "bad"), row(7, 6, "bad")},
			want: []string{"5 [5 i in call 3]"},
			dead: []string{"3 [7 h]: asked to fail", "4 [7 <nil>]: " + unread, "6 [7 bad]: asked to fail",
				"7 [6 bad]: asked to fail"}},
		{rows: []optest.Row{row(3, 7, "j"), row(4, 7, "k"), row(5, 6, "l"), row(6, 7, "m")}, sel: []int32{1, 2, 3},
			want: []string{"6 [7 k m in call 3]", "5 [6 l in call 1]"}},
	} {
		*out = optest.Recorder{T: t}
		if err := op.Batch(0, f.Batch(step.rows, step.sel), out); err != nil {
			t.Fatal(err)
		}
		optest.Same(t, "output", optest.Lines(out.Rows, false), step.want)
		var dead []string
		for i, r := range out.DeadRows {
			dead = append(dead, fmt.Sprint(r, ": ", out.Reasons[i]))
		}
		optest.Same(t, "dead rows", dead, step.dead)
	}
}

// A counter that would overflow fails the call, even if the handler ignores the error: all changes
// of the call are undone.
func TestCounterOverflow(t *testing.T) {
	f := optest.NewFeed(t, justKey, 0)
	op := newProcessOp(t, processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
		n := sabot.NewCounter(p, "n")
		late := p.Timer("late", sabot.ByEventTime, func(time.Time) error {
			n.Add(math.MinInt64)
			n.Add(math.MinInt64)
			return nil
		})
		p.OnRow(func(keyed) error {
			p.Emit(scriptOut{fmt.Sprint(p.Key()), fmt.Sprint(n.Get())})
			n.Add(math.MaxInt64 - 1)
			if n.Get() < 0 {
				return errors.New("it went around")
			}
			late.Set(time.UnixMicro(50))
			return nil
		})
	}), f, optest.NewDisk(t, f.KeyFields())).(*process)
	out := &optest.Recorder{T: t}
	for range 3 {
		if err := op.Batch(0, f.Batch(stamped(1, 10), nil), out); err != nil {
			t.Fatal(err)
		}
	}
	if err := op.Watermark(100, out); err != nil {
		t.Fatal(err)
	}
	const again = `the counter "n" overflows int64: 9223372036854775806 + 9223372036854775806`
	optest.Same(t, "output", optest.Lines(out.Rows, false), []string{"10 [0 0]"})
	optest.Same(t, "reasons", out.Reasons, []string{again, again})
	const timer = `the counter "n" overflows int64: -2 + -9223372036854775808`
	if len(out.DeadKeys) != 1 || !strings.HasSuffix(out.DeadKeys[0], timer) {
		t.Errorf("failed timers: %q, want one: %s", out.DeadKeys, timer)
	}
}

// A key may have any number of timers set. They fire in order.
func TestManyTimersOfAKey(t *testing.T) {
	const n = 100_000
	f := optest.NewFeed(t, justKey, 0)
	var fired []int64
	op := newProcessOp(t, processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
		timer := p.Timer("timer", sabot.ByEventTime, func(at time.Time) error {
			fired = append(fired, at.UnixMicro())
			return nil
		})
		p.OnRow(func(keyed) error {
			for i := range int64(n) {
				timer.Set(time.UnixMicro(100 + i*7919%n)) // 7919 and n are coprime: each time once, out of order
			}
			return nil
		})
	}), f, optest.NewDisk(t, f.KeyFields()))
	out := &optest.Recorder{T: t}
	if err := op.Batch(0, f.Batch(stamped(1, 10), nil), out); err != nil {
		t.Fatal(err)
	}
	if err := op.Watermark(base.EndOfTime, out); err != nil {
		t.Fatal(err)
	}
	if len(fired) != n || !slices.IsSorted(fired) || fired[0] != 100 || fired[n-1] != 100+n-1 {
		t.Errorf("%d timers fired, in order: %t; want %d in order", len(fired), slices.IsSorted(fired), n)
	}
}

// A list may be changed while the handler iterates over it.
func TestListDuringIteration(t *testing.T) {
	for _, opts := range [][]sabot.StateOption{nil, {sabot.TTL(time.Hour)}} {
		f := optest.NewFeed(t, justKey, 0)
		var got []string
		op := newProcessOp(t, processFuncOf(func(p *sabot.Proc[int64, keyed, scriptOut]) {
			list := sabot.NewList[string](p, "list", opts...)
			note := func(what string) {
				for i, v := range list.All() {
					what += fmt.Sprintf(" %d=%s", i, v)
				}
				got = append(got, what)
			}
			p.OnRow(func(keyed) error {
				list.AppendAll("a", "b", "c")
				for i, v := range list.All() {
					list.Append(fmt.Sprint(v, i))
				}
				note("appended:")
				for i := range list.All() {
					for j, v := range list.All() { // nested iteration
						if i == 1 && j == 2 {
							got = append(got, "within: "+v)
						}
					}
				}
				for i := range list.All() {
					if i == 1 {
						list.Clear()
						list.Append("new")
					} else if i > 1 {
						got = append(got, "went on")
					}
				}
				note("cleared:")
				list.Put("x", "y")
				note("put:")
				list.Put()
				note("put nothing:")
				return nil
			})
		}), f, optest.NewDisk(t, f.KeyFields())).(*process)
		if err := op.Batch(0, f.Batch(stamped(1, 10), nil), &optest.Recorder{T: t}); err != nil {
			t.Fatal(err)
		}
		optest.Same(t, "notes", got, []string{"appended: 0=a 1=b 2=c 3=a0 4=b1 5=c2", "within: c", "cleared: 0=new",
			"put: 0=x 1=y", "put nothing:"})
		if n := op.keys.Len(); n != 0 {
			t.Errorf("%d keys are kept by an empty list, want 0", n)
		}
	}
}

// A timer may be cancelled, and set again before the stored one has been read. It must then be set,
// regardless of the order of rows in the segments, and of whether a snapshot has the new one.
func TestTimerSetAgainBeforeLoad(t *testing.T) {
	for _, inSnapshot := range []bool{false, true} {
		f := optest.NewFeed(t, arrow.NewSchema([]arrow.Field{{Name: "key", Type: types.Int64},
			{Name: "set", Type: arrow.FixedWidthTypes.Boolean}}, nil), 0)
		d := optest.NewDisk(t, f.KeyFields())
		type row struct{ Set bool }
		fn := processFuncOf(func(p *sabot.Proc[int64, row, scriptOut]) {
			timer := p.Timer("timer", sabot.ByEventTime, func(at time.Time) error {
				p.Emit(scriptOut{fmt.Sprint(p.Key()), fmt.Sprint(base.TimeOf(at))})
				return nil
			})
			p.OnRow(func(r row) error {
				at := base.Time(100).UTC()
				if r.Set {
					timer.Set(at)
				} else {
					timer.Cancel(at)
				}
				return nil
			})
		})
		out := &optest.Recorder{T: t}
		op := newProcessOp(t, fn, f, d)
		give := func(set bool) {
			t.Helper()
			if err := op.Batch(0, f.Batch([]optest.Row{{Time: 10, Vals: []any{int64(7), set}}}, nil), out); err != nil {
				t.Fatal(err)
			}
		}
		for _, set := range []bool{true, false} {
			give(set)
			d.Freeze(base.NoTime)()
		}
		op = newProcessOp(t, fn, f, d)
		give(true)
		if inSnapshot {
			d.Freeze(base.NoTime)
		}
		if err := op.Watermark(200, out); err != nil {
			t.Fatal(err)
		}
		optest.Same(t, fmt.Sprintf("in a snapshot: %t: fired timers", inSnapshot), optest.Lines(out.Rows, false), []string{"100 [7 100]"})
	}
}
