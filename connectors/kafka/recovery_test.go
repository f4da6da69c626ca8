package kafka

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A broker was killed, and its coordinator takes a transaction for complete that the partitions have not heard of. The next
// publisher gives them its outcome, even if others die while they try the same.
func TestHangingTransaction(t *testing.T) {
	f := newHanging(t)
	f.publish()
	f.id.Number = 2 // committed, as far as the coordinator knows
	f.forget()
	for _, stop := range []step{outcomeStored, partitionsAdded, outcomeStored} {
		f.sink.test = &hooks{reached: func(s step) error {
			if s == stop {
				return errCrash
			}
			return nil
		}}
		if _, err := f.sink.openPublisher(t.Context(), connectors.StreamOutput(f.id, nil),
			transactionTimeout); !errors.Is(err, errCrash) {
			t.Fatalf("step %d is not reached: %v", stop, err)
		}
	}
	f.sink.test = nil
	f.publish() // does nothing: the output is there
	f.id.Number = 3
	f.publish()
	if got := consumeAll(t, f.sink.Brokers, f.sink.Topic); len(got) != 2*rowsOfEach+1 {
		t.Errorf("a consumer sees %d rows, want those of 2 outputs and the forgotten one, %d", len(got), 2*rowsOfEach+1)
	}
}

func TestHangingTransactionInAnotherTopic(t *testing.T) {
	f := newHanging(t)
	f.topic = f.sink.Topic + "-other"
	f.sink.Topics = []string{f.topic}
	if _, err := f.admin.CreateTopic(t.Context(), testParts, 1, nil, f.topic); err != nil {
		t.Fatal(err)
	}
	AwaitTopic(t, f.admin, f.topic)
	f.publish()
	f.id.Number = 2
	f.forget()
	f.publish()
	if got := consumeAll(t, f.sink.Brokers, f.topic); len(got) != 1 {
		t.Errorf("a consumer sees %q, want the forgotten row", got)
	}
}

// A publisher that survives the death of its broker does not abort rows that it committed before. It may
// notice that death only during its next transaction.
func TestHangingTransactionOfLivePublisher(t *testing.T) {
	f := newHanging(t)
	crash := false
	f.sink.test = &hooks{reached: func(s step) error {
		if crash && s == beforeCommit {
			return errCrash
		}
		return nil
	}}
	b := array.NewRecordBuilder(memory.DefaultAllocator,
		arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil))
	defer b.Release()
	b.Field(0).(*array.Int64Builder).Append(1)
	row := b.NewRecordBatch()
	defer row.Release()
	if err := f.sink.Publish(t.Context(), connectors.NewOutput(f.id, row)); err != nil {
		t.Fatal(err)
	}
	f.id.Number = 2
	f.forget()

	f.id.Number = 3
	crash = true
	if err := f.sink.Publish(t.Context(), connectors.NewOutput(f.id, row)); !errors.Is(err, errCrash) {
		t.Fatal(err)
	}
	crash = false
	if err := f.sink.Publish(t.Context(), connectors.NewOutput(f.id, row)); err != nil {
		t.Fatal(err)
	}
	if got := consumeAll(t, f.sink.Brokers, f.sink.Topic); len(got) != 3 {
		t.Errorf("a consumer sees %q, want three rows", got)
	}
}

// If the outcome of a hanging transaction is unknown, its rows are aborted, and the output is
// published again.
func TestHangingTransactionWithoutOutcome(t *testing.T) {
	f := newHanging(t)
	f.publish()
	f.id.Number = 2
	f.forget()
	client, err := kgo.NewClient(kgo.SeedBrokers(f.sink.Brokers...), kgo.TransactionalID(transactionalID(f.id)))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, _, err := client.ProducerID(t.Context()); err != nil { // the coordinator forgets the outcome
		t.Fatal(err)
	}
	f.publish()
	if got := consumeAll(t, f.sink.Brokers, f.sink.Topic); len(got) != 2*rowsOfEach {
		t.Errorf("a consumer sees %d rows, want those of 2 outputs, %d", len(got), 2*rowsOfEach)
	}
}

// hangingTransaction publishes outputs to Apache Kafka, and leaves some behind as killed brokers do.
type hangingTransaction struct {
	t      *testing.T
	sink   *Sink
	topic  string // of the forgotten row
	id     connectors.OutputID
	client *kgo.Client
	admin  *kadm.Client
}

func newHanging(t *testing.T) *hangingTransaction {
	t.Helper()
	name := t.Name() + rand.Text() // the broker outlives a repeated test
	f := &hangingTransaction{t: t, topic: name, sink: &Sink{Brokers: []string{Broker.Get(t).Addr}, Topic: name}}
	f.id = connectors.OutputID{Job: name, Run: "run", Sink: "sink", Range: "r", Number: 1}
	client, err := kgo.NewClient(kgo.SeedBrokers(f.sink.Brokers...), kgo.MaxVersions(kversion.V3_7_0()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	f.client, f.admin = client, kadm.NewClient(client)
	if _, err := f.admin.CreateTopic(t.Context(), testParts, 1, nil, f.sink.Topic); err != nil {
		t.Fatal(err)
	}
	AwaitTopic(t, f.admin, f.sink.Topic)
	return f
}

// publish publishes the output with a new publisher.
func (f *hangingTransaction) publish() {
	f.t.Helper()
	p, err := f.sink.openPublisher(f.t.Context(), connectors.StreamOutput(f.id, nil), transactionTimeout)
	if err != nil {
		f.t.Fatal(err)
	}
	defer p.client.Close()
	if err := p.publish(f.t.Context(), connectors.StreamOutput(f.id, nil), rowsOf(f.id)); err != nil {
		f.t.Fatal(err)
	}
}

// forget writes a row and the number of the output as the last producer, without registering them
// with the transaction coordinator. Only brokers before version 4 allow that, so a check is
// switched off for it.
func (f *hangingTransaction) forget() {
	f.t.Helper()
	f.verify("false")
	defer f.verify("true")
	name := transactionalID(f.id)
	// A commit returns before its markers are written. A late marker would end the injected records too.
	var all kadm.DescribedTransactions
	tier.Wait(f.t, "the previous transaction's markers", func() bool {
		var err error
		if all, err = f.admin.DescribeTransactions(f.t.Context(), name); err != nil || all[name].Err != nil {
			f.t.Fatal(err, all[name].Err)
		}
		return !strings.HasPrefix(all[name].State, "Prepare")
	})
	producer, epoch := all[name].ProducerID, all[name].ProducerEpoch

	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset, part.LeaderEpoch = int64(f.id.Number), -1
	in := kmsg.NewTxnOffsetCommitRequestTopic()
	in.Topic, in.Partitions = f.sink.Topic, append(in.Partitions, part)
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch = name, producer, epoch
	commit.Group, commit.Generation, commit.Topics = numberGroup(f.id), -1, append(commit.Topics, in)
	f.unverified(func() (int16, error) {
		answer, err := commit.RequestWith(f.t.Context(), f.client)
		if err != nil {
			return 0, err
		}
		return answer.Topics[0].Partitions[0].ErrorCode, nil
	})

	row := kmsg.NewProduceRequestTopicPartition()
	row.Records = transactionalRecord(producer, epoch, "forgotten")
	rows := kmsg.NewProduceRequestTopic()
	rows.Topic, rows.Partitions = f.topic, append(rows.Partitions, row)
	produce := kmsg.NewPtrProduceRequest()
	produce.TransactionID, produce.Acks, produce.TimeoutMillis = &name, -1, 10_000
	produce.Topics = append(produce.Topics, rows)
	f.unverified(func() (int16, error) {
		answer, err := produce.RequestWith(f.t.Context(), f.client)
		if err != nil {
			return 0, err
		}
		return answer.Topics[0].Partitions[0].ErrorCode, nil
	})
}

// verify sets whether the broker checks that a coordinator knows of a transaction.
func (f *hangingTransaction) verify(on string) {
	f.t.Helper()
	set := kadm.AlterConfig{Op: kadm.SetConfig, Name: "transaction.partition.verification.enable", Value: &on}
	if _, err := f.admin.AlterBrokerConfigs(f.t.Context(), []kadm.AlterConfig{set}); err != nil {
		f.t.Fatal(err)
	}
}

// unverified repeats a request until the broker has heard that it need not verify it.
func (f *hangingTransaction) unverified(request func() (int16, error)) {
	f.t.Helper()
	tier.Wait(f.t, "the broker to stop verifying transactions", func() bool {
		code, err := request()
		if err == nil {
			err = kerr.ErrorForCode(code)
		}
		if err != nil && err != kerr.InvalidTxnState {
			f.t.Fatal(err)
		}
		return err == nil
	})
}

// transactionalRecord returns a batch with one record, as in produce requests.
func transactionalRecord(producer int64, epoch int16, value string) []byte {
	record := kmsg.Record{Value: []byte(value)}
	const lengthsOfEmpty = 6 // attributes, two deltas, and the lengths of the key, the value and the headers
	record.Length = int32(lengthsOfEmpty + len(value))
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: 1 << 4, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: producer, ProducerEpoch: epoch, NumRecords: 1, Records: record.AppendTo(nil),
	}
	raw := batch.AppendTo(nil)
	const beforeLength, beforeCRC = 12, 21 // bytes up to the end of each
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-beforeLength))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[beforeCRC:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}
