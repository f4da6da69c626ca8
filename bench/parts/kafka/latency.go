package kafka

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/bench/parts/micro"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

const (
	checkpoint = 200 * time.Millisecond
	samples    = 1000                 // measured records per round
	warmUp     = 500                  // records discarded first
	pace       = 2 * time.Millisecond // time between records

	// With shortestCheckpoint, only the bucket limits how often the job commits.
	shortestCheckpoint = time.Millisecond
	// modelSamples spans enough commits to meet a model's slow requests.
	modelSamples = 5 * samples
)

// stamp is a record with the time at which it was written.
type stamp struct{ At int64 }

// latencies returns the benchmarks of jobs that copy a topic.
func (b *bench) latencies() []micro.Benchmark {
	inFolder := func(ctx context.Context, job *sabot.Job) error {
		_, err := micro.RunJob(ctx, job, checkpoint)
		return err
	}
	behind := func(m fault.Model) runner {
		return func(ctx context.Context, job *sabot.Job) error {
			o := run.Options{Store: buckets.Behind(m.WithoutMishaps(), mem.New()), Checkpoint: shortestCheckpoint}
			_, err := run.Run(ctx, job, o)
			return err
		}
	}
	return []micro.Benchmark{
		b.latency("kafka.committed", b.committed, inFolder, samples),
		b.latency("kafka.immediate", b.immediate, inFolder, samples),
		b.latency("kafka.s3", b.committed, behind(fault.S3()), modelSamples),
		b.latency("kafka.express", b.committed, behind(fault.S3Express()), modelSamples),
	}
}

// A runner runs a job in a new bucket, until the context ends.
type runner func(context.Context, *sabot.Job) error

// latency measures the time from producer to consumer for n records, through a job that copies a topic. The
// baseline consumes the input topic directly.
func (b *bench) latency(name string, copies func(*sabot.Stream, string), runJob runner, n int) micro.Benchmark {
	copyTopic := func(ctx context.Context, in, out string) error {
		job := sabot.NewJob("bench")
		copies(job.Source("in", kafka.Source{Brokers: b.brokers, Topic: in, Like: stamp{}}), out)
		err := runJob(ctx, job)
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	return micro.Benchmark{
		Name:  name,
		Units: []micro.Unit{{Suffix: ".p50", Name: "ms"}, {Suffix: ".p99", Name: "ms"}},
		Open: func(bool) (*micro.Comparison, error) {
			return &micro.Comparison{
				Sabot:    func(ctx context.Context) ([]float64, error) { return b.roundTrip(ctx, n, copyTopic) },
				Baseline: func(ctx context.Context) ([]float64, error) { return b.roundTrip(ctx, samples, nil) },
			}, nil
		},
	}
}

// committed copies exactly once.
func (b *bench) committed(in *sabot.Stream, out string) {
	in.Sink("out", &kafka.Sink{Brokers: b.brokers, Topic: out})
}

// immediate copies at least once, without waiting for a checkpoint.
func (b *bench) immediate(in *sabot.Stream, out string) {
	in.Immediate("out", &kafka.Immediate{Brokers: b.brokers, Topic: out})
}

// roundTrip produces to a new topic and returns the p50 and p99 latency of n records in milliseconds.
// If job is not nil, the records pass through it and a second topic.
func (b *bench) roundTrip(ctx context.Context, n int, job func(ctx context.Context, in, out string) error) (
	[]float64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	in := fmt.Sprintf("bench-in-%d", time.Now().UnixNano())
	out := in
	topics := []string{in}
	if job != nil {
		out = in + "-copy"
		topics = append(topics, out)
	}
	if _, err := kadm.NewClient(client).CreateTopics(ctx, partitions, 1, nil, topics...); err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if job == nil {
			return
		}
		if err := job(ctx, in, out); err != nil {
			cancel(err)
		}
	}()
	go func() {
		for tick := time.NewTicker(pace); ctx.Err() == nil; <-tick.C {
			client.Produce(ctx, &kgo.Record{Topic: in, Value: fmt.Appendf(nil, `{"at": %d}`, time.Now().UnixNano())}, nil)
		}
	}()
	times, err := b.consume(ctx, out, n)
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	cancel(nil)
	<-ended
	if err != nil {
		return nil, err
	}
	return []float64{report.Median(times), report.Quantile(times, 0.99)}, nil
}

// consume returns the ages of at least n records on arrival, in milliseconds.
func (b *bench) consume(ctx context.Context, topic string, n int) (times []float64, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var began int64 // Earlier records have waited for the job to start.
	for seen := 0; len(times) < n; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		now := time.Now().UnixNano()
		began = cmp.Or(began, now)
		for _, r := range fetches.Records() {
			var at int64
			if _, err := fmt.Sscanf(string(r.Value), `{"at":%d}`, &at); err != nil {
				return nil, fmt.Errorf("record %s: %w", r.Value, err)
			}
			if seen++; seen > warmUp && at > began {
				times = append(times, float64(now-at)/1e6)
			}
		}
	}
	return times, nil
}
