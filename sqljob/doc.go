// Package sqljob compiles SQL into a job, or into a part of one. docs/write/sqljobs.md describes
// the statements.
//
//	script := sqljob.New(job, kafka.Connector())
//	script.Table("orders", orders)
//	totals := script.Query("totals", "SELECT city, sum(amount) AS total FROM orders GROUP BY city")
//
// Binding needs the columns of the sources, so each result is a deferred part of the job's outline
// (see planner.Part). The columns that it was bound to are stored with the plan.
//
// # Edits
//
// A statement is identified by the rows that it computes; see algebra.Identity. While that stays
// the same, each start copies its operators from the stored plan, so they keep their state. Their
// names contain a digest of the identity, so stored state is never reinterpreted.
//
// Statements that started together form a revision, and share their sources and the views that they
// read. An added or changed statement starts a new revision, which leaves the others alone. It
// scans the stored rows of the views and captured tables that it reads, and has its own sources for
// any other input. Package edit then decides which of its nodes are really needed, and which can
// use stored state.
//
// Arrangements are the exception: statements of any revision may share one. See plan.Arrangement.
// An unchanged view keeps its arrangements, until the user asks to rebuild it.
//
// # Rationale
//
// The identity is taken before optimization, and omits names. Otherwise renaming a column, or a
// better optimizer, would discard state and read the sources again, although their old input may
// have expired. A replaced view does not advance during the build, and both of its definitions
// occupy the bucket.
package sqljob
