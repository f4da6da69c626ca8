// Package arrange implements the joins of SQL that store each row once. Their state is made of
// arrangements: the rows of an input as a multiset per key, in an objstate.Ordered table.
//
// # Shared joins
//
// An arrangement may belong to the job, so that any number of joins read it (McSherry et al., "Shared
// Arrangements: Practical Inter-Query Sharing for Streaming Dataflows", VLDB 2020).
//
//	carry ─> key-by ─> arrange ─┬─> shared-join ─> backfill ─> views
//	carry ─> key-by ─> arrange ─┴─> shared-join ─> backfill ─> views
//
// Kind stores a batch and passes it on. JoinKind has no state: it probes the other arrangement, which is
// in the same lane. Both arrangements get their rows from shuffles, so the other one is never in the
// middle of a change. A join that is added later replays its left arrangement; see operator.Replayer.
//
// A value that could not be read must fail its row only in the views that use its column. CarryKind
// therefore turns batch.Batch.Invalid into a column, and the join turns it back.
//
// # State
//
//	NAME   key | all columns, as rowstore.Codec encodes them  ->  :copies
//
// The terms of the table list the columns, and Narrow removes some of them.
//
// # Invariants
//
//   - After each batch, a shared join has emitted the join of the rows of its arrangements.
//   - A key that contains a null matches nothing.
//   - Rows have no event time, and never expire.
package arrange
