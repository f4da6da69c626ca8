package kafka_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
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
