// Package health records a job's incidents and derives its health from the bucket.
//
// Incidents are stored in two places, so that a healthy run makes no extra request. Dead letters,
// late rows, set-aside files and lost processes accompany a commit and are part of the manifest.
// Failures and outages may prevent commits, and are written to the JSON object FAILURES.
//
// The last failure is unresolved while the manifest is the one that the failing process saw, or
// while the manifest is marked as failing. The mark survives the takeover commits of a crash loop,
// and tells an idle invocation that it has a failure to resolve. A run clears the mark when it ends
// cleanly, or with a commit after coord.RecoveryTime.
//
// An idle job commits nothing, so its manifest cannot tell a job that has caught up from one that
// is stuck or gone. The leader of a job with views or mirrors therefore writes the JSON object
// PULSE, which says up to which time the views reflect the input: once a minute, whenever the job
// falls behind or catches up, and at the end of the process. On Lambda, PULSE also records the
// schedule, and the alias through which readers wake the function.
//
// Nothing here affects a job's results. FAILURES and PULSE may be deleted at any time.
//
// A killed process cannot record its failure, so a kill is inferred later. Writing a marker at the
// start of each invocation would be more direct, but would dominate the cost of an idle job.
package health
