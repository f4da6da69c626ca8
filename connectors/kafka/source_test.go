package kafka_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var orders = arrow.NewSchema([]arrow.Field{
	{Name: "id", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "shop", Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: kafka.KeyColumn, Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: kafka.PartitionColumn, Type: arrow.PrimitiveTypes.Int32, Nullable: true},
}, nil)

var numbers = arrow.NewSchema([]arrow.Field{{Name: "id", Type: arrow.PrimitiveTypes.Int64, Nullable: true}}, nil)

// cluster starts an in-process cluster with a topic.
func cluster(t testing.TB, partitions int32, options ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(append(options, kfake.NumBrokers(2), kfake.SeedTopics(partitions, "orders"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// write writes orders from one number to another, each to the partition of its number.
func write(t testing.TB, c *kfake.Cluster, from, to int) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	n := len(c.PartitionInfos("orders"))
	for i := from; i < to; i++ {
		r := &kgo.Record{Topic: "orders", Partition: int32(i % n), Key: fmt.Append(nil, "k", i),
			Value: fmt.Appendf(nil, `{"id": %d, "shop": "shop %d"}`, i, i%7), Timestamp: time.UnixMilli(int64(i) * 1000)}
		client.Produce(t.Context(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestSource(t *testing.T) {
	const rows, partitions = 200, 3
	c := cluster(t, partitions)
	write(t, c, 0, rows)
	b := array.NewRecordBuilder(memory.DefaultAllocator, orders)
	defer b.Release()
	for p := range partitions {
		for i := p; i < rows; i += partitions {
			b.Field(0).(*array.Int64Builder).Append(int64(i))
			b.Field(1).(*array.StringBuilder).Append(fmt.Sprint("shop ", i%7))
			b.Field(2).(*array.StringBuilder).Append(fmt.Sprint("k", i))
			b.Field(3).(*array.Int32Builder).Append(int32(p))
		}
	}
	want := b.NewRecordBatch()
	defer want.Release()
	conntest.Source(t, func() connectors.Source {
		return kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders}
	}, want)
}

// open opens the splits of a source, each at its start.
func open(t *testing.T, s kafka.Source) (map[connectors.SplitID]connectors.Reader, *arrow.Schema) {
	t.Helper()
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	readers := map[connectors.SplitID]connectors.Reader{}
	for _, sp := range splits {
		r, err := s.Open(t.Context(), connectors.OpenRequest{Env: env, Schema: schema, Split: sp})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := r.Close(); err != nil {
				t.Error(err)
			}
		})
		readers[sp.ID] = r
	}
	return readers, schema
}

var env = connectors.Env{Job: "job", Run: "run", Now: time.Now}

// ids reads n rows, and returns the values of their first column and the position after them.
func ids(t *testing.T, r connectors.Reader, n int) (ids []int64, at connectors.Position) {
	t.Helper()
	tier.Wait(t, fmt.Sprint(n, " rows"), func() bool {
		c, err := r.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		at = c.After
		if c.Rows != nil {
			ids = append(ids, c.Rows.Column(0).(*array.Int64).Int64Values()...)
			c.Rows.Release()
		}
		return len(ids) >= n
	})
	return ids, at
}

// A position that retention has passed is an error with the number of lost rows.
func TestLostRows(t *testing.T) {
	c := cluster(t, 1)
	write(t, c, 0, 100)
	s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders}
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.DeleteRecords("orders", 0, 60); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		at   connectors.Position
		want connectors.Lost
	}{
		{"10/0", connectors.Lost{After: "10/0", Next: "60/-1", Rows: 50}},
		{"200/0", connectors.Lost{After: "200/0", Next: "100/-1", Rows: -1}}, // the log was truncated
	} {
		r, err := s.Open(t.Context(),
			connectors.OpenRequest{Env: env, Schema: schema, Split: splits[0], Position: test.at})
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = r.Read(t.Context())
		}
		var lost *connectors.Lost
		if !errors.As(err, &lost) || *lost != test.want {
			t.Errorf("Read after %s: error %v, want %+v", test.at, err, test.want)
		}
		if lag := r.(connectors.Lagger).Lag(); lag.Empty() {
			t.Errorf("after lost rows the lag is %+v, so the partition would count as idle", lag)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Nothing is left after the end of an aborted transaction, although its records and its marker have
// offsets. Behind an open transaction, more may follow.
func TestLagBehindTransactions(t *testing.T) {
	c := cluster(t, 1)
	write(t, c, 0, 5)
	readers, _ := open(t, kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders})
	r := readers["orders/0"]
	ids(t, r, 5)
	writer, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.TransactionalID("writer"),
		kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if err := writer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := writer.ProduceSync(t.Context(), kgo.StringRecord("{}")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	await := func(what string, want func(connectors.Lag) bool) {
		t.Helper()
		tier.Wait(t, "the lag for: "+what, func() bool {
			chunk, err := r.Read(t.Context())
			if err != nil || chunk.Rows != nil {
				t.Fatalf("Read returned rows %v, error %v", chunk.Rows, err)
			}
			return want(r.(connectors.Lagger).Lag())
		})
	}
	await("open transaction", func(l connectors.Lag) bool { return l.Rows == 0 && l.Uncommitted })
	if err := writer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	await("aborted transaction", func(l connectors.Lag) bool { return l == connectors.Lag{} })
	c.Close()
	await("no broker", func(l connectors.Lag) bool { return l.Rows == -1 && !l.Empty() })
}

// Readers follow partitions to other brokers.
func TestLeadersMove(t *testing.T) {
	c := cluster(t, 4)
	readers, _ := open(t, kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders})
	for round := range 5 {
		write(t, c, round*40, round*40+40)
		for id, r := range readers {
			got, _ := ids(t, r, 10)
			if len(got) != 10 || got[0]/40 != int64(round) {
				t.Errorf("split %s: rows %v, want ten of round %d", id, got, round)
			}
		}
		c.ShufflePartitionLeaders()
	}
}

// withoutLayout removes the checksum of the partitions from a position.
func withoutLayout(at connectors.Position) connectors.Position {
	text, _, _ := strings.Cut(string(at), "#")
	return connectors.Position(text)
}

func TestStart(t *testing.T) {
	c := cluster(t, 2)
	write(t, c, 0, 40)
	for _, test := range []struct {
		name  string
		start kafka.Start
		want  map[connectors.SplitID]connectors.Position
	}{
		{"earliest", kafka.Earliest, map[connectors.SplitID]connectors.Position{"orders/0": "0/-1", "orders/1": "0/-1"}},
		{"latest", kafka.Latest, map[connectors.SplitID]connectors.Position{"orders/0": "20/-1", "orders/1": "20/-1"}},
		{"time", kafka.Since(time.Unix(11, 0)),
			map[connectors.SplitID]connectors.Position{"orders/0": "6/-1", "orders/1": "5/-1"}},
		{"time after the end", kafka.Since(time.Unix(1000, 0)),
			map[connectors.SplitID]connectors.Position{"orders/0": "20/-1", "orders/1": "20/-1"}},
		{"offsets", kafka.At(map[int32]int64{1: 7}),
			map[connectors.SplitID]connectors.Position{"orders/0": "0/-1", "orders/1": "7/-1"}},
	} {
		s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders, Start: test.start}
		_, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
		if err != nil {
			t.Errorf("%s: %v", test.name, err)
			continue
		}
		got := map[connectors.SplitID]connectors.Position{}
		for _, sp := range splits {
			got[sp.ID] = withoutLayout(sp.Start)
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s: positions (-want +got):\n%s", test.name, diff)
		}
	}
}

func TestDiscoverer(t *testing.T) {
	c := cluster(t, 2)
	write(t, c, 0, 10)
	topics := 0
	conntest.Discoverer(t, func() connectors.Discoverer {
		return kafka.Source{Brokers: c.ListenAddrs(), Pattern: "orders.*", Schema: numbers, Start: kafka.Latest}
	}, func(t *testing.T) arrow.RecordBatch {
		topics++
		topic := fmt.Sprint("orders-", topics)
		if err := c.CreateTopic(topic, 1, nil); err != nil {
			t.Fatal(err)
		}
		client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic(topic))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		b := array.NewRecordBuilder(memory.DefaultAllocator, numbers)
		defer b.Release()
		for i := range 20 {
			if err := client.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprintf(`{"id": %d}`, i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			b.Field(0).(*array.Int64Builder).Append(int64(i))
		}
		return b.NewRecordBatch()
	})
}

// New partitions and topics are found, and begin at their first record wherever the job began.
func TestDiscover(t *testing.T) {
	c := cluster(t, 1)
	write(t, c, 0, 3)
	s := kafka.Source{Brokers: c.ListenAddrs(), Pattern: "ord.*", Schema: orders, Start: kafka.Latest}
	_, known, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.CreatePartitions(t.Context(), 1, "orders"); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"order-lines", "reorders"} {
		if err := c.CreateTopic(topic, 1, nil); err != nil {
			t.Fatal(err)
		}
	}
	found, err := s.Discover(t.Context(), connectors.DiscoverRequest{Env: env, Known: connectors.Known{Splits: known}})
	if err != nil {
		t.Fatal(err)
	}
	got := map[connectors.SplitID]connectors.Position{}
	for _, sp := range found.Splits {
		got[sp.ID] = withoutLayout(sp.Start)
	}
	want := map[connectors.SplitID]connectors.Position{"orders/0": "0/-1", "orders/1": "0/-1", "order-lines/0": "0/-1"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("splits (-want +got):\n%s", diff)
	}
}

// The positions of checkpoints are the offsets of a consumer group.
func TestCommittedOffsetsAreVisible(t *testing.T) {
	c := cluster(t, 1)
	write(t, c, 0, 10)
	readers, _ := open(t, kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders})
	_, at := ids(t, readers["orders/0"], 10)
	readers["orders/0"].(connectors.CommitListener).Committed(at)
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	if _, err := c.WaitGroupInfo(ctx, "sabot-job", func(g *kfake.GroupInfo) bool {
		return g != nil && g.Commits["orders"][0].Offset == 10
	}); err != nil {
		t.Errorf("group sabot-job has %+v: %v", c.GroupInfo("sabot-job"), err)
	}
}

// A reader resumes between any two rows of a record.
func TestBatchedMessages(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte(`[{"id":3},{"id":"bad"},{"id":4}]`))
	w.Close()
	c := cluster(t, 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, value := range []string{`{"id":1}{"id":2}`, `[]`, packed.String(), packed.String()[:20], `{"id":5}`} {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: numbers}
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	var at connectors.Position
	for want := int64(1); want <= 5; want++ {
		r, err := s.Open(t.Context(),
			connectors.OpenRequest{Env: env, Schema: schema, Split: splits[0], Position: at, MaxRows: 1})
		if err != nil {
			t.Fatal(err)
		}
		var got []int64
		if got, at = ids(t, r, 1); len(got) != 1 || got[0] != want {
			t.Errorf("rows %v before %q, want %d", got, at, want)
		}
		r.Close()
	}
}

// A binary key may look like digits, and CSV is decoded even if the job prunes a column.
func TestBinaryKeysAndPrunedCSV(t *testing.T) {
	brokers, ctx := cluster(t, 1).ListenAddrs(), t.Context()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	key := nestedtest.Row(kafka.KeyColumn, "int64", "3544952156018063160")
	record := &kgo.Record{Topic: "orders", Key: nestedtest.Encode(t, formats.Binary{}, key)[0], Value: []byte("1,a")}
	schema := arrow.NewSchema(append(orders.Fields()[:2], key.Schema().Field(0)), nil)
	s := kafka.Source{Brokers: brokers, Topic: "orders", Format: formats.CSV{}, KeyFormat: formats.Binary{}, Schema: schema}
	env := connectors.Env{Job: "j", Log: slog.New(slog.DiscardHandler), Now: time.Now}
	_, splits, err := s.Describe(ctx, connectors.DescribeRequest{Env: env})
	if err := errors.Join(err, client.ProduceSync(ctx, record).FirstErr()); err != nil {
		t.Fatal(err)
	}
	r, err := s.Open(ctx, connectors.OpenRequest{Env: env, Schema: arrow.NewSchema(schema.Fields()[1:], nil),
		Split: splits[0], Position: splits[0].Start})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var c connectors.Chunk
	tier.Wait(t, "the record", func() bool {
		if c, err = r.Read(ctx); err != nil || len(c.Bad) > 0 {
			t.Fatal(err, c.Bad)
		}
		return c.Rows != nil
	})
	nestedtest.Equal(t, nestedtest.Lines(c.Rows), []string{`{"shop":"a","_key":3544952156018063160}`})
}

func TestCSVWithUnreadColumns(t *testing.T) {
	c := cluster(t, 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("7,north")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", Schema: orders, Format: formats.CSV{}}
	_, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.Open(t.Context(), connectors.OpenRequest{Env: env, Schema: numbers, Split: splits[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, _ := ids(t, r, 1); got[0] != 7 {
		t.Errorf("got %v, want 7", got)
	}
}
