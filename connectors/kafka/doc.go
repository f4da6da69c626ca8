// Package kafka reads and writes Kafka topics.
//
//	orders := job.Source("orders", kafka.Source{
//		Brokers: []string{"127.0.0.1:9092"},
//		Topic:   "orders",
//		Like:    Order{},
//	}, sabot.EventTime("at", sabot.MaxDelay(5*time.Second)))
//
// # Reading
//
// Each partition of a [Source] is a split, and its position is "OFFSET/LEADER_EPOCH". The epoch
// lets the broker detect log truncation (KIP-320). Inside a record with several rows, "/ROWS"
// follows. Positions live in checkpoints; the source never joins a consumer group. One fetcher per
// process queues raw record batches (fetcher.go), and each lane decodes its partitions straight
// into Arrow columns (reader.go).
//
// # Publishing exactly once
//
// A [Sink] is a transactional outbox: rows are committed to the bucket first, so publishing can
// always be retried. Each output is one Kafka transaction (KIP-98), which also stores the output's
// number as a consumer group offset:
//
//	open        InitProducerID("sabot.JOB/SINK/RANGE")    fences earlier publishers
//	            OffsetFetch("sabot.JOB/RUN/SINK/RANGE")   reads the last published number
//	publish(n)  Produce(rows), TxnOffsetCommit(n)         skipped if n was already published
//	            OffsetFetch("sabot.JOB/RUN")              aborts if a later run has fenced this one
//
// The rows and the number commit atomically, so a successor knows whether to skip the output, and
// the brokers fence zombies. An [Immediate] sink uses no transactions and delivers at least once.
//
// A transaction may span the topics of [Sink.Topics]. The list is fixed, so that recovery knows where to
// look for open transactions and for lost outputs. All offsets are stored for [Sink.Topic].
//
// The sink of a mirrored table is compacted, and shares its clients with the other tables; see
// mirror.go. It may keep deleted rows; see softdelete.go.
package kafka
