// Package objstate keeps the keyed state of one lane: columnar tables in memory over immutable
// segments in the bucket.
//
// A Store belongs to one operator of a lane, and only the lane's goroutine uses it.
//
// # Tables for operators
//
// An operator sees keys, values and ranges of time. Which rows are in memory, which must be read
// from segments, and which may be evicted is the business of its tables.
//
//	Keys          the state of an operator by key: a row of values for each key
//	Entries       any number of rows for each key, told apart by a suffix: maps, lists, top-N
//	TimedEntries  the same with a time for each row: sessions, rows of a join with a time bound
//	Timers        points in time at which a key must be called
//	Windows       a Table for each window of event time
//
// An operator asks for the slots of all keys of a batch at once, and then works on slices:
//
//	slots = keys.Slots(b.Hashes, b.Keys, b.Sel, slots)
//	sums := keys.Cols[0].Ints
//	for _, slot := range slots {
//		sums[slot]++
//	}
//	keys.Touch(slots...) // the next snapshot writes these rows
//
// Slots reads stored rows that are not in memory, for all keys together. It panics with a
// *StorageError if the bucket cannot be read: the lane recovers it, and the group restarts. Slots
// are valid until the lane's next event; then keys without state lose theirs.
//
// State that belongs to a time needs no deletes. Advance, of Windows and of TimedEntries, passes on
// all rows that a watermark makes due, in memory and stored, and drops the rows that are gone. In
// the bucket they expire with their period, unread. Session windows, for example, keep a row
// for each open session, at a time when it may end. If rows of the stream have extended the session
// when Advance reaches that time, Postpone gives it a later one. Otherwise it fires.
//
// # Layout in memory
//
// A Table is a hash index from key to slot, and typed columns by slot. The cost of a probe is the
// cache lines that it reads, and the layout keeps them to two:
//
//	entry   lower half of the hash | slot + 1    in pages that split when they are half full
//	cell    the slot's key and its length        keys of more than 15 or 31 bytes are in an arena
//
// Batches are probed in chunks of rows: first all entries, then all cells, so that many cache
// misses are in flight at a time. A small index, which stays in the cache, is probed row by row.
//
// Operators that keep whole rows have them packed (Spec.Packed): all fields of a row are one string, in
// one place. The columns of segments are the same.
//
// # Snapshots
//
// At a barrier, Store.Freeze lists the rows that have changed since the previous barrier. The lane
// copies them in portions between its next events, and each row early that is about to change, so
// that the snapshot holds the state as it was at the barrier. Slots, Find, Put and the like see to that. Only
// rows that an operator finds in another way, such as by a loop over the entries of a key, must be touched
// before they are changed. Frozen.Encode runs beside the lane. It sorts the copies and encodes one
// segment for each table and
// period. The key of a row in a segment is
//
//	hash32 of the stream's key, big-endian | the stream's key, see package rowkey | suffix
//
// where the suffix is a window's end, a timer's time and id, or that of an entry, which begins with
// the entry's time if it has one. A key that was created and deleted between two barriers writes
// nothing. Rows that the committed watermark has passed are ignored on read and never deleted one
// by one: the whole period expires, unread.
//
// # Paging
//
// A table is complete or partial. A complete table holds all its keys: one that is absent in memory
// does not exist. In a partial table it may still be in segments. Its slot is hollow, that is
// without values, until it is filled. Small state is read whole at first use. Larger state makes a
// table partial, and so does a shortage of memory.
//
// Memory limits the state that all lanes of a worker hold, and Store.Trim evicts slots that have
// not been used lately. A slot that has changed stays until the snapshot with the change is committed.
// Evicted earlier, it would be read back with its old value. A key of Keys is in memory with its
// values and entries, or with none of them. While a timer refers to an evicted key, a hollow slot
// remains.
//
// If uncommitted changes take too much memory, Store.Relieve has the lane spill them: they become
// segments ahead of their barrier, and can then be evicted.
//
// # Limits
//
// The package does not decide which segments a table has, nor when they are merged: the coordinator
// does. It merges them when asked (CompactTo). The state of a single key must fit into memory,
// unless its entries are sparse or have a Tail.
package objstate
