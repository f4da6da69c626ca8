// Package objstate implements keyed operator state as a log-structured merge tree (LSM) on object
// storage.
//
// Each checkpoint writes the changed rows to immutable sorted segments, the equivalent of sstables,
// and compactions merge segments in the background. The design follows O'Neil et al., "The
// Log-Structured Merge-Tree" (1996), and differs from LevelDB and Pebble in four ways:
//
//   - There is no write-ahead log. After a crash, the job replays its input from the last commit.
//   - The rows in memory survive a flush, and so double as a cache. The package has no block cache
//     of its own: caching the bytes of segments is up to Options.Fetch.
//   - Rows have no sequence numbers. The order of segments in a Version determines which is newer.
//   - Segments are sorted by key hash, so a partition is a contiguous range. Rescaling narrows the
//     bounds of a Ref and copies no data.
//
// A Store belongs to one operator in one lane, and only the lane's goroutine may use it. Other
// lanes may only use an Export.
//
// # Tables
//
// Rows of relations are kept as immutable sorted runs, in memory as in the bucket:
//
//	Runs          rows that are only written: views, indexes, the results of sinks, final rows
//	Ordered       a sorted multiset per key, with blind writes and range reads: joins, top-N, OVER
//	Expiring      an Ordered table sorted by expiry time: interval joins, large windows
//	KeyRows       one row per key, rewritten in steps: the current rows of a source or a sink
//
// State that is updated in place is kept in memtables, which are hash tables:
//
//	Keys.Values   one row of values per key: accumulators, process functions
//	Entries       many rows per key, identified by a suffix: maps, lists, distinct values
//	TimedEntries  entries that fire and expire in event time: sessions
//	Timers        per-key timers
//	Windows       one Table per event-time window
//
// Keys gives each key a slot, by which its tables of either kind refer to it. KeyRows needs no hash
// table: it sorts the keys of each batch, and its changed slots become the next run.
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
// Slots are valid until the step ends: with the lane's event, or when the operator reclaims memory.
// If the bucket cannot be read, the call panics with a *StorageError. The lane recovers the panic,
// and its group restarts from the last commit.
//
// # Sorted runs
//
// A write is appended to a log. Before a read, or once the log is long, it is sorted into a run: a
// list of columnar blocks without pointers to rows, in the key order of a segment. Runs of similar
// size are merged, a few blocks at a time between events. A barrier hands the new runs to the
// encoder, which merges them into a segment. One routine, segment.Merger, serves these merges,
// compactions and reads.
//
// A read of many keys sorts them by hash, and takes them through one run after the other. An
// interpolation search finds each hash, and the cache misses of different keys overlap. A cursor
// merges a window of its key at a time.
//
// A table is resident if all its rows are in memory. Otherwise it is paged: memory holds only the
// sorted runs that are not committed, and a read fetches ranges of its keys from the segments. A
// merge operand must count exactly once, so a fetched range records the snapshot that its segments
// include, and is merged only with the runs of later snapshots. Runs never change, so paging a
// table out only drops them.
//
// # Imports
//
// A lane of a later stage can read a table of runs, through the table's Export and an Import of its
// own. It copies the lists of runs, and gets the table as of two barriers, and the changes between
// these. It reads resident and paged tables alike: the stored rows of a step's keys are one more run.
// Only a key that spans many blocks is read in fetched ranges. If the keys of a batch are ordered by
// hash, its steps make a single pass over the segments.
//
// # Memtables
//
// A Table is an extendible hash index from key to slot, plus one Column per field. A probe reads
// two cache lines, and batches use group prefetching to overlap the misses:
//
//	entry   low 32 bits of the hash | slot + 1
//	cell    the key and its length; keys longer than 15 or 31 bytes are in an arena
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
// A memtable is complete if it holds every key, and partial otherwise. Small state is preloaded at
// first use and needs no further reads. Large state or memory pressure makes a table partial. The
// misses of a batch are then looked up together: segments are pruned by bounds and bloom filter,
// and the block index selects the blocks to fetch.
//
// # Prefetching
//
// A Prefetch predicts the blocks that the rows of a batch will read from several tables of either
// kind, so that the lane can load them into a cache in one round of requests.
//
// # Eviction
//
// All stores of a worker share one Memory budget. Store.Trim pages out large tables of runs, and
// evicts the cold keys of memtables with the CLOCK algorithm. If uncommitted changes grow too
// large, Store.Reclaim spills them to segments ahead of the barrier. Only an empty table returns
// its memory, so far above the limit tables are emptied. Eviction maintains these invariants:
//
//   - A modified or deleted key stays in memory until its change is committed or spilled. Otherwise
//     a lookup would return the previous version.
//   - A key is loaded with all its values and entries, so it must fit in memory. Entries.Sparse
//     lifts this restriction, which does not apply to Ordered tables.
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
// CompactTo merges segments and sums merge operands. At the bottom of the tree it drops tombstones
// and rows past their TTL. The coordinator, not this package, picks compactions and installs new
// versions.
//
// # Rationale
//
// Loading, eviction and expiry belong to the tables, and operators see only keys, values and ranges
// of time. A mistake in paging loses state only when memory is short, so it must not be implemented
// once per operator. Except for merge operands, a snapshot writes the whole value of a changed row,
// so a read can stop at the newest segment that contains the key.
//
// A row in a sorted run takes about half the memory that it takes in a memtable, and is sorted only
// once. But each update of a row costs a lookup in several runs, and its merges. A GROUP BY with
// two million groups takes twice the CPU time that way, so accumulators stay in memtables. So do
// the values of DISTINCT aggregates, for which each input row is a point lookup in a key that may
// have millions of rows.
package objstate
