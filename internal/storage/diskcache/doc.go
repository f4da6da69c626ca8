// Package diskcache caches pages of immutable objects on a local disk. The cache may be lost at any
// time, in whole or in part: a missing or damaged page is a miss. Reads never fail and never return
// wrong bytes.
//
//	<dir>/<identity>/<n>/   one process's pages of one bucket; identity is a hash of the bucket's
//	                        name, n numbers the processes of this machine from 0
//	    lock                held by flock for as long as the process lives; never removed
//	    index               4096 bytes with format, page size and bucket, then 64 bytes per slot
//	    pages               slot i starts at byte i*PageSize
//
// Each slot of the index describes the page in the slot of the same number:
//
//	offset
//	0       xxh3-128 hash of the object's key
//	16      number of the page in the object
//	24      length, at most PageSize
//	28      CRC32C of the page, seeded with a hash of bytes 0-27
//	32      zeros
//	60      CRC32C of bytes 0-59
//
// All integers are little-endian. A page shorter than PageSize is the beginning of a page: the end
// of the object, or as much of it as has been requested so far.
//
// Object names are never reused, so pages never change and need no invalidation. Nothing is synced:
// after a crash, a slot and its page are either both intact or fail the checksum. Opening a cache
// reads the index, 64 bytes per slot, and no pages.
//
// Eviction uses CLOCK (Corbató, "A Paging Experiment with the Multics System", 1968). New pages
// start with a clear reference bit, so they are evicted before pages that have been hit.
//
// All pages share one file, so the size limit is a file length, and eviction deletes nothing.
// Larger pages would cost more checksumming for each hit, and smaller pages more memory for the
// index. A small read transfers a whole page the first time.
package diskcache
