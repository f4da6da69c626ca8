// Package arrange implements the delta join, which computes the changes of a join of any number of
// inputs from indexes of these inputs alone (Blakeley et al., "Efficiently Updating Materialized
// Views", SIGMOD 1986). It has no state of its own, so all joins of a job can read the same indexes
// (McSherry et al., "Shared Arrangements: Practical Inter-Query Sharing for Streaming Dataflows",
// VLDB 2020).
//
// # Indexes
//
// An index is an arrangement, which holds the rows of its input as a multiset per key, or else a
// captured table, which the job stores by its primary key anyway. Both are tables of immutable
// sorted runs. A join runs in later stages, and reads these runs through an objstate.Import:
//
//	carry ─> key-by ─> arrange ─> import ┄> the stages of a join
//	source ─> key-by ─> normalize ─> import ┄> the stages of another
//
// The time of a delta join advances in checkpoints. The old rows of an index are those at the last
// barrier, the new rows those at the next, and the kept rows those at both. The runs between the
// two barriers are its changes.
//
// # The join
//
// The inputs form a tree; see plan.DeltaJoin. Its root is the facts F, and each dimension D1 ... Dn
// is looked up by columns of its parent. The change of the result is the sum of these terms:
//
//	inserts of F ⋈ new D1 ⋈ ... ⋈ new Dn  -  retractions of F ⋈ old D1 ⋈ ... ⋈ old Dn
//	for each i:  kept F ⋈ kept D1 ⋈ ... ⋈ changes of Di ⋈ ..., and again new or old for the rest
//
// A row thus belongs to the term of the first input that has changed for it. For a left, semi or
// anti join, read Di as the function from a key to the appended columns, which may be all null. All
// terms share one pipeline, in which plan.CauseColumn records the term i of each row. For the later
// terms, the changed keys first travel up the tree:
//
//	changed-keys(D2) ─> referrers(D1) ─┐
//	changed-keys(D1) ──────────────────┴> referrers(F) ─> facts
//
//	facts ─> delta-join(D1) ─> delta-join(D2) ─> joined
//
// ReferrersKind reads a secondary index of the parent, which stores only the references and the
// parent's own key. It is omitted where these are the same columns.
//
// A join that an edit adds replays the old rows of F behind a backfill, and joins them with the old
// dimensions.
//
// # Invalid values
//
// A value that could not be read must fail its row only in the views that use its column. CarryKind
// therefore turns batch.Batch.Invalid into a column, which the rows of a join keep, and JoinedKind
// turns it back.
//
// # State
//
//	NAME   key | the columns, as rowstore.Codec encodes them  ->  :copies
//
// The terms of the table list the columns.
//
// # Invariants
//
//   - At each barrier, a delta join has emitted the join of its indexes.
//   - Each retraction is a row of the old result, and each insert a row of the new. No order of
//     these can make a retraction overtake the insert that it undoes, and no row appears only in
//     passing.
//   - A key that contains a null matches nothing.
//   - Rows have no event time, and never expire.
//
// # Rationale
//
// A delta join needs no timestamps on its rows, because barriers are already consistent cuts. It
// does not run in the stages of its indexes, because each term visits them in a different order,
// and stages cannot form a cycle. In exchange, all its work falls between a barrier and its commit.
// That lengthens the checkpoint, but a row that changes many times in between is joined once.
package arrange
