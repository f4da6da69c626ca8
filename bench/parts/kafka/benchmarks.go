package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/parts/micro"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
)

// Options selects the measurements and the broker.
type Options struct {
	micro.Options `embed:""`
	Brokers       []string `help:"Kafka brokers on which to create bench-* topics (default: an in-memory broker)." placeholder:"HOST:PORT"`
	Program       []string `kong:"-"` // command that calls Serve
}

const (
	bidCount  = 200 * chunk
	quickBids = 4 * chunk
)

type bench struct {
	brokers []string
	n       int
}

const avroBid = `{"type": "record", "name": "bid", "fields": [
	{"name": "auction", "type": "long"}, {"name": "bidder", "type": "long"}, {"name": "price", "type": "long"},
	{"name": "channel", "type": "string"}, {"name": "url", "type": "string"},
	{"name": "at", "type": {"type": "long", "logicalType": "timestamp-micros"}}, {"name": "extra", "type": "string"}]}`

// Run runs the selected benchmarks.
func Run(ctx context.Context, o Options) (err error) {
	b := &bench{brokers: o.Brokers, n: bidCount}
	if o.Quick {
		b.n = quickBids
	}
	if len(b.brokers) == 0 {
		addr, stop, startErr := startBroker(o.Program)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, stop()) }()
		b.brokers = []string{addr}
	}
	benchmarks := b.latencies()
	for _, f := range []struct {
		name   string
		format formats.Format
	}{
		{"json", formats.JSON{}},
		{"avro", avro.Format{Schema: avroBid}},
	} {
		// Filling a topic is slow, so skip the formats that are not selected.
		names := "kafka." + f.name
		if len(o.Only) > 0 && !slices.ContainsFunc(o.Only, func(only string) bool {
			return strings.HasPrefix(names, only) || strings.HasPrefix(only, names)
		}) {
			continue
		}
		topic := fmt.Sprintf("bench-%s-%d", f.name, time.Now().UnixNano())
		if err := fill(ctx, b.brokers, topic, f.format, b.n); err != nil {
			return err
		}
		source := kafka.Source{Brokers: b.brokers, Topic: topic, Format: f.format, Schema: bids}
		benchmarks = append(benchmarks,
			b.throughput("kafka."+f.name+".read", source, read),
			b.throughput("kafka."+f.name+".window", source, window))
	}
	return micro.Measure(ctx, benchmarks, o.Options)
}

// throughput compares a job that reads a topic with a bare franz-go consumer.
func (b *bench) throughput(name string, source kafka.Source,
	build func(*sabot.Stream, connectors.ImmediateSink)) micro.Benchmark {
	return micro.Benchmark{
		Name:  name,
		Units: []micro.Unit{{Name: "Mrows/s", HigherIsBetter: true}},
		Open: func(bool) (*micro.Comparison, error) {
			return &micro.Comparison{
				Sabot:    rate(b.n, func(ctx context.Context) error { return b.job(ctx, source, build) }),
				Baseline: rate(b.n, func(ctx context.Context) error { return b.client(ctx, source.Topic) }),
			}, nil
		},
	}
}

// rate measures f, which handles n rows, in millions of rows per CPU second.
func rate(n int, f func(context.Context) error) micro.Side {
	return func(ctx context.Context) ([]float64, error) {
		ns, err := micro.ProcessTime(n, func() error { return f(ctx) })(ctx)
		return []float64{1e3 / ns[0]}, err
	}
}

// read decodes and forwards all columns.
func read(bids *sabot.Stream, to connectors.ImmediateSink) { bids.Immediate("out", to) }

// window aggregates the bids of each auction in one-second tumbling windows.
func window(bids *sabot.Stream, to connectors.ImmediateSink) {
	bids.KeyBy("auction").Window(sabot.Tumbling(time.Second)).
		Aggregate("sums", sabot.Count().As("n"), sabot.Sum("price")).Immediate("out", to)
}

// job runs a job and cancels it once it has processed the whole topic.
func (b *bench) job(ctx context.Context, source kafka.Source, build func(*sabot.Stream, connectors.ImmediateSink)) (
	err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	counter := &counter{want: int64(b.n), done: func() { stop(errRead) }}
	job := sabot.NewJob("bench")
	build(job.Source("bids", source, sabot.EventTime("at")), counter)
	_, err = micro.RunJob(ctx, job, time.Second)
	if errors.Is(context.Cause(ctx), errRead) {
		return nil
	}
	return err
}

// errRead is the cancellation cause after the whole topic has been read.
var errRead = errors.New("the topic has been read")

// counter is a sink that calls done once its rows or window counts account for all bids.
type counter struct {
	want, seen int64
	done       func()
}

// Capabilities implements connectors.Sink.
func (*counter) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

// Write implements connectors.ImmediateSink.
func (c *counter) Write(_ context.Context, rows arrow.RecordBatch) error {
	n := rows.NumRows()
	if i := rows.Schema().FieldIndices("n"); len(i) > 0 {
		n = 0
		for _, v := range rows.Column(i[0]).(*array.Int64).Int64Values() {
			n += v
		}
	}
	if atomic.AddInt64(&c.seen, n) >= c.want {
		c.done()
	}
	return nil
}

// client consumes the topic with franz-go and touches every value.
func (b *bench) client(ctx context.Context, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxPartitionBytes(2<<20))
	if err != nil {
		return err
	}
	defer client.Close()
	seen, bytes := 0, 0
	for seen < b.n {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			seen++
			bytes += int(r.Value[0])
		})
	}
	if bytes < 0 {
		return errors.New("unreachable") // so that the values are used
	}
	return nil
}
