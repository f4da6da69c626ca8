// Package fresh lets a reader wait until a job has committed all earlier input. This operation is
// called a sync. The job's side of it is coord.Driver.Sync, and ADR 365 describes the protocol.
//
// A [Client] finds the job through its bucket:
//
//	the job runs                  the client
//	in this process               calls its [Server] directly
//	on this machine               posts to /v1/sync on the Unix socket that the lease names
//	elsewhere, with --http        posts to /v1/sync on an address that the lease names
//	as a Lambda function          invokes the alias that PULSE names, and watches PULSE meanwhile
//
// A request carries the nonce of the lease, which proves that its sender can read the job's state.
// It needs no token.
//
// # Invariants
//
//   - Only a call that began after a request may satisfy it. An earlier one may have probed the
//     sources before the write that the reader must see.
//   - A client has at most one call in flight for each job. Requests that arrive meanwhile share
//     the next one.
//   - A reply counts only if the manifest in the bucket matches the reply's basis, and has reached
//     the reply's epoch. Otherwise the job has been restored or edited, and the client asks again.
//   - A reply covers the views that serve, except those of the sources that it has skipped. A
//     request that waits for a build or for such a source delays no other.
//   - The producers of a follower are synced before the follower.
//
// Clocks decide only when the client gives up, and whether a reader that accepts stale rows can
// skip a sync. The package does not check grants.
package fresh
