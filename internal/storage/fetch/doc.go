// Package fetch reads ranges of immutable objects through an optional read-through disk cache.
//
// It coalesces nearby ranges into one GET, like Arrow C++'s range cache, splits long ranges into
// parallel GETs, and prefetches an object if most of it is requested. Concurrent requests for a
// page share one GET. All callers share limits on concurrent GETs, bytes in flight and request
// rate.
//
//	ranges ──> pages on disk? ──> GETs in flight? ──> plan ──> budget ──> bucket
//	              │ hit               │ join                                 │
//	              └───────────────────┴──────────> bytes of each range <─────┤
//	                                                                         └──> queue ──> disk
//
// With a disk cache, GETs are aligned to pages and cached by a write-behind goroutine. If the disk
// cannot keep up, pages are not cached. Keep, Warm and Prefetch fill the cache before anything is
// read. Two ranges are not coalesced if a page between them is already on the disk or in another
// GET.
//
// The fetcher does not retry, and verifies only bytes read from the disk. Callers must verify their
// own checksums, and call Forget after a mismatch.
package fetch
