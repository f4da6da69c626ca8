// Package coord implements the coordinator of a job. It assigns splits and partitions to workers,
// drives checkpoints, schedules compactions, manages savepoints and collects garbage.
//
// Machine makes all decisions. Like etcd's raft package, it is a deterministic state machine
// without I/O: messages and time go in, and Ready returns the actions to perform. Driver performs
// them in production, and internal/sim under fault injection.
//
// # From a snapshot to a committed manifest
//
//   - A worker's pb.Progress shows new rows. After the interval, Machine.requestSnapshots triggers
//     a barrier; packages worker and lane describe the worker's side.
//   - The worker uploads its packs and sends a pb.Report, which Machine.Step queues.
//   - Machine.nextManifest applies the queued reports to a copy of the manifest (checkpoint.Apply).
//   - Driver.commit swaps CURRENT (checkpoint.Store.Commit). The rows are now durable.
//   - Machine.CommitDone sends the manifest to the workers, which publish its closed outputs.
//
// # Invariants
//
//   - At most one commit is in flight, and each group has at most one open snapshot. During a
//     commit, no snapshot is requested and no report is applied.
//   - An idle job takes no snapshots and makes no commits.
//   - Snapshot numbers are unique within a term.
//   - A group's generation is bumped and committed before its assignment changes or it restarts
//     after a failure, which fences off its earlier reports.
//   - An object is deleted only after a commit has made it collectable.
//   - A failed commit ends the term, because the write may still take effect.
//
// The package never reads state or rows. Leader election is in objstore/lease, and the gRPC
// transport in internal/control; NewPipe connects a worker in the same process.
package coord
