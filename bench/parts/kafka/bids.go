package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/formats"
)

// bids has the columns of a bid in the Nexmark benchmark.
var bids = arrow.NewSchema([]arrow.Field{
	{Name: "auction", Type: arrow.PrimitiveTypes.Int64},
	{Name: "bidder", Type: arrow.PrimitiveTypes.Int64},
	{Name: "price", Type: arrow.PrimitiveTypes.Int64},
	{Name: "channel", Type: arrow.BinaryTypes.String},
	{Name: "url", Type: arrow.BinaryTypes.String},
	{Name: "at", Type: arrow.FixedWidthTypes.Timestamp_us},
	{Name: "extra", Type: arrow.BinaryTypes.String},
}, nil)

const (
	partitions = 4
	chunk      = 5000
)

// rows generates n bids starting at index from, at 100,000 bids per second of event time.
func rows(from, n int) arrow.RecordBatch {
	b := array.NewRecordBuilder(memory.DefaultAllocator, bids)
	defer b.Release()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
	for i := from; i < from+n; i++ {
		b.Field(0).(*array.Int64Builder).Append(int64(i*7919) % 10_000)
		b.Field(1).(*array.Int64Builder).Append(int64(i * 31 % 100_000))
		b.Field(2).(*array.Int64Builder).Append(int64(i*17%10_000_000) + 100)
		b.Field(3).(*array.StringBuilder).Append(fmt.Sprint("channel-", i%1000))
		b.Field(4).(*array.StringBuilder).Append(fmt.Sprintf("https://www.nexmark.com/item.htm?query=%d", i%1000))
		b.Field(5).(*array.TimestampBuilder).Append(arrow.Timestamp(start + int64(i)*10))
		b.Field(6).(*array.StringBuilder).Append("abcdefghijklmnopqrstuvwxyz")
	}
	return b.NewRecordBatch()
}

// fill creates a topic with n bids. Each partition ends with an extra bid an hour later, which
// closes all windows.
func fill(ctx context.Context, brokers []string, topic string, format formats.Format, n int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	encode, err := format.NewEncoder(ctx, formats.Topic{Name: topic}, bids)
	if err != nil {
		return err
	}
	const hour = 3600 * 100_000 // in bids
	for from := 0; from <= n; from += chunk {
		batch := rows(from, min(chunk, n-from))
		if from == n {
			batch = rows(n+hour, partitions)
		}
		var out formats.Messages
		err := encode.Encode(ctx, &out, batch)
		batch.Release()
		if err != nil {
			return err
		}
		records := make([]*kgo.Record, out.Len())
		for i := range records {
			records[i] = &kgo.Record{Partition: int32(i % partitions), Value: out.At(i)}
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("fill topic %s: %w", topic, err)
		}
	}
	return nil
}
