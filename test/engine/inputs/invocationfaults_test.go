package inputs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// faults makes some of the requests to a bucket fail: before or after they take effect, or without an answer.
type faults struct {
	rand  *rand.Rand
	of    map[fault.Op]int // failures per 1000 requests
	never chan struct{}
}

// renew chooses the kinds of requests that fail from now on, and how often.
func (f *faults) renew() {
	f.of = map[fault.Op]int{}
	for _, op := range []fault.Op{fault.Get, fault.GetRange, fault.Put, fault.PutIf, fault.List, fault.Delete} {
		f.of[op] = []int{0, 0, 100, 500, 1000}[f.rand.IntN(5)]
	}
}

func (f *faults) decide(c fault.Call) fault.Fault {
	if f.rand.IntN(1000) >= f.of[c.Op] {
		return fault.Fault{}
	}
	err := sabot.WithKind(sabot.Retry, errors.New("connection reset"))
	if c.Op == fault.PutIf {
		err = objstore.ErrAmbiguous
	}
	return []fault.Fault{{Before: err}, {After: err}, {Wait: f.never}}[f.rand.IntN(3)]
}

// Invocations end before their deadlines however the bucket fails, and no result is lost or repeated.
func TestInvocationsWithFaults(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Unix(1_700_100_000, 0))) // the rows are not from the future
				r := rand.New(rand.NewPCG(seed, 3))
				f := &faults{rand: rand.New(rand.NewPCG(seed, 4)), never: make(chan struct{})}
				bucket := fault.Wrap(mem.New(), f.decide)
				outputs := &resultsByOutput{of: map[connectors.OutputID][]sum{}}
				d := &daily{size: time.Hour, slide: time.Hour}
				var input days
				job := func() *sabot.Job { return dailyJob(input, sabot.Tumbling(time.Hour), neverLate, outputs) }
				for day := range 6 {
					var rows []runtest.Measure
					for range 1 + r.IntN(2000) {
						at := time.Unix(1_700_000_000+int64(day*10_000+r.IntN(20_000)), 0).UTC()
						rows = append(rows, runtest.Measure{At: at, Meter: string(rune('a' + r.IntN(3))), Value: 1})
					}
					input = append(input, rows)
					d.add(rows)
					f.renew()
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(500+r.IntN(10_000))*time.Millisecond)
					res, err := run.Invoke(ctx, job(), run.Options{Store: fault.Shared(bucket), Rate: 1000, Checkpoint: 100 * time.Millisecond, Lanes: 2})
					if ctx.Err() != nil {
						t.Errorf("invocation %d ended after its deadline with %+v, %v", day, res, err)
					}
					cancel()
				}
				clear(f.of)
				if res, err := run.Run(t.Context(), job(), run.Options{Store: bucket}); err != nil || !res.Finished {
					t.Fatalf("the job ended with %+v, %v", res, err)
				}
				d.end()
				d.check(t, 6, outputs)
			})
		})
	}
}
