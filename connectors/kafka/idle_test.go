package kafka_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// A window fires although most partitions are empty, and all of them become idle at the same time.
func TestIdleTopic(t *testing.T) {
	type sale struct {
		At   time.Time
		Shop string
	}
	type count struct{ Count int64 }
	c := cluster(t, 4)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, hour := range []string{"10", "11"} {
		r := &kgo.Record{Topic: "orders", Value: []byte(`{"at": "2026-01-01T` + hour + `:00:00Z", "shop": "a"}`)}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), tier.Timeout)
	defer stop()
	fired := errors.New("the window has fired")
	ctx, cancel := context.WithCancelCause(ctx)
	job := sabot.NewJob("idle")
	job.Source("orders", kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Like: sale{}},
		sabot.EventTime("at", sabot.IdleAfter(100*time.Millisecond))).
		KeyBy("shop").
		Window(sabot.Tumbling(time.Hour)).
		Aggregate("sales", sabot.Count()).
		Immediate("out", callback.Immediate(func(context.Context, []count) error {
			cancel(fired)
			return nil
		}))
	_, err = run.Run(ctx, job, run.Options{Bucket: t.TempDir(), Checkpoint: 50 * time.Millisecond})
	if !errors.Is(err, fired) {
		t.Errorf("the job ended with %v before its window fired", err)
	}
}

// A run ends at the last stable offset, and the next run reads the transaction once it is committed.
func TestUntilIdleWithOpenTransaction(t *testing.T) {
	c := cluster(t, 1)
	write(t, c, 0, 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.TransactionalID("open"),
		kgo.TransactionTimeout(2*tier.Timeout))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	ctx, stop := context.WithTimeout(t.Context(), tier.Timeout)
	defer stop()
	record := &kgo.Record{Topic: "orders", Value: []byte(`{"id": 1}`)}
	if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(ctx, record).FirstErr()); err != nil {
		t.Fatal(err)
	}
	options := run.Options{Bucket: t.TempDir(), UntilIdle: true}
	wantRows := func(want int64) {
		t.Helper()
		job := sabot.NewJob("open")
		job.Source("orders", kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers}).
			Immediate("out", callback.Immediate(func(context.Context, []struct{ ID int64 }) error { return nil }))
		if result, err := run.Run(ctx, job, options); err != nil || result.RowsRead != want {
			t.Fatalf("the job has read %d rows, want %d: %v", result.RowsRead, want, err)
		}
	}
	wantRows(1)
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	wantRows(2)
}

// The first rows of a partition may arrive just after a short run.
func TestShortRunWaitsForEmptyPartitions(t *testing.T) {
	type sale struct{ At time.Time }
	c := cluster(t, 4)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var sales atomic.Int64
	bucket := t.TempDir()
	for partition := range int32(4) {
		for _, hour := range []string{"10", "11"} {
			r := &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(`{"at": "2026-01-01T` + hour + `:00:00Z"}`)}
			if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		job := sabot.NewJob("empty")
		job.Source("orders", kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Like: sale{}}, sabot.EventTime("at")).
			KeyBy("at").Window(sabot.Tumbling(time.Hour)).Aggregate("sales", sabot.Count()).
			Immediate("out", callback.Immediate(func(_ context.Context, rows []struct{ Count int64 }) error {
				for _, row := range rows {
					sales.Add(row.Count)
				}
				return nil
			}))
		if _, err := run.Run(t.Context(), job, run.Options{Bucket: bucket, UntilIdle: true, Lanes: 4}); err != nil {
			t.Fatal(err)
		}
	}
	if sales.Load() != 4 {
		t.Errorf("the first hour has %d sales, want one of each partition", sales.Load())
	}
}
