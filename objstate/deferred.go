package objstate

import "github.com/sabot-stream/sabot/internal/base"

// Defer lets the operator decide when the rows of a key are read, once memory is short. Until then,
// new rows are blind writes, so their suffixes must be new too. The operator must call LoadDeferred
// before it reads any row. Defer must be called before the first batch.
func (e *Entries) Defer() { e.deferred = true }

// markUnread records that keys have been loaded without their deferred rows.
func (e *Entries) markUnread(slots []uint32) {
	if e.deferred && e.h.p.lazy {
		e.unread = extend(e.unread, len(e.k.flags))
		for _, slot := range slots {
			e.unread[slot] = true
		}
	}
}

// LoadDeferred reads the rows of the given keys in one lookup, unless they are in memory. Reading
// them resets Table.Cached for the key.
func (e *Entries) LoadDeferred(slots []uint32) {
	k := e.k
	k.lookups = k.lookups[:0]
	for _, slot := range slots {
		if int(slot) < len(e.unread) && e.unread[slot] {
			e.unread[slot] = false
			k.flags[slot] &^= flagCached
			k.lookups = append(k.lookups, LookupKey{Hash: k.Hash(slot), Key: k.Key(slot)})
		}
	}
	if len(k.lookups) > 0 {
		e.h.lookup(k.lookups, base.NoTime)
	}
}
