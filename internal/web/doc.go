// Package web serves the page of a job, and the HTTP interface that it uses:
//
//	GET  /                                  the page
//	GET  /v1/jobs                           Jobs: the jobs of the bucket
//	GET  /v1/jobs/NAME                      Job: health, graph, the last hour, kept checkpoints
//	GET  /v1/jobs/NAME/shares               Shares: splits and partitions
//	GET  /v1/jobs/NAME/dead-letters         DeadLetters
//	GET  /v1/jobs/NAME/state                Tables of keyed state
//	GET  /v1/jobs/NAME/state/TABLE?key=K    Rows of a key; without a key, the first rows
//	POST /v1/jobs/NAME/savepoint, /rescale, /drain and /stop
//
// A value of ?at= selects an earlier checkpoint. Everything but the load of workers comes from the bucket,
// so it is there for jobs that no process runs, and for every checkpoint that the bucket keeps.
//
// Replies are JSON; errors are a Failure. Requests beyond the page itself need the token of the process as a
// bearer token, if it has one, and actions need that of the coordinator.
package web
