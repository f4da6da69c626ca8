// Package objstate implements keyed operator state as a log-structured merge tree (LSM) on object
// storage.
//
// Writes go to columnar memtables. Each checkpoint flushes the dirty rows to immutable sorted
// segments, the equivalent of sstables, and compactions merge segments in the background. The
// design follows O'Neil et al., "The Log-Structured Merge-Tree" (1996), and differs from LevelDB
// and Pebble in four ways:
//
//   - There is no write-ahead log. After a crash, the job replays its input from the last commit.
//   - A memtable is a hash table that is updated in place. It survives a flush, and so doubles as a
//     row cache. The package has no block cache of its own: caching the bytes of segments is up to
//     Options.Fetch.
//   - Rows have no sequence numbers. The order of segments in a Version determines which is newer.
//   - Segments are sorted by key hash, so a partition is a contiguous range. Rescaling narrows the
//     bounds of a Ref and copies no data.
//
// A Store belongs to one operator in one lane, and only the lane's goroutine may use it.
//
// # Tables
//
//	Keys          one row of values per key; owns the next five
//	Ordered       a sorted multiset per key, with blind writes and range reads: relational operators
//	Expiring      an Ordered table sorted by the time at which its rows expire: joins by time, large windows
//	Entries       many rows per key, identified by a suffix and updated in place: maps, lists
//	TimedEntries  entries that fire and expire in event time: sessions
//	Timers        per-key timers
//	Windows       one Table per event-time window
//	WriteBuffer   one row per key that is only written: views, the results of sinks
//
// Access is vectorized. An operator resolves all keys of a batch to slots, then loops over slices:
//
//	slots = keys.Slots(b.Hashes, b.Keys, b.Sel, slots)
//	counts := keys.Cols[0].Ints
//	for _, slot := range slots {
//		counts[slot]++
//	}
//	keys.Touch(slots...) // the next snapshot writes these rows
//
// Slots are valid until the lane's next event. If the bucket cannot be read, the call panics with a
// *StorageError. The lane recovers the panic, and its group restarts from the last commit.
//
// # Memtables
//
// A Table is an extendible hash index from key to slot, plus one Column per field. A probe reads
// two cache lines, and batches use group prefetching to overlap the misses:
//
//	entry   low 32 bits of the hash | slot + 1
//	cell    the key and its length; keys longer than 15 or 31 bytes are in an arena
//
// # Flushes
//
// At a barrier, Store.Freeze records which rows are dirty. The lane copies them to a Frame
// incrementally, with copy-on-write for rows that change in the meantime. Slots, Find and Put
// trigger that copy. For a row obtained in any other way, Touch must precede the write.
// Frozen.Encode then sorts and encodes the frames on another goroutine. A segment key is
//
//	hash32, big-endian | stream key, see package rowkey | suffix
//
// where the suffix is a window end, a timer's time and ID, or the suffix of an entry. Deleting a
// stored row writes a tombstone. A row created and deleted between two barriers writes nothing.
//
// # Reads and eviction
//
// A memtable is complete if it holds every key, and partial otherwise. Small state is preloaded at
// first use and needs no further reads. Large state or memory pressure makes a table partial. The
// misses of a batch are then looked up together: segments are pruned by bounds and bloom filter,
// and the block index selects the blocks to fetch.
//
// All stores of a worker share one Memory budget. Store.Trim evicts cold keys with the CLOCK
// algorithm. If uncommitted changes grow too large, Store.Reclaim spills them to segments ahead of
// the barrier. Only an empty table returns its memory, so far above the limit tables are emptied.
// Eviction maintains these invariants:
//
//   - A modified or deleted key stays in memory until its change is committed or spilled. Otherwise
//     a lookup would return the previous version.
//   - A key is loaded with all its values and entries, so it must fit in memory. Entries.Sparse lifts
//     this restriction, and an Ordered table never has it.
//   - An evicted key keeps an unloaded slot for as long as a timer refers to it.
//
// # Expiry and compaction
//
// Tables whose rows have a time are partitioned into periods, each with its own segments. Reads
// ignore rows that have expired at the committed watermark, and the manifest drops an expired
// period without reading it. Expiry therefore needs neither tombstones nor compaction.
//
// State that lives as long as its key is in use cannot be assigned to a period. Keys.PurgeOthers
// deletes such keys with tombstones.
//
// CompactTo merges segments and sums the merge operands of Ordered tables. At the bottom of the tree it
// drops tombstones and rows past their TTL. The coordinator, not this package, picks compactions and installs new versions.
//
// # Rationale
//
// Loading, eviction and expiry belong to the tables, and operators see only keys, values and ranges
// of time. A mistake in paging loses state only when memory is short, so it must not be implemented
// once per operator. Except in Ordered tables, a snapshot writes the whole value of a changed row,
// so a read can stop at the newest segment that has the key.
package objstate
