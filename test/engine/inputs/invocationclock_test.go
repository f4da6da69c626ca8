package inputs

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// Timers and windows that have come due by the clock since the last invocation fire in the next one, also if there is
// no new input.
func TestClockBetweenInvocations(t *testing.T) {
	type result struct {
		Meter string
		Sum   int64
	}
	for name, build := range map[string]func(rows *sabot.Keyed) *sabot.Stream{
		"a timer": func(rows *sabot.Keyed) *sabot.Stream {
			return sabot.Process(rows, "wait", func(p *sabot.Proc[string, runtest.Measure, result]) {
				last := sabot.NewValue[int64](p, "last", sabot.TTL(time.Hour), sabot.TTLClock(sabot.ByProcessingTime))
				wake := p.Timer("wake", sabot.ByProcessingTime, func(time.Time) error {
					v, _ := last.Get()
					p.Emit(result{p.Key(), v})
					return nil
				})
				p.OnRow(func(m runtest.Measure) error {
					last.Put(m.Value)
					wake.Set(time.Now().Add(20 * time.Minute))
					return nil
				})
			})
		},
		"a window": func(rows *sabot.Keyed) *sabot.Stream {
			return rows.Window(sabot.Tumbling(20*time.Minute).ByClock()).Aggregate("sums", sabot.Sum("value").As("sum")).
				Select(sabot.Col("meter"), sabot.Col("sum"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				outputs, bucket := map[connectors.OutputID][]result{}, mem.New()
				var input days
				invocation := func(want int) {
					t.Helper()
					job := sabot.NewJob("clock")
					build(job.Source("days", input, sabot.EventTime("at")).KeyBy("meter")).
						Sink("out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []result) error {
							outputs[id] = rows
							return nil
						}))
					if res, err := run.Invoke(t.Context(), job, run.Options{Store: bucket}); err != nil || res.End != run.InvocationIdle {
						t.Fatalf("the invocation ended with %+v, %v", res, err)
					}
					sum := int64(0)
					for _, rows := range outputs {
						for _, r := range rows {
							sum += r.Sum
						}
					}
					if sum != int64(want) {
						t.Errorf("after %d days, the results add up to %d, want %d", len(input), sum, want)
					}
				}
				for day := range 5 {
					input = append(input, []runtest.Measure{{At: time.Now(), Meter: "a", Value: 1}, {At: time.Now(), Meter: "b", Value: 1}})
					invocation(2 * day)
					time.Sleep(40 * time.Minute)
					invocation(2*day + 2)
				}
			})
		})
	}
}

// A row that has arrived while the job was stopped cancels a timer that has come due meanwhile, although the job takes
// several checkpoints to reach that row.
func TestTimersWaitForTheInputAtTheStart(t *testing.T) {
	const order, payment, other = 1, 2, 3
	type unpaid struct{ Meter string }
	remind := func(p *sabot.Proc[string, runtest.Measure, unpaid]) {
		due := sabot.NewValue[time.Time](p, "due")
		wake := p.Timer("wake", sabot.ByProcessingTime, func(time.Time) error {
			p.Emit(unpaid{p.Key()})
			return nil
		})
		p.OnRow(func(m runtest.Measure) error {
			switch m.Value {
			case payment:
				at, _ := due.Get()
				wake.Cancel(at)
			case order:
				due.Put(m.At.Add(20 * time.Minute))
				wake.Set(m.At.Add(20 * time.Minute))
			}
			return nil
		})
	}
	synctest.Test(t, func(t *testing.T) {
		outputs, bucket := map[connectors.OutputID][]unpaid{}, mem.New()
		input := days{{{At: time.Now(), Meter: "a", Value: order}, {At: time.Now(), Meter: "b", Value: order}}}
		runUntilIdle := func() {
			job := sabot.NewJob("clock")
			sabot.Process(job.Source("days", input).KeyBy("meter"), "remind", remind).
				Sink("out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []unpaid) error {
					outputs[id] = rows
					return nil
				}))
			o := run.Options{Store: bucket, UntilIdle: true, Lanes: 3, Rate: 10, Checkpoint: time.Second}
			if _, err := run.Run(t.Context(), job, o); err != nil {
				t.Fatal(err)
			}
		}
		runUntilIdle()
		backlog := slices.Repeat([]runtest.Measure{{At: time.Now(), Meter: "c", Value: other}}, 50)
		input = append(input, append(backlog, runtest.Measure{At: time.Now(), Meter: "a", Value: payment}))
		time.Sleep(time.Hour)
		runUntilIdle()
		if got := slices.Concat(slices.Collect(maps.Values(outputs))...); !slices.Equal(got, []unpaid{{"b"}}) {
			t.Errorf("the unpaid orders are %v, want only b", got)
		}
	})
}
