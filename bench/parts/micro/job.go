package micro

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/run"
)

func jobBenchmarks() []Benchmark {
	latencies := []Unit{{Suffix: ".p50", Name: "ms"}, {Suffix: ".p99", Name: "ms"}, {Suffix: ".p999", Name: "ms"}}
	return []Benchmark{
		{Name: "pipeline.window", Units: []Unit{{Name: "krows/s", HigherIsBetter: true}, {Suffix: ".cpu", Name: "ns/row"}},
			Open: benchWindows},
		{Name: "pipeline.interval-join", Units: []Unit{{Name: "ns/row"}}, Open: benchIntervalJoin},
		{Name: "latency.immediate", Units: latencies, Open: func(quick bool) (*Comparison, error) {
			return benchLatency(quick, func(out *sabot.Stream, s *samples) { out.Immediate("out", immediate{s}) })
		}},
		{Name: "latency.committed", Units: latencies, Open: func(quick bool) (*Comparison, error) {
			return benchLatency(quick, func(out *sabot.Stream, s *samples) { out.Sink("out", committed{s}) })
		}},
	}
}

const (
	jobKeys    = 10_000
	windowRows = 144_000_000 // enough for a run of at least five seconds, and thus for several checkpoints
	quickRows  = 500_000
	windowSize = 10 * time.Second
	rowStep    = 20 * time.Microsecond // event time between two rows
	never      = 24 * time.Hour
)

// benchWindows measures checkpoint overhead on a tumbling-window aggregation. It compares one
// checkpoint per second with none, by throughput and by CPU time, which is less sensitive to
// background load.
func benchWindows(quick bool) (*Comparison, error) {
	n := int64(windowRows)
	if quick {
		n = quickRows
	}
	rate := func(checkpoint time.Duration) Side {
		return func(ctx context.Context) ([]float64, error) {
			dropped := &samples{}
			job := sabot.NewJob("windows")
			job.Source("rows", datagen.Source{Rows: n, Splits: 2, Keys: jobKeys, Step: rowStep}, sabot.EventTime("at")).
				KeyBy("key").Window(sabot.Tumbling(windowSize)).
				Aggregate("sums", sabot.Count().As("n"), sabot.Sum("value").As("sum")).Immediate("out",
				immediate{dropped})
			var d time.Duration
			cpu, err := processCPU(func() (err error) {
				d, err = RunJob(ctx, job, checkpoint)
				return err
			})
			return []float64{float64(n) / 1e3 / d.Seconds(), float64(cpu.Nanoseconds()) / float64(n)},
				errors.Join(err, nonZero(dropped.rows))
		}
	}
	return &Comparison{Sabot: rate(time.Second), Baseline: rate(never)}, nil
}

// benchIntervalJoin measures the CPU time of an interval join in which each row has a new key and
// one partner. The baseline joins the same number of rows with a small table of unique keys.
func benchIntervalJoin(quick bool) (*Comparison, error) {
	n := int64(4_000_000)
	if quick {
		n = 4 * jobKeys
	}
	side := func(join func(*sabot.Job) *sabot.Stream) Side {
		return func(ctx context.Context) ([]float64, error) {
			job, out := sabot.NewJob("join"), &samples{}
			join(job).Sink("out", committed{out})
			cpu, err := processCPU(func() error {
				_, err := RunJob(ctx, job, time.Second)
				return err
			})
			return []float64{float64(cpu.Nanoseconds()) / float64(n)}, errors.Join(err, nonZero(out.rows))
		}
	}
	source := func(job *sabot.Job, name string, rows int64, bytes int, opts ...sabot.SourceOption) *sabot.Stream {
		in := datagen.Source{Seed: uint64(bytes), Rows: rows, Splits: 16, Keys: jobKeys, Bytes: bytes, Step: rowStep / 2}
		return job.Source(name, in, append(opts, sabot.EventTime("at"))...)
	}
	payload, value := sabot.Col("a.payload"), sabot.Col("b.value").As("n")
	return &Comparison{
		Sabot: side(func(job *sabot.Job) *sabot.Stream {
			orders, payments := source(job, "a", n/2, 32).KeyBy("row"), source(job, "b", n/2, 0).KeyBy("row")
			return orders.Join("paid", payments, sabot.Within(time.Second), sabot.Columns(payload, value))
		}),
		Baseline: side(func(job *sabot.Job) *sabot.Stream {
			table := source(job, "b", jobKeys, 0, sabot.Unique("row")).KeyBy("row")
			return source(job, "a", n, 32).KeyBy("key").
				Join("enriched", table, sabot.Columns(payload, value, sabot.Col("a.value").As("v"))).
				Filter(sabot.Col("v").Add(sabot.Col("n")).Lt(140))
		}),
	}, nil
}

// RunJob runs a job on a temporary bucket and returns the elapsed time.
func RunJob(ctx context.Context, job *sabot.Job, checkpoint time.Duration) (d time.Duration, err error) {
	dir, err := os.MkdirTemp("", "sabot-bench")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	return wallTime(func() error {
		_, err := run.Run(ctx, job, run.Options{Bucket: dir, Checkpoint: checkpoint})
		return err
	})
}

// samples holds the latencies that a sink has measured.
type samples struct {
	mu   sync.Mutex
	rows int
	from int64 // rows due before this time are ignored, in microseconds
	ages []time.Duration
}

// immediate is a sink that receives rows as they are produced.
type immediate struct{ s *samples }

// Capabilities implements connectors.Sink.
func (immediate) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

// Write implements connectors.ImmediateSink.
func (i immediate) Write(_ context.Context, b arrow.RecordBatch) error {
	i.s.record(b)
	return nil
}

// committed is a sink that receives rows after their commit.
type committed struct{ s *samples }

// Capabilities implements connectors.Sink.
func (committed) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{
		// The rows of each checkpoint are published at once.
		RollBytes: 1,
		RollAge:   time.Millisecond,
	}
}

// Publish implements connectors.Sink.
func (c committed) Publish(_ context.Context, out connectors.Output) error {
	b, err := out.Collect()
	if err != nil {
		return err
	}
	defer b.Release()
	c.s.record(b)
	return nil
}

// One in sampleStride rows has its latency recorded.
const sampleStride = 16

// record samples the time since each row's scheduled creation.
func (s *samples) record(b arrow.RecordBatch) {
	now := time.Now().UnixMicro()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rows += int(b.NumRows())
	at := b.Schema().FieldIndices("created")
	if len(at) == 0 {
		return
	}
	created := ints(b, at[0])
	for i := 0; i < len(created); i += sampleStride {
		if created[i] >= s.from {
			s.ages = append(s.ages, time.Duration(now-created[i])*time.Microsecond)
		}
	}
}

// quantiles returns the quantiles 0.5, 0.99 and 0.999 in milliseconds.
func (s *samples) quantiles() []float64 {
	var out []float64
	for _, q := range []float64{0.5, 0.99, 0.999} {
		out = append(out, report.Quantile(s.ages, q).Seconds()*1e3)
	}
	return out
}
