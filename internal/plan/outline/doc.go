// Package outline holds a job as its program has written it: the operators of Go, and one deferred
// node for each SQL statement. It knows no columns, and does no I/O. Package planner turns an
// outline into a typed plan.
//
// The types sabot.Job and sabot.Stream are defined as Job and Stream, without their methods. Front
// ends and the runtime therefore reach an outline by a conversion, and package sabot exports only
// what a user writes:
//
//	o := (*outline.Job)(job)
package outline
