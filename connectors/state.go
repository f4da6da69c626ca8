package connectors

import "context"

// State is a key-value store in which a LogReader keeps what is too large for a position. Its writes are
// committed together with positions, so after a restart it has exactly the writes that preceded
// CapturedTable.Position.
//
// An entry is addressed by a key and a suffix. A key may have any number of entries, which are found together.
// No suffix of a key may be a prefix of another. Writes are blind and cost no I/O, whereas a read may wait for the
// bucket. Reads see all earlier writes.
//
// One goroutine at a time may use a State. It need not be the one that calls LogReader.Read. No method retains
// its arguments.
type State interface {
	Put(key, suffix, value []byte)
	Delete(key, suffix []byte)
	// Clear deletes all entries.
	Clear()

	// Find returns a page of entries for each range. The ranges must have distinct keys. Pages are small,
	// and may be empty although entries follow.
	Find(context.Context, []StateRange) ([]StatePage, error)
	// Scan passes all entries to visit, in no particular order. Visit may call the other methods, and an entry
	// that it writes may or may not be visited. The arguments of visit are valid only during the call.
	Scan(ctx context.Context, visit func(key []byte, e StateEntry) error) error

	// Seal ends a group of writes. The reader must return the mark as Chunk.State, in the chunk whose position
	// follows these writes. The mark is 0 if there were none.
	Seal() StateMark
	// Rollback undoes the writes since the last Seal.
	Rollback()
}

// StateEntry is an entry of a key in a State.
type StateEntry struct{ Suffix, Value []byte }

// StateRange selects the entries of a key whose suffixes are at least From.
type StateRange struct{ Key, From []byte }

// StatePage is the beginning of a StateRange.
type StatePage struct {
	Entries []StateEntry // in the order of their suffixes; they must not be modified
	Next    []byte       // the From of the next page; nil if this is the last
}

// StateMark identifies the writes to a State up to a call of Seal. Later marks are higher.
type StateMark uint64
