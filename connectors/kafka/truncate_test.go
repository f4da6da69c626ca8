package kafka_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats/avro"
)

func TestUpserts(t *testing.T) {
	for _, debezium := range []bool{false, true} {
		t.Run(fmt.Sprint("debezium=", debezium), func(t *testing.T) {
			t.Parallel()
			brokers := cluster(t, 1).ListenAddrs()
			s := &kafka.Sink{Brokers: brokers, Topic: "latest", Key: []string{"k"}, Compacted: true,
				Debezium: debezium, Create: &kafka.NewTopic{Partitions: 3}}
			defer s.Close()
			conntest.Upserts(t, s, func() map[string]string {
				content := map[string]string{}
				for _, r := range records(t, brokers, "latest") {
					if r.Value == nil {
						delete(content, string(r.Key))
						continue
					}
					var row struct {
						V     string
						After struct{ V string }
					}
					if err := json.Unmarshal(r.Value, &row); err != nil {
						t.Fatal(err)
					}
					content[string(r.Key)] = row.V + row.After.V
				}
				return content
			})
		})
	}
}

// Values that a schema cannot hold are refused. The nulls of a delete are never encoded.
func TestRefusedByFormat(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "k", Type: arrow.BinaryTypes.String},
		{Name: "n", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: kafka.OpColumn, Type: arrow.BinaryTypes.String, Nullable: true},
	}, nil)
	rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(
		`[{"k":"a","n":1},{"k":"b","n":5000000000},{"k":"c","_op":"delete"},{"k":"d"},{"k":"e","n":2}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Release()
	s := &kafka.Sink{Brokers: cluster(t, 1).ListenAddrs(), Topic: "orders", Key: []string{"k"}, Compacted: true,
		Format: avro.Format{Schema: `{"type":"record","name":"R",
			"fields":[{"name":"k","type":"string"},{"name":"n","type":"int"}]}`}}
	defer s.Close()
	conntest.Refusals(t, s, rows, 1, 3)
	if got := records(t, s.Brokers, "orders"); len(got) != 3 {
		t.Errorf("%d records, want 3", len(got))
	}
}
