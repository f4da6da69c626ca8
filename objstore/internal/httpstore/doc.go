// Package httpstore is the client of all remote buckets. It implements objstore.Bucket on a Driver,
// which only knows how to send one request to S3, GCS or Azure.
//
// A checkpoint waits for the slowest of many requests, so the client limits how long any one of
// them can take:
//
//   - All buckets of a process share one pool of connections.
//   - A request that makes no progress is abandoned, also in the middle of a body, and so is a
//     response that only trickles. The deadline is 1.5 seconds, and longer on a store that has
//     recently been slow.
//   - Reads, unconditional writes and deletes are retried. A conditional write is retried only if
//     the store throttles. A retry could fail on the effect of its own first attempt, so its
//     failure is ambiguous.
//   - A slow read, or a slow write of a unique key, is hedged: a second copy races it on another
//     connection (Dean and Barroso, "The Tail at Scale", 2013). Hedges are at most 5% of all
//     requests, and stop while the store throttles.
//   - A large unconditional write is sent in parallel parts, if the driver is a PartWriter.
//   - Writes of one key are spaced out if the store is known, or turns out, to limit their rate.
//
// The client also maps the HTTP semantics that the stores share to the contract of objstore.Bucket:
// key prefixes, ranges, preconditions and kinds of errors. It caches nothing.
package httpstore
