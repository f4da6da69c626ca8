package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/sabot-stream/sabot/connectors"
)

// A search finds an output that the open transaction of another client hides from consumers.
func TestOutputBehindOpenTransaction(t *testing.T) {
	brokers := []string{Broker.Get(t).Addr}
	const topic = "hidden"
	other, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.TransactionalID("other"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if _, err := kadm.NewClient(other).CreateTopic(t.Context(), testParts, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	if err := other.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for part := range int32(testParts) {
		if err := other.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: part}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	sink := &Sink{Brokers: brokers, Topic: topic}
	id := connectors.OutputID{Job: "job", Run: topic, Sink: "sink", Range: "r", Number: 1, Opened: time.Now()}
	p, err := sink.openPublisher(t.Context(), connectors.StreamOutput(id, nil), transactionTimeout)
	if err != nil {
		t.Fatal(err)
	}
	defer p.client.Close()
	if err := p.publish(t.Context(), connectors.StreamOutput(id, nil), rowsOf(id)); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	time.AfterFunc(300*time.Millisecond, func() { ended <- other.EndTransaction(t.Context(), kgo.TryAbort) })
	there, err := sink.published(t.Context(), connectors.StreamOutput(id, nil))
	if err != nil || !there {
		t.Errorf("the output is there: %t, %v", there, err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// Brokers before version 2.8 cannot say which transactions are open. Outputs are published there all the same.
func TestOldBrokers(t *testing.T) {
	c, err := kfake.NewCluster(kfake.MaxVersions(kversion.V2_7_0()), kfake.SeedTopics(testParts, testTopic))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sink := &Sink{Brokers: c.ListenAddrs(), Topic: testTopic}
	for n := range uint64(2) {
		id := connectors.OutputID{Job: "job", Run: "run", Sink: "sink", Range: "r", Number: n + 1, Opened: time.Now()}
		p, err := sink.openPublisher(t.Context(), connectors.StreamOutput(id, nil), transactionTimeout)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.publish(t.Context(), connectors.StreamOutput(id, nil), rowsOf(id)); err != nil {
			t.Error(err)
		}
		p.client.Close()
	}
	if got := consumeAll(t, c.ListenAddrs(), testTopic); len(got) != 2*rowsOfEach {
		t.Errorf("a consumer sees %d rows, want %d", len(got), 2*rowsOfEach)
	}
}
