package process

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

type benchRow struct{ V int64 }

type benchSum struct{ Key, Sum int64 }

// The handler adds to a value and sets a timer for each key and second. The timer emits the value
// and clears it.
func BenchmarkProcess(b *testing.B) {
	for _, c := range []struct {
		name string
		keys int
	}{{"300-keys", 300}, {"100k-keys", 100_000}} {
		in := optest.NewBenchInput(b, types.Int64, c.keys, 10*time.Second, 0)
		fn := processFuncOf(func(p *sabot.Proc[int64, benchRow, benchSum]) {
			sum := sabot.NewValue[int64](p, "sum")
			flush := p.Timer("flush", sabot.ByEventTime, func(time.Time) error {
				s, _ := sum.Get()
				sum.Clear()
				p.Emit(benchSum{p.Key(), s})
				return nil
			})
			p.OnRow(func(r benchRow) error {
				s, _ := sum.Get()
				sum.Put(s + r.V)
				flush.Set(p.Now().Truncate(time.Second).Add(time.Second))
				return nil
			})
		})
		fired := plainProcess(in)
		b.Run(c.name+"/operator", func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				op, out := newProcessOp(b, fn, in.Feed, optest.NewDisk(b, in.Feed.KeyFields())), &optest.Discard{}
				in.Run(b, op, out)
				if out.Rows != fired {
					b.Fatalf("%d timers fired, want %d", out.Rows, fired)
				}
			}
			optest.PerRow(b)
		})
		b.Run(c.name+"/plain-map", func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				if n := plainProcess(in); n != fired {
					b.Fatalf("%d timers fired, want %d", n, fired)
				}
			}
			optest.PerRow(b)
		})
	}
}

// plainProcess does the same with a map of structs and a list of due keys for each second. It
// returns the number of timers that fired.
func plainProcess(in *optest.BenchInput) (fired int) {
	type state struct {
		sum, timer int64
	}
	m := map[int64]state{}
	due := map[int64][]int64{}
	total, next := int64(0), int64(0)
	fire := func(w int64) {
		for ; next < w; next += 1_000_000 {
			for _, key := range due[next] {
				s := m[key]
				total += s.sum
				s.sum = 0
				if s.timer > next {
					m[key] = s
				} else {
					delete(m, key)
				}
				fired++
			}
			delete(due, next)
		}
	}
	for i, key := range in.Keys {
		s := m[key]
		s.sum += in.Values[i]
		if at := in.Times[i] - in.Times[i]%1_000_000 + 1_000_000; at != s.timer {
			s.timer = at
			due[at] = append(due[at], key)
		}
		m[key] = s
		if i%optest.BenchBatch == optest.BenchBatch-1 {
			fire(in.Times[i])
		}
	}
	fire(1 << 40)
	return fired
}
