package kafka_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
)

func TestProbing(t *testing.T) {
	t.Parallel()
	brokers := cluster(t, 3).ListenAddrs()
	client := newClient(t, kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	source := kafka.Source{Brokers: brokers, Topic: "orders", Like: conntest.Row{}}
	conntest.Probing(t, source, func(rows ...conntest.Row) {
		for _, r := range rows {
			record := kgo.KeyStringRecord(fmt.Sprint(r.K), fmt.Sprintf(`{"k": %d, "v": %d}`, r.K, r.V))
			if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
