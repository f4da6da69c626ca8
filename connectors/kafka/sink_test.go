package kafka_test

import (
	"context"
	"fmt"
	"slices"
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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var totals = arrow.NewSchema([]arrow.Field{
	{Name: "shop", Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: "cents", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "_op", Type: arrow.BinaryTypes.String, Nullable: true},
}, nil)

func totalRows(n int) arrow.RecordBatch {
	b := array.NewRecordBuilder(memory.DefaultAllocator, totals)
	defer b.Release()
	for i := range n {
		b.Field(0).(*array.StringBuilder).Append(fmt.Sprint("shop ", i))
		b.Field(1).(*array.Int64Builder).Append(int64(100 * i))
		b.Field(2).(*array.StringBuilder).Append([]string{"insert", "delete"}[i%2])
	}
	return b.NewRecordBatch()
}

// records returns all committed records of a topic, skipping aborted transactions.
func records(t testing.TB, brokers []string, topic string) (out []*kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(50*time.Millisecond), kgo.KeepControlRecords())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	unread := lastOffsets(t, client, topic)
	deadline := time.Now().Add(tier.Timeout)
	// A real broker writes a transaction's markers shortly after the commit, so we also wait for silence.
	for quiet := 0; quiet < 2 || len(unread) > 0; quiet++ {
		if time.Now().After(deadline) {
			t.Fatalf("topic %s has not been read up to the offsets %v", topic, unread)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		fetches := client.PollFetches(ctx)
		cancel()
		for _, r := range fetches.Records() {
			quiet = 0
			if r.Offset >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
			if !r.Attrs.IsControl() {
				out = append(out, r)
			}
		}
	}
	return out
}

// lastOffsets returns the offset of the last record or marker in each partition of a topic. It omits
// partitions that are empty, or whose end is hidden by an open transaction.
func lastOffsets(t testing.TB, client *kgo.Client, topic string) map[int32]int64 {
	t.Helper()
	admin := kadm.NewClient(client)
	ends, err := admin.ListEndOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	stable, err := admin.ListCommittedOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	last := map[int32]int64{}
	for partition, end := range ends[topic] {
		if end.Offset > 0 && stable[topic][partition].Offset == end.Offset {
			last[partition] = end.Offset - 1
		}
	}
	return last
}

func TestSink(t *testing.T) {
	rows := totalRows(10)
	defer rows.Release()
	open := func(t *testing.T) conntest.Destination {
		c := cluster(t, 1)
		return conntest.Destination{
			Open: func() connectors.Sink {
				return &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders", Key: []string{"shop"}}
			},
			// The first record of each output has its id.
			Outputs: func() map[string]string {
				out := map[string]string{}
				id := ""
				for _, r := range records(t, c.ListenAddrs(), "orders") {
					for _, h := range r.Headers {
						id = string(h.Value)
					}
					out[id] += fmt.Sprintf("%s: %s\n", r.Key, r.Value)
				}
				return out
			},
		}
	}
	c := cluster(t, 1)
	sink := func(change func(*kafka.Sink)) connectors.Sink {
		s := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders"}
		change(s)
		return s
	}
	conntest.Sink(t, open, rows, map[string]connectors.Sink{
		"no topic":            sink(func(s *kafka.Sink) { s.Topic = "" }),
		"missing topic":       sink(func(s *kafka.Sink) { s.Topic = "no-such-topic" }),
		"unknown key":         sink(func(s *kafka.Sink) { s.Key = []string{"store"} }),
		"no brokers":          sink(func(s *kafka.Sink) { s.Brokers = nil }),
		"broker without port": sink(func(s *kafka.Sink) { s.Brokers = []string{"localhost"} }),
		"debezium, no key":    sink(func(s *kafka.Sink) { s.Debezium = true }),
		"debezium, not json":  sink(func(s *kafka.Sink) { s.Debezium, s.Key, s.Format = true, []string{"shop"}, formats.CSV{} }),
		"compacted, no key":   sink(func(s *kafka.Sink) { s.Compacted = true }),
		"not compacted":       sink(func(s *kafka.Sink) { s.Compacted, s.Key = true, []string{"shop"} }),
	})
}

// A sink creates a compacted topic, and rows that say so delete their key in it.
func TestCompacted(t *testing.T) {
	c := cluster(t, 1)
	s := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "totals", Key: []string{"shop"}, Compacted: true,
		Create: &kafka.NewTopic{Partitions: 1}}
	defer s.Close()
	if _, err := s.Inspect(t.Context(), connectors.InspectRequest{Env: env, Schema: totals}); err != nil {
		t.Fatal(err)
	}
	if got := c.TopicInfo("totals").Configs["cleanup.policy"]; got == nil || *got != "compact" {
		t.Errorf("the new topic has configuration %v, want cleanup.policy=compact", c.TopicInfo("totals").Configs)
	}
	rows := totalRows(3)
	defer rows.Release()
	id := connectors.OutputID{Job: "job", Run: "run", Sink: "totals", Range: "1.00000000", Number: 1}
	if err := s.Publish(t.Context(), connectors.NewOutput(id, rows)); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range records(t, c.ListenAddrs(), "totals") {
		got = append(got, fmt.Sprintf("%s: %s", r.Key, r.Value))
	}
	want := []string{`shop 0: {"shop":"shop 0","cents":0}`, "shop 1: ", `shop 2: {"shop":"shop 2","cents":200}`}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("records (-want +got):\n%s", diff)
	}
}

// Readers of Debezium's records get each change of a row, and a compacted topic forgets deleted keys.
func TestDebezium(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		c := cluster(t, 1)
		s := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "totals", Key: []string{"shop"}, Debezium: true,
			Compacted: compacted, Create: &kafka.NewTopic{Partitions: 1}}
		defer s.Close()
		if _, err := s.Inspect(t.Context(), connectors.InspectRequest{Env: env, Schema: totals}); err != nil {
			t.Fatal(err)
		}
		rows := totalRows(3)
		defer rows.Release()
		id := connectors.OutputID{Job: "job", Run: "run", Sink: "totals", Range: "1.00000000", Number: 1}
		if err := s.Publish(t.Context(), connectors.NewOutput(id, rows)); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range records(t, c.ListenAddrs(), "totals") {
			got = append(got, fmt.Sprintf("%s: %s", r.Key, r.Value))
		}
		want := []string{
			`shop 0: {"before":null,"after":{"shop":"shop 0","cents":0},"op":"c"}`,
			`shop 1: {"before":{"shop":"shop 1","cents":100},"after":null,"op":"d"}`,
			`shop 2: {"before":null,"after":{"shop":"shop 2","cents":200},"op":"c"}`,
		}
		if compacted {
			want = slices.Insert(want, 2, "shop 1: ")
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("compacted: %v: records (-want +got):\n%s", compacted, diff)
		}
	}
}

// A record that no retry can publish stops the job, and the message names the setting to change.
func TestRecordTooLarge(t *testing.T) {
	c := cluster(t, 1)
	s := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders"}
	defer s.Close()
	b := array.NewRecordBuilder(memory.DefaultAllocator, totals)
	defer b.Release()
	b.Field(0).(*array.StringBuilder).Append(strings.Repeat("x", 2_000_000))
	b.Field(1).AppendNull()
	b.Field(2).AppendNull()
	rows := b.NewRecordBatch()
	defer rows.Release()
	err := s.Publish(t.Context(),
		connectors.NewOutput(connectors.OutputID{Job: "job", Run: "run", Sink: "out", Range: "r", Number: 1}, rows))
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "max.message.bytes") {
		t.Errorf("Publish: error %v, want one of kind invalid that names max.message.bytes", err)
	}
}

// An immediate sink has written the rows when Write returns.
func TestImmediate(t *testing.T) {
	c := cluster(t, 1)
	s := &kafka.Immediate{Brokers: c.ListenAddrs(), Topic: "orders"}
	defer s.Close()
	rows := totalRows(5)
	defer rows.Release()
	for range 2 {
		if err := s.Write(t.Context(), rows); err != nil {
			t.Fatal(err)
		}
	}
	if got := records(t, c.ListenAddrs(), "orders"); len(got) != 10 {
		t.Errorf("the topic has %d records, want 10", len(got))
	}
}

// A job can resume while no broker answers, so that is not the user's mistake.
func TestUnreachableBrokers(t *testing.T) {
	s := &kafka.Sink{Brokers: []string{"127.0.0.1:1"}, Topic: "orders"}
	if _, err := s.Inspect(t.Context(),
		connectors.InspectRequest{Env: env, Schema: totals}); sabot.KindOf(err) != sabot.Retry {
		t.Errorf("Check: error %v of kind %s, want kind %s", err, sabot.KindOf(err), sabot.Retry)
	}
	source := kafka.Source{Brokers: s.Brokers, Topic: "orders", Schema: orders}
	if _, _, err := source.Describe(t.Context(),
		connectors.DescribeRequest{Env: env}); sabot.KindOf(err) != sabot.Retry {
		t.Errorf("Describe: error %v of kind %s, want kind %s", err, sabot.KindOf(err), sabot.Retry)
	}
}

// Each missing right is named, with the command that grants it.
func TestMissingPermissions(t *testing.T) {
	allow := func(r kmsg.ACLResourceType, name string, op kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: r, Name: name, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: op, Allow: true}
	}
	topic, txn, group := kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourceTypeGroup
	describe := allow(topic, "orders", kmsg.ACLOperationDescribe)
	write := allow(topic, "orders", kmsg.ACLOperationWrite)
	for user, acls := range map[string][]kfake.ACL{
		"nothing":   nil,
		"describes": {describe},
		"writes":    {write},
		"begins":    {write, allow(txn, "sabot.", kmsg.ACLOperationWrite)},
		"all":       {write, allow(txn, "sabot.", kmsg.ACLOperationWrite), allow(group, "sabot.", kmsg.ACLOperationRead)},
	} {
		t.Run(user, func(t *testing.T) {
			c := cluster(t, 1, kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"),
				kfake.User("SCRAM-SHA-512", user, "secret", acls...))
			sasl := &kafka.SASL{User: user, Password: "secret"}
			_, err := (&kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders", SASL: sasl}).Inspect(t.Context(),
				connectors.InspectRequest{Env: env, Schema: totals})
			source := kafka.Source{Brokers: c.ListenAddrs(), Topic: "orders", SASL: sasl, Schema: orders}
			_, _, readErr := source.Describe(t.Context(), connectors.DescribeRequest{Env: env})
			want := map[string]string{
				"nothing":   "--operation Describe --topic 'orders'",
				"describes": "--operation Write --topic 'orders'",
				"writes":    "--operation Write --transactional-id 'sabot.' --resource-pattern-type prefixed",
				"begins":    "--operation Read --group 'sabot.' --resource-pattern-type prefixed",
			}[user]
			if (want == "" && err != nil) || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
				t.Errorf("Check: error %v, want %q", err, want)
			}
			err = (&kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders", SASL: sasl}).Probe(dryrun.With(t.Context(), nil), env)
			if (want == "") != (err == nil) || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("Probe: error %v, want %q", err, want)
			}
			want = "--operation Read --topic 'orders'"
			if user != "nothing" && (readErr == nil || !strings.Contains(readErr.Error(), want)) {
				t.Errorf("Describe: error %v, want %q", readErr, want)
			}
		})
	}
}

// An output is found in the topic if the job was down for longer than brokers keep its number.
func TestExpiredNumber(t *testing.T) {
	c := cluster(t, 3)
	rows := totalRows(4)
	defer rows.Release()
	id := connectors.OutputID{Job: "job", Run: "run", Sink: "out", Range: "1.00000000", Number: 7,
		Opened: time.Now().Add(-8 * 24 * time.Hour)}
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	for attempt := range 2 {
		s := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "orders", Key: []string{"shop"}}
		if err := s.Publish(t.Context(), connectors.NewOutput(id, rows)); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if got := records(t, c.ListenAddrs(), "orders"); len(got) != 4 {
			t.Errorf("attempt %d: the topic has %d records, want 4", attempt, len(got))
		}
		if attempt == 0 {
			if _, err := admin.DeleteGroup(t.Context(), "sabot.job/run/out/1.00000000"); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A truncation's delete event has the key's last row, even if the topic starts with a delete of that key.
func TestTruncateDeletesLastRow(t *testing.T) {
	c := cluster(t, 1)
	s := &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "totals", Key: []string{"shop"}, Debezium: true,
		Compacted: true, Create: &kafka.NewTopic{Partitions: 1}}
	defer s.Close()
	if _, err := s.Inspect(t.Context(), connectors.InspectRequest{Env: env, Schema: totals}); err != nil {
		t.Fatal(err)
	}
	for i, op := range []string{"delete", "insert", "update", "truncate"} {
		row := fmt.Sprintf(`[{"shop": "a", "cents": %d, %q: %q}]`, i, connectors.OpColumn, op)
		rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, totals, strings.NewReader(row))
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Release()
		id := connectors.OutputID{Job: "job", Run: "run", Sink: "totals", Range: "g1", Number: uint64(i + 1)}
		if err := s.Publish(t.Context(), connectors.NewOutput(id, rows)); err != nil {
			t.Fatal(err)
		}
	}
	all := records(t, c.ListenAddrs(), "totals")
	event, tombstone := all[len(all)-2].Value, all[len(all)-1].Value
	if want := `{"before":{"shop":"a","cents":2},"after":null,"op":"d"}`; string(event) != want || tombstone != nil {
		t.Errorf("the topic ends with %s and %q, want %s and a tombstone", event, tombstone, want)
	}
}
