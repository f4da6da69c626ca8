// Package lane runs the operators of one group. A lane is a goroutine that pushes batches through
// the operator chain of one stage, like a Flink subtask. A Set holds all lanes of a group.
//
// # The path of a row
//
//   - sourceLane.run picks the split with the lowest watermark and reads a chunk.
//     sourceLane.process assigns event times and passes the batch to the first target.
//   - Each node calls its operator, which pushes results to the next targets through node.Emit.
//   - At a KeyBy, a shuffleNode hands the rows to an exchange.Sender, which routes them by key
//     hash.
//   - keyedLane.run takes them from its inbox and runs the next chain. Stateful operators, such as
//     joins, update their operatorState in memory. If the job is behind, or that state is in a remote
//     bucket, a gatherer first collects the batches. A prefetcher downloads the blocks that they need.
//   - A sinkNode buffers the results until the next snapshot. Nothing is durable or visible yet.
//
// # Snapshots
//
// Checkpoints use asynchronous barrier snapshotting (Carbone et al., 2015), a variant of the
// Chandy-Lamport algorithm. Set.Trigger makes each source lane inject a barrier between two reads.
// At the barrier, lane.freeze detaches the lane's changed state and buffered rows, and forwards the
// barrier. The snapshotter collects these parts and the read positions into a Snapshot.
// A lane without input since the previous barrier only forwards the next one; see keyedLane.skip.
//
// The lanes keep running while package worker calls Snapshot.Encode and Encoded.AddTo, uploads the
// packs and reports to the coordinator. The committed manifest comes back through Set.Adopt.
//
// For a sync, Set.BeginRound makes each reader probe the end of its input. Set.CaughtUp reports
// when all readers have reached that end, and which snapshot contains those rows.
//
// # Invariants
//
//   - A snapshot's state and output reflect exactly the rows before its read positions.
//   - At most one snapshot is open, and it has a part from every lane.
//   - All lanes of all groups restart together. Otherwise some would receive rows twice.
package lane
