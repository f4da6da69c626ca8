// Package coord implements the coordinator of a job. It assigns splits and partitions to the workers,
// asks them for snapshots, folds their reports into the next manifest and commits it. It also schedules
// compactions, keeps savepoints, and deletes the objects that no manifest names any more.
//
// # Structure
//
// Machine makes all decisions. It is a deterministic state machine without I/O or a clock of its own:
// messages, results of commits and the time go in (Step, CommitDone, Tick), and Ready returns the
// resulting actions: messages to send, a manifest to commit, objects to delete. The simulation in
// internal/sim runs the same code.
//
// Driver does the I/O. One goroutine drives the machine; others receive messages, commit, write copies
// of manifests and delete objects. Run joins all of them before it returns:
//
//	d := coord.NewDriver(options, store)
//	go d.Attach(ctx, "worker-1", conn) // for each worker that connects
//	root, err := d.Run(ctx, checkpoint.TakeOver(old), version)
//
// Policy chooses the references to compact, and assign the owners of splits and partitions. Status.Why
// explains why a job is stuck or slow. NewPipe connects a worker in the same process; package
// internal/control connects workers in other processes.
//
// # Invariants
//
//   - At most one commit is in flight, and each group has at most one open snapshot. While a commit is in
//     flight, no snapshot is requested and no report is folded.
//   - If no group has anything new, there is no snapshot, no commit and no request to the bucket.
//   - No two snapshots of a term have the same number.
//   - Before a group restarts or moves to another worker, a manifest that raises its generation is
//     committed. Reports from before the restart can then no longer be folded.
//   - An object is deleted only after the commit of a manifest that makes it collectable. If the process may
//     have been paused, it first reads CURRENT to check that it still leads the job.
//   - After a commit has failed, nothing else is committed: the request may still take effect. The
//     coordinator ends, and the next one starts from CURRENT.
//
// # Scope
//
// The package does not read state or rows. The rules for changing a manifest are in package checkpoint, and
// leader election is in objstore/lease.
package coord
