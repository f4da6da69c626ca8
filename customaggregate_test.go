package sabot_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/sabottest"
)

// The error of an aggregate with unsuitable types or functions names the aggregate and the mistake.
func TestCustomAggregateMistakes(t *testing.T) {
	type total struct{ Cents int64 }
	add := func(acc, v int64) int64 { return acc + v }
	for want, agg := range map[string]sabot.Agg{
		"chan int": sabot.Custom("cents", sabot.Aggregator[int64, chan int, int64]{
			Add:    func(acc chan int, _ int64) chan int { return acc },
			Result: func(acc chan int) int64 { return int64(len(acc)) },
		}),
		"only Acc may be a struct": sabot.Custom("cents", sabot.Aggregator[int64, int64, total]{
			Add: add, Result: func(acc int64) total { return total{acc} },
		}),
		"needs Add and Result": sabot.Custom("cents", sabot.Aggregator[int64, int64, int64]{Add: add}),
		"int32": sabot.Custom("cents", sabot.Aggregator[int32, int64, int64]{
			Add:    func(acc int64, v int32) int64 { return acc + int64(v) },
			Result: func(acc int64) int64 { return acc },
		}),
		"takes a string": sabot.Custom("cents", sabot.Aggregator[string, int64, int64]{
			Add:    func(acc int64, v string) int64 { return acc + int64(len(v)) },
			Result: func(acc int64) int64 { return acc },
		}),
	} {
		job := func() *sabot.Job {
			job := sabot.NewJob("spend")
			job.Source("orders", sabottest.Source[total]()).Aggregate("totals", agg.As("sum")).Final("final").
				Sink("out", sabottest.Sink[struct{ Sum int64 }]())
			return job
		}
		sabottest.Run(t, job, func(h *sabottest.Harness) {
			err := sabottest.WantError(h, sabot.Invalid)
			if err == nil || !strings.Contains(err.Error(), `aggregate "sum" of column "cents"`) ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want one that mentions %q", err, want)
			}
		})
	}
}

// Lanes encode and decode their accumulators concurrently, so they must not share buffers.
func TestCustomAggregateLanesAreIndependent(t *testing.T) {
	type mean struct{ Sum, N int64 }
	f := sabot.Custom("cents", sabot.Aggregator[int64, mean, int64]{
		Add:    func(m mean, v int64) mean { return mean{m.Sum + v, m.N + 1} },
		Result: func(m mean) int64 { return m.Sum / m.N },
	}).Impl.(udf.AggregateFunc)
	var lanes sync.WaitGroup
	for i := range int64(4) {
		lane := f.Open()
		lanes.Go(func() {
			for n := range int64(200_000) {
				want := mean{i, n}
				if got := lane.Decode(string(lane.Append(nil, want))); got != want {
					t.Errorf("the accumulator %v was restored as %v", want, got)
					return
				}
			}
		})
	}
	lanes.Wait()
}
