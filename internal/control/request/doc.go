// Package request passes one-time actions to a job through numbered logs in its bucket. A job has
// two logs: SQL servers write statements to [Clients], and the owner writes repairs to [Owner].
//
//	sender   [Log.Submit] appends a [Request], and a sync wakes the job
//	job      [Log.Read] and [Log.Pending] find the request, and the term ends
//	job      the next start carries it out or refuses it, and calls [Log.Settle]
//	sender   [Log.OutcomeOf] finds the outcome in a later manifest
//
// # Invariants
//
//   - A log is one object with a JSON array, which changes only by conditional writes. Its requests
//     are numbered without gaps. The job never writes it to settle a request.
//   - One commit stores both the effect of a request and its outcome, so a request takes effect
//     exactly once, whichever process crashes. Outcomes survive restores and new runs.
//   - The job does not trust a log. It ignores requests that are out of sequence, and refuses
//     requests that fail [Log.Check].
//
// The package carries nothing out. Packages startup and teardown do that.
package request
