// Package rank implements the operators that order the rows of a key: top-N and deduplication.
//
// Top-N is incremental maintenance of a top-k view, like Flink's rank operators and RisingWave's
// TopN executors. For a changelog, it stores all rows in order, and reads only the first N of a
// key. A change beyond them reads no more than that, and a key may be larger than memory. With
// ties, so may its result.
//
// # State
//
// The input and the options determine the implementation, and with it the state of each key:
//
//	topOne       N = 1, append-only input  the best row
//	updatingTop  append-only input         the best N rows, with counts; see rowstore.Sorted
//	             a changelog               all rows in order, with counts
//	tiedTop      ties                      the same, but of append-only input only the result
//	windowTop    either, in a window       the same, by window end; displaced rows only expire
//	keepFirst    deduplication             the last emitted time, and rows ahead of the watermark
//	keepLast     latest row with a gap     the start time and latest row of each open run
//
// Most rows of an append-only input are rejected by a threshold, without a read; see rankBounds.
// Thresholds are not stored. They are learned again after a restart or an eviction.
//
// # Invariants
//
//   - Rows are totally ordered (see rowstore.Order), so a result does not depend on arrival order.
//     The exceptions are late rows, and deduplication without event times.
//   - Changes are mini-batched. An operator records a key's result before its first change, or
//     holds the changes back, and emits the net difference by the next barrier. Emitted results
//     therefore need no checkpointing.
//   - Within one flush, the retractions of a key precede its inserts.
//
// # Rationale
//
// A rank may change with every input row, but nobody sees it before the checkpoint commits.
// Emitting each change would therefore only add work downstream.
package rank
