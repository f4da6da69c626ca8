// Package kinesis reads and writes Amazon Kinesis data streams.
//
//	job.Source("clicks", kinesis.Source{Stream: "clicks", Like: click{}})
//	totals.Sink("totals", &kinesis.Sink{Stream: "totals", Key: []string{"page"}})
//
// Each shard is a split. As in the Kinesis Client Library, a child shard is read only after its
// parents have ended, which keeps each key in order across resharding. A position is a sequence
// number plus an index into the next aggregated record. One goroutine per shard polls or subscribes
// (enhanced fan-out) into a bounded queue.
//
// Kinesis has no transactions, so a [Sink] delivers at least once, with a stable id on each row.
package kinesis
