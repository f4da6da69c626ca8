package docs

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// fakeKafka is like kafka, with an in-process broker that no other example uses.
func (e *example) fakeKafka() {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	must(e.t, err)
	e.t.Cleanup(broker.Close)
	e.kafka(broker.ListenAddrs()[0])
}

// kafka provides a broker, and two commands:
//
//	produce TOPIC [hex]   writes the messages on its input; it creates the topic if necessary
//	consume TOPIC         prints the key and the value of each committed record, sorted
func (e *example) kafka(address string) {
	e.replace("127.0.0.1:9092", address)
	e.replace("localhost:9092", address)
	e.Commands["produce"] = func(args []string, input string) (string, error) {
		values, err := messages(args, input)
		if err != nil {
			return "", err
		}
		return "", e.produce(address, args[0], values)
	}
	e.Commands["consume"] = func(args []string, _ string) (string, error) { return e.consume(address, args[0]) }
}

// messages returns a message for each line. If args includes "hex", the lines are hexadecimal, and
// may contain spaces.
func messages(args []string, lines string) (values [][]byte, err error) {
	for line := range strings.Lines(lines) {
		value := []byte(strings.TrimSuffix(line, "\n"))
		if slices.Contains(args, "hex") {
			if value, err = hex.DecodeString(strings.Join(strings.Fields(line), "")); err != nil {
				return nil, err
			}
		}
		values = append(values, value)
	}
	return values, nil
}

// header returns the bytes with which the messages of a registered schema begin, in hexadecimal.
func header(id formats.SchemaID) string {
	return hex.EncodeToString(formats.AppendSchemaHeader(nil, id))
}

func (e *example) produce(address, topic string, values [][]byte) error {
	// A busy broker learns of a new topic well after its controller has confirmed it.
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.UnknownTopicRetries(-1), kgo.RecordDeliveryTimeout(tier.Timeout))
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(e.t.Context(), 1, 1, nil, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte("key"), Value: value})
	}
	return client.ProduceSync(e.t.Context(), records...).FirstErr()
}

func (e *example) consume(address, topic string) (string, error) {
	// The last offset of a partition is often the marker of a transaction, so we have to see those
	// too.
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return "", err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(e.t.Context(), topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return "", err
	}
	unread := map[int32]int64{} // the end offsets of the partitions that have more records
	for partition, end := range ends[topic] {
		if end.Offset > 0 {
			unread[partition] = end.Offset
		}
	}
	var lines []string
	for len(unread) > 0 {
		fetches := client.PollFetches(e.t.Context())
		if err := fetches.Err(); err != nil {
			return "", err
		}
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				lines = append(lines, fmt.Sprintf("%s %s\n", r.Key, r.Value))
			}
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, ""), nil
}
