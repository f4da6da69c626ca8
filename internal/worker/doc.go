// Package worker implements the worker's side of the checkpoint protocol. A Worker talks to the
// coordinator and runs one group: a set of splits and partitions that is restored from one
// manifest. Package lane processes the rows.
//
// # From a barrier to published output
//
// Sinks are exactly-once through two-phase commit, as in Flink. The packs are the prepared
// transaction, and the manifest is the commit record.
//
//   - group.snapshot receives the coordinator's request and triggers a barrier in the lanes.
//   - reporter.write encodes the resulting lane.Snapshot into packs, uploads them and sends a
//     pb.Report. outputs.report assigns the sink rows to outputs and decides which outputs close.
//   - The coordinator applies the reports of all groups and commits a manifest; see package coord.
//   - group.committed passes the manifest to the lanes and to the publisher, which delivers closed
//     outputs to their sinks under deterministic ids.
//   - The next report acknowledges the published outputs, and the manifest drops them.
//
// If a sink falls behind, its next output stays open and merges the waiting checkpoints; see
// checkpoint.Waits and package merge. Each sink publishes independently of the others, and fails
// alone; see checkpoint.FailedSinks.
//
// # Invariants
//
//   - At most one snapshot is in flight. Its report covers all lanes and follows its uploads.
//   - Only committed outputs and dead letters are published.
//   - After any failure, or without a coordinator, the group stops. All groups then restart from
//     the committed manifest.
package worker
