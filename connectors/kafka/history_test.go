package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// send writes one record with a new client, which knows all current partitions.
func send(t *testing.T, c *kfake.Cluster, r *kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func adminOf(t *testing.T, c *kfake.Cluster) *kadm.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

func recreate(t *testing.T, c *kfake.Cluster) {
	t.Helper()
	admin := adminOf(t, c)
	if _, err := admin.DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
}

func wantChange(t *testing.T, err error, kind connectors.ChangeKind) {
	t.Helper()
	if change, ok := errors.AsType[*connectors.ChangeError](err); !ok || change.Kind != kind {
		t.Fatalf("got %v, want a change of kind %d", err, kind)
	}
}

// readError reads until the reader fails. It must have no rows.
func readError(t *testing.T, s kafka.Source, req connectors.OpenRequest) error {
	t.Helper()
	r, err := s.Open(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	tier.Wait(t, "an error", func() bool {
		var c connectors.Chunk
		if c, err = r.Read(t.Context()); c.Rows != nil {
			t.Fatal("the reader has returned rows")
		}
		return err != nil
	})
	return err
}

func firstSplit(t *testing.T, s kafka.Source) connectors.OpenRequest {
	t.Helper()
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	return connectors.OpenRequest{Env: env, Schema: schema, Split: splits[0]}
}

// A restored cluster has the same topic id and epoch, and may have grown past the position.
func TestRestoredCluster(t *testing.T) {
	original, restored := cluster(t, 1), cluster(t, 1)
	write(t, original, 0, 3)
	write(t, restored, 0, 2)
	write(t, restored, 10, 15)
	readers, _ := open(t, kafka.Source{Brokers: original.ListenAddrs(), Topic: "orders", Schema: numbers})
	s := kafka.Source{Brokers: restored.ListenAddrs(), Topic: "orders", Schema: numbers}
	req := firstSplit(t, s)
	_, req.Position = ids(t, readers["orders/0"], 3)
	err := readError(t, s, req)
	wantChange(t, err, connectors.Diverged)

	gap, _ := errors.AsType[*connectors.Lost](err)
	req.Position = gap.Next
	r, err := s.Open(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, _ := ids(t, r, 4); !slices.Equal(got, []int64{11, 12, 13, 14}) {
		t.Errorf("after the gap, the rows are %v", got)
	}
}

// Producers that stamp records with their event time may repeat a timestamp after a restore.
func TestRestoredClusterWithEqualTimestamps(t *testing.T) {
	original, restored, at := cluster(t, 1), cluster(t, 1), time.Now()
	send(t, original, &kgo.Record{Value: []byte(`{"id":1}`), Timestamp: at})
	send(t, restored, &kgo.Record{Value: []byte(`{"id":2}`), Timestamp: at})
	send(t, restored, &kgo.Record{Value: []byte(`{"id":3}`), Timestamp: at})
	readers, _ := open(t, kafka.Source{Brokers: original.ListenAddrs(), Topic: "orders", Schema: numbers})
	s := kafka.Source{Brokers: restored.ListenAddrs(), Topic: "orders", Schema: numbers}
	req := firstSplit(t, s)
	_, req.Position = ids(t, readers["orders/0"], 1)
	wantChange(t, readError(t, s, req), connectors.Diverged)
}

// answerFetches makes the brokers answer every fetch with the result of edit.
func answerFetches(c *kfake.Cluster, edit func(*kmsg.FetchResponseTopicPartition)) {
	c.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		p := kmsg.NewFetchResponseTopicPartition()
		edit(&p)
		req, resp := r.(*kmsg.FetchRequest), r.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{
			Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p},
		}}
		return resp, nil, true
	})
}

func TestUncleanElection(t *testing.T) {
	c := cluster(t, 1)
	s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers}
	req := firstSplit(t, s)
	req.Position = "5/0"
	answerFetches(c, func(p *kmsg.FetchResponseTopicPartition) { p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = 0, 3 })
	wantChange(t, readError(t, s, req), connectors.Diverged)
}

func TestOnlyTransientErrorsAreRetriedWithoutLimit(t *testing.T) {
	c := cluster(t, 1)
	s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers}
	req := firstSplit(t, s)
	var fetches atomic.Int64
	began := time.Now()
	req.Now = func() time.Time { return began.Add(time.Duration(fetches.Load()) * connectors.Patience) }
	answerFetches(c, func(p *kmsg.FetchResponseTopicPartition) {
		p.ErrorCode = kerr.UnsupportedCompressionType.Code
		if fetches.Add(1) <= 3 {
			p.ErrorCode = kerr.NotLeaderForPartition.Code
		}
	})
	if err := readError(t, s, req); sabot.KindOf(err) != sabot.Invalid || !errors.Is(err, kerr.UnsupportedCompressionType) {
		t.Errorf("the reader has failed with %v", err)
	}
}

// The new topic has fewer partitions at first.
func TestRecreatedSourceTopic(t *testing.T) {
	tier.Integration(t) // a discovery waits 5 s for the old topic
	c, options := cluster(t, 2), run.Options{Bucket: t.TempDir(), UntilIdle: true}
	step := func(with ...sabot.SourceOption) (int64, error) {
		job := sabot.NewJob("recreated")
		job.Source("orders", kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers}, with...).
			Immediate("out", callback.Immediate(func(context.Context, []struct{ ID int64 }) error { return nil }))
		result, err := run.Run(t.Context(), job, options)
		return result.RowsRead, err
	}
	write(t, c, 0, 2)
	if _, err := step(); err != nil {
		t.Fatal(err)
	}
	recreate(t, c)
	write(t, c, 0, 5)
	_, err := step()
	wantChange(t, err, connectors.Replaced)
	if rows, err := step(sabot.SkipLost()); err != nil || rows != 7 {
		t.Errorf("with SkipLost, the job has read %d rows in all: %v", rows, err)
	}
	if _, err := adminOf(t, c).CreatePartitions(t.Context(), 1, "orders"); err != nil {
		t.Fatal(err)
	}
	send(t, c, &kgo.Record{Partition: 1, Value: []byte(`{"id":9}`)})
	if rows, err := step(); err != nil || rows != 8 {
		t.Errorf("after the partition was added, the job has read %d rows in all: %v", rows, err)
	}
}

// The reader itself notices, long before the next discovery.
func TestTopicRecreatedWhileRead(t *testing.T) {
	tier.Integration(t) // the client caches metadata for seconds
	c := cluster(t, 2)
	write(t, c, 0, 1)
	readers, _ := open(t, kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers})
	recreate(t, c)
	for _, r := range readers {
		var err error
		tier.Wait(t, "an error", func() bool {
			var chunk connectors.Chunk
			if chunk, err = r.Read(t.Context()); chunk.Rows != nil {
				chunk.Rows.Release()
			}
			return err != nil
		})
		wantChange(t, err, connectors.Replaced)
	}
}

func TestRecreatedSinkTopic(t *testing.T) {
	c := cluster(t, 1)
	sink := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders"}
	defer sink.Close()
	req := connectors.InspectRequest{Env: env, Schema: numbers}
	recorded, err := sink.Inspect(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	recreate(t, c)
	now, err := sink.Inspect(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	wantChange(t, recorded.Identity.Compare(now.Identity, numbers), connectors.Replaced)
	wantChange(t, sink.Publish(t.Context(), connectors.Output{Identity: recorded.Identity}), connectors.Replaced)
}

// A short run must drop the partitions of a deleted topic before their outage ends the run.
func TestShortRunSkipsADeletedTopic(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := cluster(t, 1, kfake.SeedTopics(2, "orders-eu"))
	send(t, c, &kgo.Record{Value: []byte(`{"id": 1}`)})
	send(t, c, &kgo.Record{Value: []byte(`{"id": 2}`), Topic: "orders-eu"})
	var sum atomic.Int64
	options := run.Options{Bucket: t.TempDir(), UntilIdle: true}
	runOnce := func(want int64) {
		t.Helper()
		source := kafka.Source{Brokers: c.ListenAddrs(), Pattern: "orders.*", Like: struct{ ID int64 }{}}
		job := sabot.NewJob("skips")
		job.Source("orders", source, sabot.SkipLost()).
			Immediate("out", callback.Immediate(func(_ context.Context, rows []struct{ ID int64 }) error {
				for _, row := range rows {
					sum.Add(row.ID)
				}
				return nil
			}))
		if _, err := run.Run(t.Context(), job, options); err != nil || sum.Load() != want {
			t.Fatalf("the ids add up to %d, want %d; the error is %v", sum.Load(), want, err)
		}
	}
	runOnce(3)
	if _, err := adminOf(t, c).DeleteTopic(t.Context(), "orders-eu"); err != nil {
		t.Fatal(err)
	}
	send(t, c, &kgo.Record{Value: []byte(`{"id": 4}`)})
	runOnce(7)
}

// The first rows of a new partition are not late, although the next regular discovery is an hour away.
func TestNewPartitionsHoldTheWatermark(t *testing.T) {
	tier.Integration(t)
	for name, source := range map[string]kafka.Source{"partition": {Topic: "orders"}, "topic": {Pattern: "orders.*"}} {
		t.Run(name, func(t *testing.T) {
			c := cluster(t, 1)
			sale := func(minute int) *kgo.Record {
				return &kgo.Record{Value: fmt.Appendf(nil, `{"at": "2026-01-01T10:%02d:00Z"}`, minute)}
			}
			other := func(minute int) *kgo.Record {
				r := sale(minute)
				if source.Pattern == "" {
					r.Partition = 1
				} else {
					r.Topic = "orders-eu"
				}
				return r
			}
			source.Brokers, source.Like, source.DiscoverEvery = c.ListenAddrs(), struct{ At time.Time }{}, time.Hour
			var mu sync.Mutex
			var counts []string
			job := sabot.NewJob("grows")
			job.Source("orders", source, sabot.EventTime("at")).
				Window(sabot.Tumbling(10*time.Minute)).
				Aggregate("sales", sabot.Count()).
				Immediate("out", callback.Immediate(func(_ context.Context, rows []struct{ Count int64 }) error {
					mu.Lock()
					defer mu.Unlock()
					for _, row := range rows {
						counts = append(counts, fmt.Sprint(row.Count))
					}
					return nil
				}))
			wantCounts := func(want string) {
				t.Helper()
				var got string
				tier.Wait(t, "the windows", func() bool {
					mu.Lock()
					defer mu.Unlock()
					got = strings.Join(counts, " ")
					return len(got) >= len(want)
				})
				if got != want {
					t.Fatalf("the windows have %s rows, want %s", got, want)
				}
			}
			send(t, c, sale(0))
			send(t, c, sale(11))
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			options := run.Options{Bucket: t.TempDir(), Checkpoint: 50 * time.Millisecond}
			running.Go(func() {
				_, err := run.Run(ctx, job, options)
				if ctx.Err() == nil {
					t.Error(err)
				}
			})
			wantCounts("1")
			var err error
			if source.Pattern == "" {
				_, err = adminOf(t, c).UpdatePartitions(t.Context(), 2, "orders")
			} else {
				_, err = adminOf(t, c).CreateTopic(t.Context(), 1, 1, nil, "orders-eu")
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range []*kgo.Record{other(12), sale(21), other(22)} {
				send(t, c, r)
			}
			wantCounts("1 2")
		})
	}
}
