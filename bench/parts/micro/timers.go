package micro

import (
	"container/heap"
	"math"
	"math/rand/v2"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/window"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/timers"
)

func timerBenchmarks() []Benchmark {
	return []Benchmark{
		nsPer("timers.fire.1M", "timer", benchTimers),
		nsPer("watermark.combine", "call", benchMinWatermark),
		nsPer("watermark.window", "call", benchWindowWatermark),
	}
}

const (
	timerCount = 1_000_000
	timerSpan  = 600_000_000 // ten minutes, in microseconds
	timerStep  = 1_000_000   // a second between watermarks
)

// benchTimers sets a million timers at random times within ten minutes, and fires them in
// one-second watermark steps. The baseline is container/heap.
func benchTimers(bool) (*Comparison, error) {
	r := rand.New(rand.NewPCG(1, 1))
	in := make([]timers.Timer, timerCount)
	for i := range in {
		in[i] = timers.Timer{At: base.Time(r.Int64N(timerSpan)), Slot: uint32(i)}
	}
	set, h := timers.NewSet(), &timerHeap{}
	return &Comparison{
		Sabot: ThreadTime(timerCount, func() error {
			for _, t := range in {
				set.Add(t)
			}
			set.Changes(func(timers.Timer) {})
			return fireAll(func(w base.Time) bool {
				_, _, ok := set.Pop(w)
				return ok
			})
		}),
		Baseline: ThreadTime(timerCount, func() error {
			for _, t := range in {
				heap.Push(h, t)
			}
			return fireAll(func(w base.Time) bool {
				if len(*h) == 0 || (*h)[0].At >= w {
					return false
				}
				heap.Pop(h)
				return true
			})
		}),
	}, nil
}

func fireAll(pop func(base.Time) bool) error {
	n := 0
	for w := base.Time(0); w <= timerSpan; w += timerStep {
		for pop(w) {
			n++
		}
	}
	return expect("timers fired", n, timerCount)
}

// timerHeap implements heap.Interface.
type timerHeap []timers.Timer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool { return h[i].At < h[j].At }

func (h timerHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *timerHeap) Push(x any) { *h = append(*h, x.(timers.Timer)) }

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	*h = (*h)[:last]
	return t
}

const (
	inputs   = 8
	advanced = 1 << 20
)

// benchMinWatermark tracks the minimum of eight watermarks that advance round-robin. The baseline
// is a linear scan.
func benchMinWatermark(bool) (*Comparison, error) {
	tracker := timers.NewTracker(inputs)
	var plain [inputs]base.Time
	ours, theirs := base.Time(0), base.Time(0)
	return &Comparison{
		Sabot: ThreadTime(advanced, func() error {
			for i := range advanced {
				ours++
				tracker.Set(i%inputs, ours)
			}
			watermark, _ := tracker.Set(0, 0)
			return expect("watermark", watermark, ours-inputs+1)
		}),
		Baseline: ThreadTime(advanced, func() error {
			watermark := base.Time(0)
			for i := range advanced {
				theirs++
				plain[i%inputs] = theirs
				watermark = theirs
				for _, w := range plain {
					watermark = min(watermark, w)
				}
			}
			return expect("watermark", watermark, theirs-inputs+1)
		}),
	}, nil
}

// benchWindowWatermark measures a watermark that fires none of a thousand open windows. The
// baseline is a single comparison.
func benchWindowWatermark(bool) (*Comparison, error) {
	in, err := newInput(int64Type, 1000, 0)
	if err != nil {
		return nil, err
	}
	store, err := emptyStore(in.keyFields())
	if err != nil {
		return nil, err
	}
	us := &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}
	out := arrow.NewSchema([]arrow.Field{in.schema.Field(0), {Name: "window_start", Type: us},
		{Name: "window_end", Type: us}, {Name: "n", Type: int64Type}}, nil)
	const size = 1000 * time.Hour
	op, err := window.New(window.Config{
		Name:      "w",
		In:        in.schema,
		Out:       out,
		KeyFields: in.keyFields(),
		Spec: plan.WindowSpec{
			Kind:  plan.TumblingWindow,
			Size:  size,
			Slide: size,
			Aggs:  []sabot.Agg{{Func: plan.CountAgg, Name: "n"}},
		},
	}, operator.Lane{Store: store})
	if err != nil {
		return nil, err
	}
	// Open the windows. All rows belong to the first one, which ends long after the measured
	// watermarks.
	for _, b := range in.batches {
		b.Retain()
		if err := op.Batch(0, b, &collector{}); err != nil {
			return nil, err
		}
	}
	watermark, plain, end := base.Time(0), base.Time(0), base.Time(size.Microseconds())
	fired := &collector{}
	return &Comparison{
		Sabot: ThreadTime(advanced, func() error {
			for range advanced {
				watermark++
				if err := op.Watermark(watermark, fired); err != nil {
					return err
				}
			}
			return expect("rows fired", fired.rows, 0)
		}),
		Baseline: ThreadTime(advanced, func() error {
			due := 0
			for range advanced {
				if plain++; plain >= end {
					due++
					end = math.MaxInt64
				}
			}
			return expect("rows fired", due, 0)
		}),
	}, nil
}
