// Package clientview passes the statements with which clients create, replace and drop materialized views to a
// job, and applies them to its script. See ADR 368.
//
//	server   Submit appends a Request to the object _requests/JOB, and syncs the job
//	job      Read finds the request; a start calls Apply, and compiles the resulting script
//	job      one commit stores the new plan, the number of the request and its plan.Outcome
//	server   finds the outcome in the plan, and waits for the build
//
// # Invariants
//
//   - The manifest is the only catalog. The object holds requests, never views.
//   - Requests are numbered without gaps. The manifest has the number of the last one that is settled, and that
//     number never decreases, so each request takes effect at most once.
//   - The job does not trust the object. It ignores whatever does not continue the sequence, and Apply accepts
//     only statements about client views.
//
// The package does not bind queries. Package sqljob does that, and refuses files and other privileges there.
package clientview
