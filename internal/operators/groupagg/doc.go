// Package groupagg implements GROUP BY without windows, as incremental hash aggregation. The input
// may be append-only or a changelog. The output is a changelog: when a group's result changes, the
// old row is retracted and the new row inserted. DISTINCT over append-only input is append-only.
//
// Changes are buffered and consolidated, as in Flink's mini-batch aggregation, so a hot key usually
// costs one retraction and one insert per checkpoint. Groups are deleted by the counting algorithm
// of Gupta, Mumick and Subrahmanian, "Maintaining Views Incrementally" (SIGMOD 1993).
//
// # State
//
//	key  ->  accumulators, row count
//
// DISTINCT aggregates, percentiles, modes, and min and max over a changelog add value tables; see
// package aggfunc.
//
// # Shared groups
//
// A materialized view that only selects and renames these results stores no rows. Its readers
// compute them from the accumulators in the bucket; see SharedRows. If all consumers are such
// views, the operator emits nothing, and only counts the groups that gain or lose their result.
//
// # Invariants
//
//   - At every barrier, the emitted results match the accumulators. Results therefore need not be
//     stored: the row to retract is recomputed just before a group first changes.
//   - A group whose sum is out of range has a failure in place of its result, until the sum
//     returns.
//   - A group is deleted when its row count reaches zero, except in a global aggregation, which
//     always has exactly one result.
package groupagg
