package kafka_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestMirrorConforms(t *testing.T) {
	t.Parallel()
	mirrorTo(t, cluster(t, 1).ListenAddrs(), "copy")
}

func TestMirrorConformsOnApacheKafka(t *testing.T) {
	tier.Full(t)
	mirrorTo(t, []string{apacheKafka(t).Addr}, "mirror")
}

func mirrorTo(t *testing.T, brokers []string, prefix string) {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	topicAt := func(location string) string { return strings.TrimPrefix(location, "kafka ") }
	defer func() {
		all, _ := admin.ListTopics(t.Context()) // the next test would report a failure
		for _, topic := range all.Names() {
			if strings.HasPrefix(topic, prefix) {
				deleteTopics(t, brokers, topic)
			}
		}
	}()
	conntest.Mirror(t, conntest.MirrorDestination{
		Open: func() connectors.MirrorSink {
			return &kafka.Sink{Brokers: brokers, Topic: prefix + "-{schema}-{table}",
				Create: &kafka.NewTopic{Partitions: 2}}
		},
		Read: func(t *testing.T, location string, columns []arrow.Field) []map[string]string {
			return compactedRows(t, records(t, brokers, topicAt(location)), columns)
		},
		Drop: func(t *testing.T, location string) { deleteTopics(t, brokers, topicAt(location)) },
	})
}

// compactedRows returns the last JSON value of each key.
func compactedRows(t *testing.T, all []*kgo.Record, columns []arrow.Field) (rows []map[string]string) {
	latest := map[string][]byte{}
	for _, r := range all {
		latest[fmt.Sprint(r.Partition, r.Key)] = r.Value
	}
	for _, value := range latest {
		if value == nil {
			continue
		}
		var members map[string]json.RawMessage
		if err := json.Unmarshal(value, &members); err != nil {
			t.Fatal(err)
		}
		row := map[string]string{}
		for _, f := range columns {
			text := string(members[f.Name])
			if !types.IsJSON(f.Type) {
				_ = json.Unmarshal(members[f.Name], &text) // it stays as it is unless it is a string
			}
			if raw := string(members[f.Name]); raw != "" && raw != "null" {
				row[f.Name] = text
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// oneRow returns an insert or a truncation with one value in the column k.
func oneRow(t *testing.T, op string, typ arrow.DataType, value string) arrow.RecordBatch {
	schema := arrow.NewSchema([]arrow.Field{{Name: kafka.OpColumn, Type: types.String, Nullable: true},
		{Name: "k", Type: typ, Nullable: true}}, nil)
	b := vector.NewBuilder(schema)
	b.Append(0, types.Value{Bytes: op})
	if v, ok := types.Parse(typ, value); ok {
		b.Append(1, v)
	} else {
		b.AppendNull(1)
	}
	columns := b.Build()
	defer vector.Release(columns)
	rows := array.NewRecordBatch(schema, columns, 1)
	t.Cleanup(rows.Release)
	return rows
}

func mirrorOf(t *testing.T, options *kafka.Sink, table string) connectors.Sink {
	s := options.Mirroring(connectors.MirrorTarget{Name: connectors.TableName{Table: table}, Key: []string{"k"}})
	t.Cleanup(func() { s.(interface{ Close() error }).Close() })
	return s
}

func TestMirrorWithRegistry(t *testing.T) {
	t.Parallel()
	brokers, server := cluster(t, 1).ListenAddrs(), registrytest.New(t)
	format := avro.Format{Registry: server.Client(), Create: true}
	open := func() connectors.Sink {
		return mirrorOf(t, &kafka.Sink{Brokers: brokers, Topic: "copy.{table}", Format: format, KeyFormat: format}, "t")
	}
	publish := func(number uint64, rows ...arrow.RecordBatch) error {
		id := connectors.OutputID{Job: "job", Run: "run", Sink: "t", Range: "j", Number: number}
		return open().Publish(t.Context(), connectors.NewOutput(id, rows...))
	}
	narrow, wide := oneRow(t, "insert", types.Int32, "1"), oneRow(t, "insert", types.Int64, "1")
	checker := open().(connectors.Inspector)
	if _, err := checker.Inspect(t.Context(), connectors.InspectRequest{Schema: narrow.Schema()}); err != nil {
		t.Fatal(err)
	}
	if versions, _ := format.Registry.Versions(t.Context(), "copy.t-value"); len(versions) > 0 {
		t.Errorf("Check has registered the versions %v", versions)
	}
	odd := arrow.NewSchema(append(narrow.Schema().Fields(), arrow.Field{Name: "two words", Type: types.String}), nil)
	_, err := checker.Inspect(t.Context(), connectors.InspectRequest{Schema: odd})
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "exclude") {
		t.Errorf("Check of a name that Avro forbids returns %v", err)
	}

	// The record key has the id of its schema, so the same value in a wider type is another key.
	if err := publish(1, narrow); err != nil {
		t.Fatal(err)
	}
	if err := publish(2, wide); !errors.As(err, new(*connectors.ChangeError)) {
		t.Fatalf("Publish with a wider key returns %v", err)
	}
	if err := publish(2, oneRow(t, "truncate", types.Int64, ""), wide); err != nil {
		t.Fatal(err)
	}
	got := records(t, brokers, "copy.t")
	if len(got) != 3 || got[1].Value != nil || string(got[1].Key) != string(got[0].Key) {
		t.Errorf("the topic has %d records, want a row, its tombstone and the new row", len(got))
	}
}

// A recreated topic has another id than the recorded one. It is lost unless the run has filled it.
func TestVerifyRecreatedTopic(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		policy string // of a topic that someone else creates
		run    string // whose output creates the topic instead
		isLost bool
	}{
		{name: "compacted", policy: "compact", isLost: true},
		{name: "not compacted", policy: "delete", isLost: true},
		{name: "by another run", run: "other", isLost: true},
		{name: "by this run", run: "run"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			fake := cluster(t, 1)
			open := func() connectors.Sink {
				return mirrorOf(t, &kafka.Sink{Brokers: fake.ListenAddrs(), Topic: "{table}"}, "t")
			}
			truncate, insert := oneRow(t, "truncate", types.Int32, ""), oneRow(t, "insert", types.Int32, "1")
			request := connectors.InspectRequest{Schema: insert.Schema()}
			recorded, err := open().(connectors.Inspector).Inspect(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			verifier := open()
			verify := func() error {
				req := connectors.InspectRequest{Sink: "t", Want: connectors.WantIdentity, Identity: recorded.Identity}
				req.Job, req.Run = "job", "run"
				found, err := connectors.Inspect(t.Context(), verifier, req)
				if err != nil {
					return err
				}
				return req.Judge(found)
			}
			if err := verify(); err != nil {
				t.Fatalf("the verdict on the recorded topic is %v", err)
			}

			deleteTopics(t, fake.ListenAddrs(), "t")
			if c.run == "" {
				err = fake.CreateTopic("t", 1, map[string]string{"cleanup.policy": c.policy})
			} else {
				first := connectors.OutputID{Job: "job", Run: c.run, Sink: "t", Range: "j", Number: 1}
				err = open().Publish(t.Context(), connectors.NewOutput(first, truncate, insert))
			}
			if err != nil {
				t.Fatal(err)
			}
			err = verify()
			_, isChanged := errors.AsType[*connectors.ChangeError](err)
			if isChanged != c.isLost || isChanged != (err != nil) {
				t.Errorf("the verdict is %v; the topic is lost: %t", err, c.isLost)
			}
		})
	}
}

func TestGeneratedSchemasHoldAllMirroredValues(t *testing.T) {
	t.Parallel()
	brokers, registry := cluster(t, 1).ListenAddrs(), registrytest.New(t).Client()
	for k, format := range []formats.Format{
		avro.Format{Registry: registry, Create: true}, protobuf.Format{Registry: registry, Create: true},
	} {
		options := &kafka.Sink{Brokers: brokers, Topic: "{table}", Format: format, KeyFormat: format}
		for i, entry := range types.All() {
			s := mirrorOf(t, options, fmt.Sprint("t", k, "_", i)).(connectors.Refuser)
			for _, sample := range entry.Samples {
				refused, err := s.Refused(t.Context(), oneRow(t, "insert", entry.Type, sample))
				if refused != nil || err != nil {
					t.Errorf("%T refuses the %s %s: %v, error %v", format, entry.Name, sample, refused, err)
				}
			}
		}
	}
}

func TestSoftDeletesInAllFormats(t *testing.T) {
	t.Parallel()
	brokers, registry := cluster(t, 1).ListenAddrs(), registrytest.New(t).Client()
	schema := arrow.NewSchema([]arrow.Field{{Name: kafka.OpColumn, Type: types.String}, {Name: "k", Type: types.Int32},
		{Name: "v", Type: types.String, Nullable: true}, {Name: "gone", Type: types.Boolean, Nullable: true}}, nil)
	for name, options := range map[string]*kafka.Sink{
		"debezium": {Debezium: true},
		"avro":     {Format: avro.Format{Registry: registry, Create: true}},
		"protobuf": {Format: protobuf.Format{Registry: registry, Create: true}},
	} {
		options.Brokers, options.Topic = brokers, name
		s := options.Mirroring(connectors.MirrorTarget{Key: []string{"k"},
			Changes: connectors.MirrorChanges{SoftDeleteColumn: "gone"}}).(*kafka.Sink)
		defer s.Close()
		// The deleted row must have the bytes of the row that is then written as deleted.
		for i, text := range []string{
			`[{"_op":"truncate","k":0}, {"_op":"insert","k":1,"v":"last","gone":false}]`,
			`[{"_op":"delete","k":1,"gone":true}]`,
			`[{"_op":"update","k":1,"v":"last","gone":true}]`,
		} {
			rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(text))
			if err == nil {
				id := connectors.OutputID{Job: "job", Run: "run", Sink: name, Range: "j", Number: uint64(i + 1)}
				err = s.Publish(t.Context(), connectors.NewOutput(id, rows))
				rows.Release()
			}
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if got := records(t, brokers, name); len(got) != 3 || string(got[1].Value) != string(got[2].Value) {
			t.Errorf("%s: the topic has %d records, and the deleted row differs from %q", name, len(got), got[len(got)-1].Value)
		}
	}
}
