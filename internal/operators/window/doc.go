// Package window implements windowed aggregation: tumbling, hopping, cumulating and session windows
// in event time, tumbling windows in processing time, and count windows. Watermarks, allowed
// lateness and session merging follow Akidau et al., "The Dataflow Model" (VLDB 2015).
//
// # Algorithm
//
// Each open fixed window has its own hash aggregation table. The slide divides time into slices,
// and all rows of a slice belong to the same windows, so windows are assigned per slice rather than
// per row. A window fires when the watermark reaches its end. Within the allowed lateness, each
// batch that changes a result fires it again. The firing number is the column "pane", in state and
// in the output. Everywhere else, a pane is the partial aggregates of one slice. Package
// calendar computes all bounds; with months or a time zone, slices differ in length.
//
// With plan.WindowSpec.Early, the result is a changelog that also has the open windows; see
// early.go.
//
// Four optimizations reduce the work:
//
//   - Panes (Li et al., "No Pane, No Gain", SIGMOD Record 2005). If windows overlap and the
//     aggregates are commutative, a row updates one pane instead of every window.
//   - Subtract-on-evict. If the aggregates are also invertible, slidingWindow derives each window
//     from the previous one by adding one pane and subtracting another.
//   - Two-phase aggregation. PreAggregator combines rows before a shuffle between workers.
//   - Limit pushdown. topFilter drops results that a downstream top-N would discard.
//
// # State
//
//	fixed windows            key, window end  ->  accumulators [, firing]
//	sessions                 key, due time    ->  accumulators, first, last [, firing]
//	count, processing time   key              ->  accumulators, rows, first, last; one timer
//	all but count windows    key, time, value ->  count; see aggfunc.ExternalValues
//
// # Invariants
//
//   - The input is append-only.
//   - An on-time firing writes no state. The committed watermark records that it happened.
//   - Panes exist only in memory, and are merged into their windows before each snapshot.
//   - A row that would overflow a sum in any of its windows becomes a dead letter and counts in
//     none.
//   - The open sessions of a key are more than the gap apart.
package window
