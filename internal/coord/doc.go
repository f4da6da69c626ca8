// Package coord implements the coordinator of a job. It assigns splits and partitions to workers,
// drives checkpoints, schedules compactions, manages savepoints and collects garbage.
//
// Machine makes all decisions. Like etcd's raft package, it is a deterministic state machine
// without I/O: messages and time go in, and Ready returns the actions to perform. Driver performs
// them in production, and test/engine/sim under fault injection.
//
// # From a barrier to a committed manifest
//
//   - A worker's pb.Progress shows new rows. After the interval, Machine.requestCheckpoint triggers
//     a barrier in every worker; packages worker and lane describe their side.
//   - Machine.forward passes each pb.Notice on to its readers. Notices carry the barrier from stage
//     to stage, behind the rows; see package exchange.
//   - Each worker uploads its packs and sends a pb.Report.
//   - When all have reported, Machine.nextManifest applies the reports to a copy of the manifest
//     (checkpoint.Apply).
//   - Driver.commit swaps CURRENT (checkpoint.Store.Commit). The rows are now durable.
//   - Machine.CommitDone sends the manifest to the workers, which publish its closed outputs.
//
// A client that must read its own writes calls Driver.Sync. The machine then runs a round, in which
// all readers catch up with their input; see rounds.go. A short run is the first round of its term.
//
// # Invariants
//
//   - At most one checkpoint is open, and at most one commit is in flight. A checkpoint is
//     requested only after the previous one is committed.
//   - An idle job takes no checkpoints and makes no commits.
//   - After any failure or change of assignment, a new generation is committed and all groups
//     restart from that manifest. Messages of earlier generations are dropped.
//   - The list of splits does not change while a checkpoint is open, so all groups agree on it at
//     the barrier.
//   - An object is deleted only after a commit has made it collectable.
//   - A failed commit ends the term, because the write may still take effect.
//
// The package never reads state or rows. Leader election is in internal/storage/lease, and the gRPC
// transport in internal/control; NewPipe connects a worker in the same process.
package coord
