package objstate

import (
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// KeyScan visits every key of a Keys that has only a table of values. Checkpoints and evictions may
// occur between its steps, and keys may be deleted, but none may be added. A key may be visited twice,
// and a visited key may have no row.
type KeyScan struct {
	k      *Keys
	slot   int            // the next slot in memory; -1 once all have been visited
	ranges []rowkey.Range // hashes whose stored keys have not been read
	rows   *segment.Rows  // the slice that was read last
	row    int            // the next one of rows
}

// Scan starts a scan of all keys.
func (k *Keys) Scan() *KeyScan {
	if !k.begun {
		k.begin()
	}
	return &KeyScan{k: k, ranges: append([]rowkey.Range{}, k.s.o.Ranges...)}
}

// Next returns the slots of up to n keys, as Slots does, or none at the end of the scan.
func (s *KeyScan) Next(n int) (slots []uint32) {
	// Memory comes first. A key that is evicted before its turn has been committed, so the scan of the
	// segments finds it. In the opposite order, both passes could miss it.
	k := s.k
	for ; s.slot >= 0 && s.slot < k.limit() && len(slots) < n; s.slot++ {
		if slot := uint32(s.slot); k.inUse(slot) && k.Has(slot) {
			slots = append(slots, slot)
		}
	}
	if len(slots) > 0 || !k.partial {
		k.keep(slots...)
		return slots
	}
	s.slot = -1
	for s.rows == nil || s.row == s.rows.Len() {
		if len(s.ranges) == 0 {
			return nil
		}
		r := &s.ranges[0]
		r.Lo, s.rows = k.parts[0].slice(r.Lo, r.Hi, base.NoTime)
		if s.row = 0; r.Lo == r.Hi {
			s.ranges = s.ranges[1:]
		}
	}
	var hashes []uint64
	keys := rowkey.Column{Offsets: []int32{0}}
	for ; s.row < s.rows.Len() && len(hashes) < n; s.row++ {
		key := s.rows.Key(s.row)[4:] // follows the hash, and has no suffix
		hashes, keys.Bytes = append(hashes, rowkey.HashOf(key)), append(keys.Bytes, key...)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	}
	return k.Slots(hashes, keys, nil, nil)
}
