// Package objstore defines Sabot's object store interface: whole-object writes, range reads,
// listings and compare-and-swap.
//
// Commits depend on one guarantee: of all PutIf calls with the same key and expected version, at
// most one takes effect, and only that call may report success. Any other call may fail or be
// retried. Probe tests this guarantee before a job relies on it.
//
// The drivers are the subpackages file, mem, s3, gcs and azure, and bucketurl opens them by URL.
// Package storetest is the conformance suite. The remote drivers share one client, which pools
// connections, abandons stalled requests, and retries and hedges the others. Nothing here caches.
package objstore
