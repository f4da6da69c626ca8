// Package merges measures the space, read and write amplification of the compaction policy, in a
// deterministic simulation with virtual time.
//
//	workload ── writes ──> lanes (objstate.Store) ── snapshot reports ──> coord.Machine
//	                                                                            │
//	             compaction.Runner, at a fixed throughput <── tasks, manifest ──┘
//
// The stores, the coordinator's state machine and the compactions are production code, and the
// segments are real. Only the clock, the bucket and the compaction speed are simulated, so the same
// options give the same figures on every machine. At the end, the stored rows are checked against
// the workload's live rows.
package merges
