// Package sqljob compiles SQL into a job, or into a part of one. docs/sqljobs.md describes the statements.
//
//	script := sqljob.New(job)
//	script.Table("orders", orders)
//	totals := script.Query("totals", "SELECT city, sum(amount) AS total FROM orders GROUP BY city")
//
// Binding needs the columns of the sources, so each result is a deferred part of the job (see
// sabot.Job.Defer). The columns that it was bound to are stored with the plan.
//
// # Edits
//
// The names of a statement's operators contain a digest of its plan, so state never gets another meaning.
// Statements that started together form a generation, and share their sources and the views that they read.
// An added or changed statement starts a new generation, which reads its input from the beginning and
// leaves the others alone.
package sqljob
