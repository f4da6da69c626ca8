// Package merges simulates the snapshots and compactions of a job in virtual time. It measures how much
// space the state takes compared with its live rows, how many segments a lookup consults, and how
// many bytes are written for each byte that a snapshot writes.
//
//	workload ── rows of a second ──> lanes (objstate.Store) ── cut, report ──> coord.Machine
//	                                                                                 │
//	         compaction.Runner, at a fixed rate of bytes <── tasks ── root, garbage ─┘
//
// All decisions and all bytes come from the production code: stores freeze and encode state,
// coord.Machine requests snapshots, folds reports, plans compactions and names the garbage, and
// compaction.Runner merges real segments.
//
// Only time, the bucket and the speed of compactions are simulated. The bucket is in memory. A
// task's result is available once the time has passed that its reads and writes take at the
// configured throughput. The same options therefore give the same figures on every machine.
//
// At the end, the rows in the segments are compared with the live rows of the workload.
package merges
