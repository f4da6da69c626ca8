// Package join implements three equi-joins: of two streams (Kind), of a stream with the versions of
// another (AsOfKind), and of a stream with an external table (LookupKind).
//
// # Stream join
//
// The stream join is a symmetric hash join (Wilschut and Apers, "Dataflow Query Execution in a Parallel
// Main-Memory Environment", 1991). Both inputs are partitioned by the join key, and each has a hash table
// in keyed state. The input that a batch arrives on is the probe side, and the other is the build side.
// join.process takes a batch through these steps:
//
//  1. prepareProbes computes each row's expiry time and drops the late rows.
//  2. probe collects the build entries with the same key and compatible times.
//  3. emitMatches applies the residual predicate to these pairs and emits the matches.
//  4. build inserts the rows into their own side's table. A retraction deletes its row instead.
//
// Outer, semi and anti joins store each row's degree: its number of matches. The row's padded or
// semi-join result is emitted or retracted when the degree changes between zero and one. If outer rows
// expire, they are emitted on expiry instead, which keeps the output append-only.
//
// plan.go derives which rows must be stored, and for how long, from time bounds and unique keys.
// filtered.go drops rows that can never match. log.go and runtimefilter.go are optimizations that
// planner rules enable; skip them on a first reading.
//
// # State
//
//	NAME.left, NAME.right   key | [expiry time] | sequence number -> [:time] [:matches] columns in use
//	NAME.latest (as-of)     key | [expiry time]                   -> :time, columns in use
//
// The column :matches holds the degree. A lookup has no state.
//
// # Invariants
//
//   - After each batch, a stream join has emitted the join of all rows so far, except for deferred
//     outer rows. It holds no output back for the checkpoint.
//   - A row expires only when no row at or after the watermark can match it. An earlier row that may
//     have missed a match is counted as late.
//   - If either input is a changelog, nothing expires, because a retraction may refer to any old row.
//   - A key that contains a null matches nothing.
package join
