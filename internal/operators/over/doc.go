// Package over implements SQL's window functions: it extends each row with ranks, values of
// neighboring rows, and aggregates over a frame of the rows with the same key.
//
// Two operators decide which rows to emit, and share an evaluator that computes their results:
//
//   - streaming handles append-only input in event time. It emits each row once, when the watermark
//     has passed all rows that the result depends on, and then deletes the rows that no later
//     result needs. If results depend on later rows, the output watermark trails the input
//     watermark.
//   - updating handles changelogs, other orders, and functions of a whole partition. It stores all
//     rows in order, but no results. A flush finds the spans that the changes affect, and evaluates
//     them twice: over the old rows for the retractions, and over the new rows for the inserts. It
//     reads only these spans and their frames. If results depend on all earlier rows, it resumes
//     from a summary of them; see marks and totals.
//
// Both ends of a frame only move forward, so an aggregate adds and removes each row once. This is
// the removable cumulative aggregation of Leis et al., "Efficient Processing of Window Functions in
// Analytical SQL Queries" (VLDB 2015). The exceptions are listed at window.recomputes. With
// EXCLUDE, a frame has a hole that also only moves forward, so a row may enter and leave twice.
// Frames and spans may therefore be larger than memory; see pages.
//
// # State
//
//	updating   NAME         all rows in order, with counts; see rowstore.Sorted
//	           NAME.marks   positions, ranks and running accumulators, every few dozen rows
//	streaming  NAME         by time: waiting rows, and emitted rows that later results need
//	           NAME.keys    positions, ranks, and accumulators of frames with an unbounded start
//	           NAME.timers  the times at which keys can make progress
//
// The partitions of streaming and the accumulators of sliding frames are rebuilt after a restart
// or an eviction.
//
// # Invariants
//
//   - Rows are totally ordered (see rowstore.Order), so results do not depend on timing. The planner
//     gives rows with equal event times their order of arrival, as a first column.
//   - A result depends only on the rows, never on where the evaluation began. Otherwise a
//     retraction would differ from its insert.
//   - Within one flush, the retractions of a key precede its inserts. A spill may leave the inserts
//     to the next barrier; see withdrawals.
//
// # Rationale
//
// The output watermark of streaming trails by a constant that follows from the plan. Holding it at
// the oldest waiting row would let one idle key stop it, and every partition would have to commit
// its hold. Giving a row the time of its successor would put it into the wrong window.
package over
