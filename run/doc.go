// Package run executes jobs.
//
// [Main] turns a job into a command-line program with flags, progress output, signal handling and
// exit codes. Every flag can also be set in the environment (SABOT_*) or in a YAML file. [Run]
// embeds a job in another program, and [Invoke] runs it within the deadline of a serverless
// function.
//
// By default, a standalone process is both coordinator and worker. They use the cluster protocol
// over an in-memory transport, so there is a single implementation of checkpointing and recovery.
//
// # Startup
//
//	open      build the plan, report all its errors at once, and open the bucket
//	lead      win the leader election; otherwise fail or wait as a standby
//	prepare   read the manifest, and derive the manifest of a new, resumed or edited run
//	claim     check the ownership of destinations, and confirm any deletions with the user
//	commit    commit the manifest with the next term
//	work      process input until it ends, a signal arrives or a permanent error occurs
//
// Leader election only avoids contention. Safety comes from the term, a fencing token as in Raft
// (Ongaro and Ousterhout, 2014): once a new term is committed, no earlier process can commit. A job
// change that would corrupt results or silently drop state is rejected before that commit. Package
// internal/startup has the rules of prepare and claim, and internal/node has the roles of a
// process.
//
// # Exit codes
//
//	0         the job finished and published all output, or was drained or stopped on request
//	1         the job failed
//	2         the command line or the job is invalid
//	130, 143  the process shut down on SIGINT or SIGTERM
//
// # Rationale
//
// Every job links the libraries for S3, gRPC and Prometheus. Making them opt-in would shorten the
// first build a little, but no job could then be deployed without editing it.
package run
