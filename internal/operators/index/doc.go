// Package index maintains the secondary indexes of materialized views.
//
// An index is a global, covering index: one more arrangement of all rows and columns of its view,
// under a single stream key. Package view reads it. Its input is
//
//	view -> backfill -> project (adds the key) -> key-by -> index
//
// so the index and the view contain the same rows at every checkpoint. An index that an edit adds
// replays the view while the job runs.
//
// A unique index also has a key-by on its columns and a [UniqueKind] after the backfill. It cannot
// refuse a change that the source has committed, so it reports duplicates as failing rows.
//
// # State
//
// The table has the layout of an objstate.Ordered. Its suffix is the sort key of the whole row (see
// rowstore.Order.AppendKey), which begins with the columns of the index. The table stores the same
// columns as the view's table: the number of copies, and the row. All writes are blind, so the
// operator holds only uncommitted changes.
//
// # Limits
//
// One lane applies all changes of an index. Expression indexes and partial indexes are not
// supported, because an expression could fail for a row that the view contains.
package index
