package objstate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/timers"
)

const timedKeys = 3000

// timerOf returns the time of the only timer of key i, which is also its value. The timers span several
// periods, and some have the same time.
func timerOf(i int) base.Time { return base.Time(1+i*7919%1000) * 200_000 }

// pagedTimers is a store whose timers exceed its row budget.
type pagedTimers struct {
	*Timers
	objects map[string][]byte
	refs    map[string][]Ref
	reads   []Span
}

func newPagedTimers(t *testing.T) *pagedTimers {
	p := &pagedTimers{objects: map[string][]byte{}, refs: map[string][]Ref{}}
	p.restart(t, nil)
	for i := range timedKeys {
		rows := waitingRowsOf(fmt.Sprint(i))
		slot := p.k.Slots(rows.Hashes, rows.Keys, nil, nil)[0]
		p.k.Touch(slot)
		p.k.Cols[0].Ints[slot], p.k.Cols[0].Valid[slot] = int64(timerOf(i)), true
		p.Set(timers.Timer{At: timerOf(i), Slot: slot})
	}
	err := p.k.s.Freeze(base.NoTime, 1).Encode(func(seg []byte, m Meta) error {
		object := fmt.Sprint(len(p.objects))
		p.objects[object] = slices.Clone(seg)
		p.refs[m.Table] = append(p.refs[m.Table], Ref{Object: object, Length: int64(len(seg)), CRC: m.Info.CRC,
			Period: m.Period, Bounds: m.Ranges[0], Rows: int64(m.Info.Rows)})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	p.restart(t, NewMemory(256<<10))
	p.k.s.SpillWith(func() error { return nil }) // the tests change nothing
	return p
}

func (p *pagedTimers) restart(t *testing.T, memory *Memory) {
	s, err := NewStore(Options{
		Ranges:    rowkey.Even(1),
		Watermark: base.NoTime,
		KeyFields: keyFields,
		Memory:    memory,
		Refs:      func() Version { return Version{len(p.objects), func(table string) []Ref { return p.refs[table] }} },
		Fetch: func(spans []Span) (data [][]byte, _ error) {
			p.reads = append(p.reads, spans...)
			for _, x := range spans {
				data = append(data, p.objects[x.Object][x.Off:x.Off+x.N])
			}
			return data, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	keys := s.Keys()
	keys.Values(Spec{Name: "values", Schema: nullable(schema)})
	p.Timers = keys.Timers("timers", false)
}

func TestPrefetchPredictsPagedTimers(t *testing.T) {
	p := newPagedTimers(t)
	var prefetch Prefetch
	prefetch.AddStore(p.k.s)
	if !prefetch.Begin() || p.front == nil {
		t.Fatal("the timers are not paged")
	}
	rows := waitingRowsOf("1", "20", "300", "absent")
	spans, _ := prefetch.Blocks(rows, math.MaxInt64, 0)
	p.reads = nil
	p.k.Slots(rows.Hashes, rows.Keys, nil, nil)
	wantCovered(t, p.reads, spans)
	if p.set.Len() != 3 {
		t.Errorf("three keys have loaded %d timers", p.set.Len())
	}
}

func TestPagedTimersFireOnce(t *testing.T) {
	for _, byKey := range []bool{false, true} {
		p := newPagedTimers(t)
		if byKey {
			p.FireByKey()
		}
		fired := map[string]bool{}
		// The first watermarks reach fewer timers than the row budget.
		for _, now := range []base.Time{10_000_000, 10_000_001, 20_000_000, 130_000_000, base.EndOfTime} {
			var due []removedTimer
			for x, ok := p.Pop(now); ok; x, ok = p.Pop(now) {
				y := p.withKey(x)
				if value := base.Time(p.k.Cols[0].Ints[x.Slot]); value != x.At || x.At >= now || fired[string(y.key)] {
					t.Fatalf("at %d, key %q with the value %d fires for %d", now, y.key, value, x.At)
				}
				fired[string(y.key)], due = true, append(due, y)
				if len(due)%50 == 0 {
					p.k.shrink(math.MaxInt32)
				}
			}
			inOrder := slices.IsSortedFunc(due, func(a, b removedTimer) int { return cmp.Compare(a.At, b.At) })
			if byKey {
				step := due[:min(len(due), int(p.k.s.RowBudget()))]
				inOrder = slices.IsSortedFunc(step, func(a, b removedTimer) int { return cmp.Compare(a.hash, b.hash) })
			}
			want := 0
			for i := range timedKeys {
				if timerOf(i) < now {
					want++
				}
			}
			if len(fired) != want || !inOrder {
				t.Errorf("by key: %t: %d timers have fired at %d, want %d; in order: %t",
					byKey, len(fired), now, want, inOrder)
			}
		}
		if err := p.k.Check(); err != nil {
			t.Error(err)
		}
	}
}
