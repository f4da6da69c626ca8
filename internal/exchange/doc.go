// Package exchange implements the hash-partitioned shuffle between two stages. As in Volcano
// (Graefe, "Encapsulation of Parallelism in the Volcano Query Processing System", 1990), the
// exchange hides routing and transport from the operators.
//
// Each keyed stage of a worker has one Receiver, which fills an Inbox for each lane of the stage.
// Each upstream lane has a Sender. NewReceiver selects the transport from the manifest:
//
//	memory (one group owns the job)  Sender ───────────────────────────────────────────> Inbox
//	bucket (several groups)          Sender ─> Buffer ─> pack ─> commit ─> Receiver.Run ─> Inbox
//
// The memory transport sends watermarks and barriers in band. The bucket transport materializes
// the shuffle: rows are uploaded with the sender's snapshot and read only after its commit. The
// receiver then acts as a source. It injects barriers, takes watermarks from the manifest, and has
// read positions that are checkpointed with the state of its stage.
//
// # Stored format
//
// A pb.Exchange is a run of adjacent blocks in one pack, ordered by key hash. Each block is an
// Arrow IPC stream with the columns of the stream, followed by metadata columns (see
// pack.WithMetadata).
//
// # Invariants
//
//   - Rows of one key from one sender arrive in order, also when a restart changes the transport.
//   - A watermark never overtakes rows. An input's watermark is the minimum over its producers.
//   - Barriers are aligned (Carbone et al., "Lightweight Asynchronous Snapshots for Distributed
//     Dataflows", 2015). At a barrier, a lane has seen exactly the rows sent before that barrier.
//   - Queues are bounded. A full queue blocks its producer, and no row is dropped.
//
// The package does not write to the bucket. Package worker uploads the result of Encode.
package exchange
