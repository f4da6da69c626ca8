package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/bench/parts/micro"
	"github.com/sabot-stream/sabot/connectors/kafka"
)

const (
	checkpoint = 200 * time.Millisecond
	samples    = 1000                 // measured records per round
	warmUp     = 500                  // records discarded first
	pace       = 2 * time.Millisecond // time between records
)

// stamp is a record with the time at which it was written.
type stamp struct{ At int64 }

// latency measures the time from producer to consumer through a job that copies a topic. The
// baseline consumes the input topic directly.
func (b *bench) latency(name string, copies func(*sabot.Stream, string)) micro.Benchmark {
	return micro.Benchmark{
		Name:  name,
		Units: []micro.Unit{{Suffix: ".p50", Name: "ms"}, {Suffix: ".p99", Name: "ms"}},
		Open: func(bool) (*micro.Comparison, error) {
			return &micro.Comparison{
				Sabot: func(ctx context.Context) ([]float64, error) {
					return b.roundTrip(ctx, func(ctx context.Context, in, out string) error {
						return b.copy(ctx, in, out, copies)
					})
				},
				Baseline: func(ctx context.Context) ([]float64, error) { return b.roundTrip(ctx, nil) },
			}, nil
		},
	}
}

// copy runs a job that copies a topic until the context ends.
func (b *bench) copy(ctx context.Context, in, out string, copies func(*sabot.Stream, string)) (err error) {
	job := sabot.NewJob("bench")
	copies(job.Source("in", kafka.Source{Brokers: b.brokers, Topic: in, Like: stamp{}}), out)
	_, err = micro.RunJob(ctx, job, checkpoint)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// committed copies exactly once.
func (b *bench) committed(in *sabot.Stream, out string) {
	in.Sink("out", &kafka.Sink{Brokers: b.brokers, Topic: out})
}

// immediate copies at least once, without waiting for a checkpoint.
func (b *bench) immediate(in *sabot.Stream, out string) {
	in.Immediate("out", &kafka.Immediate{Brokers: b.brokers, Topic: out})
}

// roundTrip produces to a new topic and returns the p50 and p99 latency in milliseconds. If job is
// not nil, the records pass through it and a second topic.
func (b *bench) roundTrip(ctx context.Context, job func(ctx context.Context, in, out string) error) ([]float64, error) {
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
	times, err := b.consume(ctx, out)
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

// consume returns the age of each record on arrival, in milliseconds.
func (b *bench) consume(ctx context.Context, topic string) (times []float64, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for seen := 0; len(times) < samples; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		now := time.Now().UnixNano()
		for _, r := range fetches.Records() {
			var at int64
			if _, err := fmt.Sscanf(string(r.Value), `{"at":%d}`, &at); err != nil {
				return nil, fmt.Errorf("record %s: %w", r.Value, err)
			}
			if seen++; seen > warmUp {
				times = append(times, float64(now-at)/1e6)
			}
		}
	}
	return times, nil
}
