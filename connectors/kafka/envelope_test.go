package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

// forwarding returns a job in which KAFKA stands for the options of a cluster. Its topic orders has the records.
func forwarding(t *testing.T, script string, in ...*kgo.Record) (_ *runtest.Workspace, brokers []string) {
	t.Helper()
	w := runtest.NewWorkspace(t, "", nil)
	w.Connectors = append(w.Connectors, kafka.Connector())
	brokers = cluster(t, 1).ListenAddrs()
	w.Text = strings.ReplaceAll(script, "KAFKA", "connector = 'kafka', brokers = '"+brokers[0]+"'")
	produceOrders(w, brokers, in...)
	return w, brokers
}

// produceOrders appends records to the topic orders.
func produceOrders(w *runtest.Workspace, brokers []string, in ...*kgo.Record) {
	w.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"))
	w.Check(err)
	defer client.Close()
	w.Check(client.ProduceSync(w.Context(), in...).FirstErr())
}

// described returns the parts of some records, without the headers that a sink adds.
func described(all []*kgo.Record) (lines []string) {
	quote := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%q", b)
	}
	for _, r := range all {
		line := fmt.Sprint(quote(r.Key), " ", quote(r.Value), " ", r.Timestamp.UnixMilli())
		for _, h := range r.Headers {
			if !strings.HasPrefix(h.Key, "sabot-") {
				line += fmt.Sprintf(" %s=%s", h.Key, quote(h.Value))
			}
		}
		lines = append(lines, line)
	}
	return lines
}

func TestRawRecordsAreForwardedUnchanged(t *testing.T) {
	for name, options := range map[string]string{"exactly once": "", "immediate": ", immediate = true"} {
		t.Run(name, func(t *testing.T) {
			in := []*kgo.Record{
				{Key: []byte{0, 0xff}, Value: []byte{0x1f, 0x8b, 0xfe}, Timestamp: time.UnixMilli(5000),
					Headers: []kgo.RecordHeader{
						{Key: "z", Value: []byte("first")}, {Key: "null"}, {Key: "z", Value: []byte("\"é\x00\n")},
						{Key: "empty", Value: []byte{}}, {Key: "binary", Value: []byte{0, 0xfe}},
						{Key: "like binary", Value: []byte(`{"base64":"AP4="}`)},
						{Key: "sabot-output", Value: []byte("of another job")},
					}},
				{Key: []byte("tombstone"), Timestamp: time.UnixMilli(0), Headers: []kgo.RecordHeader{{Key: "why"}}},
				{Key: []byte{}, Value: []byte{}, Timestamp: time.UnixMilli(4000)},
				{Value: []byte("no key"), Timestamp: time.UnixMilli(7000)},
			}
			w, brokers := forwarding(t, `
				create table src (value bytea, _key bytea, _headers text, _timestamp timestamptz)
					with (KAFKA, topic = 'orders', format = 'raw');
				create table dst with (KAFKA, topic = 'out', format = 'raw', create = true, partitions = 1`+options+`);
				insert into dst select * from src`, in...)
			w.Expect("run --until-idle", 0)
			got := records(t, brokers, "out")
			if d := cmp.Diff(described(in), described(got)); d != "" {
				t.Errorf("records (-want +got):\n%s", d)
			}
			if text := fmt.Sprintf("%s", got[0].Headers); strings.Contains(text, "of another job") {
				t.Errorf("the id of an earlier output has been forwarded: %s", text)
			}
		})
	}
}

func TestACompactedTopicIsForwardedWithItsHeaders(t *testing.T) {
	headers := []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}
	w, brokers := forwarding(t, `
		create table src (_key text, value bytea, _headers text, _timestamp timestamptz)
			with (KAFKA, topic = 'orders', format = 'raw', compacted = true);
		create table dst (primary key (k))
			with (KAFKA, topic = 'out', format = 'raw', compacted = true, create = true, partitions = 1);
		insert into dst select _key as k, value, _headers, _timestamp from src`,
		&kgo.Record{Key: []byte("a"), Value: []byte("x"), Timestamp: time.UnixMilli(1), Headers: headers})
	w.Expect("run --until-idle", 0)
	produceOrders(w, brokers, &kgo.Record{Key: []byte("a")})
	w.Expect("run --until-idle", 0)
	got := records(t, brokers, "out")
	lines := described(got)
	if len(lines) != 2 || lines[0] != `"a" "x" 1 h="v"` || !strings.HasPrefix(lines[1], `"a" null`) {
		t.Fatalf("got %q", lines)
	}
	if text := fmt.Sprintf("%s", got[0].Headers); !strings.Contains(text, "sabot-run") {
		t.Errorf("the value lacks the header of its run: %s", text)
	}
}

func TestColumnsSetTheTopicAndTheHeaders(t *testing.T) {
	var in []*kgo.Record
	for _, value := range []string{
		`{"n":1,"dest":"other","h":{"s":"x","n":1.5,"o":{"a":true}},"at":"2001-01-01T00:00:00.0019Z"}`,
		`{"n":2,"at":"2001-01-01T00:00:00Z"}`,
		`{"n":3,"dest":"out","h":{},"at":"2001-01-01T00:00:00Z"}`,
		`{"n":4,"dest":"orders"}`,
		`{"n":5,"dest":"third"}`,
		`{"n":6,"h":[1]}`,
		`{"n":7,"h":{"b":{"base64":"?"}}}`,
		`{"n":8,"at":"1969-12-31T23:59:59Z"}`,
		`{"n":9,"at":"2263-01-01T00:00:00Z"}`,
	} {
		in = append(in, &kgo.Record{Value: []byte(value)})
	}
	w, brokers := forwarding(t, `
		create table src (n int, dest text, h jsonb, at timestamptz) with (KAFKA, topic = 'orders');
		create table dst with (KAFKA, topic = 'out', topics = array['other'], create = true, partitions = 1);
		insert into dst select n, n as _key, dest as _topic, h as _headers, at as _timestamp from src`, in...)
	w.Expect("run --until-idle", 0)
	for topic, want := range map[string][]string{
		"other": {`"1" "{\"n\":1}" 978307200001 n="1.5" o="{\"a\":true}" s="x"`},
		"out":   {`"2" "{\"n\":2}" 978307200000`, `"3" "{\"n\":3}" 978307200000`},
	} {
		if d := cmp.Diff(want, described(records(t, brokers, topic))); d != "" {
			t.Errorf("topic %s (-want +got):\n%s", topic, d)
		}
	}
	w.Expect("dead-letters ls", 0, `does not write to the topic "orders"`, `the topic "third"`, "not a JSON object",
		"not valid base64", "not between 1970")

	w.Edit("'other'", "'other', 'third'")
	produceOrders(w, brokers, &kgo.Record{Value: []byte(`{"n":10,"dest":"third"}`)})
	w.Expect("run --until-idle", 0)
	if third, out := records(t, brokers, "third"), records(t, brokers, "out"); len(third) != 1 || len(out) != 2 {
		t.Errorf("after an edit, the new topic has %q, and the first has %q", described(third), described(out))
	}
}

func TestMisusedMetadataColumnsAreRefused(t *testing.T) {
	for _, c := range []struct{ options, columns, want string }{
		{"", "_topic", "list the topics that it may name"},
		{", topics = 'a'", "1 as topic", "needs a column _topic"},
		{", topics = 'a', key = 'n', compacted = true", "_topic", "must stay in one topic"},
		{", topics = 'a'", "1 as _topic", "_topic has type"},
		{", key = 'n'", "n as _key", "the table's key is (n)"},
		{"", "n as _timestamp", "must be timestamptz"},
		{"", "n as _headers", "must be text, json or jsonb"},
	} {
		t.Run(c.want, func(t *testing.T) {
			w, _ := forwarding(t, `create table src (n int, _topic text) with (KAFKA, topic = 'orders');
				create table dst with (KAFKA, topic = 'out', create = true`+c.options+`);
				insert into dst select n, `+c.columns+` from src`)
			w.Expect("run --until-idle", 2, c.want)
		})
	}
}

// A record without a timestamp is not an old one, and gets the time of its publication.
func TestAMissingTimestampIsNull(t *testing.T) {
	began := time.Now().Truncate(time.Millisecond)
	w, brokers := forwarding(t, `
		create table src (n int, _timestamp timestamptz) with (KAFKA, topic = 'orders');
		create table dst with (KAFKA, topic = 'out', create = true);
		insert into dst select _timestamp, _timestamp is null as missing from src`,
		&kgo.Record{Value: []byte(`{"n": 1}`), Timestamp: time.UnixMilli(-1)})
	w.Expect("run --until-idle", 0)
	got := records(t, brokers, "out")
	if len(got) != 1 || string(got[0].Value) != `{"missing":true}` || got[0].Timestamp.Before(began) {
		t.Errorf("got %q", described(got))
	}
}

// routed returns rows with the columns v, _topic, _timestamp and _headers.
func routed(t *testing.T, rows ...string) arrow.RecordBatch {
	t.Helper()
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "v", Type: types.String, Nullable: true},
		{Name: kafka.TopicColumn, Type: types.String, Nullable: true},
		{Name: kafka.TimestampColumn, Type: types.TimestampTZ, Nullable: true},
		{Name: kafka.HeadersColumn, Type: types.String, Nullable: true},
	}, nil)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader("["+strings.Join(rows, ",")+"]"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(batch.Release)
	return batch
}

// The search for an output cannot rely on the sink's first topic, or on the timestamps of records.
func TestExpiredNumberOfARoutedOutput(t *testing.T) {
	brokers := cluster(t, 1).ListenAddrs()
	rows := routed(t, `{"_topic":"other","_timestamp":"2001-01-01T00:00:00Z"}`)
	id := connectors.OutputID{Job: "job", Run: "run", Sink: "out", Range: "r", Number: 7,
		Opened: time.Now().Add(-8 * 24 * time.Hour)}
	admin := adminAt(t, brokers)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "other"); err != nil {
		t.Fatal(err)
	}
	for attempt := range 2 {
		s := &kafka.Sink{Brokers: brokers, Topic: "orders", Topics: []string{"other"}}
		defer s.Close()
		if err := s.Publish(t.Context(), connectors.NewOutput(id, rows)); err != nil {
			t.Fatal(err)
		}
		if attempt == 0 {
			if _, err := admin.DeleteGroup(t.Context(), "sabot.job/run/out/r"); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got := records(t, brokers, "other"); len(got) != 1 {
		t.Errorf("the topic has %d records, want 1", len(got))
	}
}

func adminAt(t *testing.T, brokers []string) *kadm.Client {
	t.Helper()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(admin.Close)
	return admin
}

func TestEachTopicHasItsOwnLimits(t *testing.T) {
	brokers := []string{apacheKafka(t).Addr}
	admin := adminAt(t, brokers)
	for name, configs := range map[string]map[string]*string{
		"strict": {"max.message.bytes": new("5000"), "message.timestamp.before.max.ms": new("60000"),
			"message.timestamp.after.max.ms": new("60000")},
		"lenient": {"message.timestamp.type": new("LogAppendTime")},
	} {
		if _, err := admin.CreateTopic(t.Context(), 1, 1, configs, name); err != nil {
			t.Fatal(err)
		}
		kafka.AwaitTopic(t, admin, name)
		t.Cleanup(func() { deleteTopics(t, brokers, name) })
	}
	var all []string
	for _, topic := range []string{"strict", "lenient"} {
		for _, member := range []string{
			`"v":""`, `"_timestamp":"2001-01-01T00:00:00Z"`, `"_timestamp":"2200-01-01T00:00:00Z"`,
			`"_headers":"{\"h\":\"` + strings.Repeat("x", 5000) + `\"}"`,
		} {
			all = append(all, fmt.Sprintf(`{"_topic":%q,%s}`, topic, member))
		}
	}
	rows := routed(t, all...)
	s := &kafka.Sink{Brokers: brokers, Topic: "strict", Topics: []string{"lenient"}}
	defer s.Close()
	found, err := s.Refused(t.Context(), rows)
	if err != nil || len(found) != 3 || found[0].Row != 1 || found[2].Row != 3 {
		t.Fatalf("refused %v with the error %v, want the rows 1 to 3", found, err)
	}
	accepted, err := array.NewRecordReader(rows.Schema(), connectors.Accepted(rows, found))
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Release()
	id := connectors.OutputID{Job: "job", Run: time.Now().String(), Sink: "out", Range: "r", Number: 1}
	if err := s.Publish(t.Context(), connectors.StreamOutput(id, accepted)); err != nil {
		t.Errorf("the other rows are refused, too: %v", err)
	}
	id.Number++
	if err := s.Publish(t.Context(), connectors.NewOutput(id, rows.NewSlice(1, 2))); !strings.Contains(fmt.Sprint(err), "max.ms") {
		t.Errorf("a refused row: got the error %v", err)
	}
}
