// Package worker is a worker's side of the protocol between workers and their coordinator. It starts
// the lanes of a group from a manifest, uploads and reports their snapshots, and publishes committed outputs.
//
//	Worker     talks to the coordinator; starts a group from a root, and restarts it
//	group      the lanes (see package lane) and everything below, under one generation
//	reporter   turns cuts into packs and reports
//	outputs    decides which outputs are open, and when they close
//	publisher  publishes closed outputs and writes dead letters, once they are committed
//	compactor  runs the merges of segments that the coordinator schedules
//	storage    reads and writes objects
//
// # Invariants
//
//   - A report covers the parts of all lanes, or is never sent. Its packs are stored before.
//   - At most one snapshot is in flight.
//   - After any failure, the whole group restarts from the committed manifest.
//   - Only outputs and dead letters that a committed manifest lists are published.
//   - A worker that loses its coordinator keeps its group, and its sources wait. The next
//     coordinator either resumes the group or has it restarted from the manifest.
//
// The package decides neither which snapshots are committed nor which worker owns which splits and
// partitions; see checkpoint and internal/coord. Package run has the processes, signals and flags.
package worker
