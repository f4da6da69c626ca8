// Package join implements three equi-joins: of two streams (Kind), of a stream with the versions of
// another (AsOfKind), and of a stream with an external table (LookupKind).
//
// # Stream join
//
// The stream join is a symmetric hash join (Wilschut and Apers, "Dataflow Query Execution in a
// Parallel Main-Memory Environment", 1991). Both inputs are partitioned by the join key, and each
// has a table in keyed state. The input that a batch arrives on is the probe side, and the other is
// the build side. join.process takes a batch through these steps:
//
//  1. prepareProbes computes each row's expiry time, and drops rows that have already expired as
//     late.
//  2. probe collects the build entries with the same key. If they expire, it reads only a range of
//     times.
//  3. emitMatches applies the residual predicate to these pairs and emits the matches.
//  4. handleMissedPartners finds rows whose partners may have expired. They have joined the
//     remaining partners, but count as late and are never emitted as unmatched.
//  5. emitAndStore emits the batch's outer rows, and inserts its rows into their own side's table.
//     A retraction subtracts one from the count of its row. Neither reads the table, unless the
//     retracted row has a degree.
//
// Outer, semi and anti joins store each row's degree: its number of matches, which stops growing
// once positive if the other input is append-only. The row's padded or semi-join result is emitted
// or retracted when the degree changes between zero and one. If all rows of a key match each other,
// no degree is stored, and that happens when the other side gains or loses the key (presence.go).
// If every outer side expires, and not because of KeepFor, outer rows are deferred: they are
// emitted on expiry, which keeps the output append-only.
//
// join.Watermark expires rows at the end of their window, a fixed time after their event time, or
// at a time in one of their columns. plan.go derives which applies, and which rows must be stored
// at all. filtered.go drops rows that can never match. matches.go reads the build entries
// of a whole batch in columns. log.go and runtimefilter.go are optimizations that planner rules
// enable; skip them on a first reading.
//
// If the condition compares the inputs with <, > or BETWEEN, their tables may be sorted, and a
// probe then reads only a range (rangeplan.go, ranges.go, intervals.go). If one input is a scalar
// subquery, its updates read only the rows whose result may change (dynamicfilter.go). In a bounded
// plan, one input ends before the other begins, and only the first is stored (twophase.go). A
// stream that looks up the current rows of a table is stored only inside a transaction
// (current.go).
//
// # State
//
//	NAME.left, NAME.right
//	  rows that expire      key | expiry time | sequence number -> :count [:time] [:matches] columns
//	  append-only input     key | sequence number               -> the same
//	  changelog             key | fingerprint                   -> the same
//	  sorted by a value     key | sort key | fingerprint        -> the same
//	  sorted by intervals   key | level | low end | fingerprint -> the same
//	  deferred lookups      key | barrier | index | time | [position] -> the same
//	NAME.latest (as-of)     key | [expiry time]                 -> :time, columns
//
// The tables with :count are of type objstate.Ordered, so a key may be larger than memory. Only the
// columns in use are stored. The column :matches holds the degree. A lookup has no state.
//
// # Invariants
//
//   - After each batch, a stream join has emitted the join of all rows so far, except for deferred
//     outer rows. Only a dynamic filter holds input back for the checkpoint.
//   - A row expires only when no row at or after the watermark can match it. An earlier row that
//     may have missed a match is counted as late. A TTL is the exception; see ttl.go.
//   - If either input is a changelog, nothing expires, because a retraction may refer to any old
//     row.
//   - A key that contains a null matches nothing.
package join
