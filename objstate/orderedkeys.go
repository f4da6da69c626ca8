package objstate

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Ranges returns the hashes that the store owns. The caller must not modify them.
func (s *Store) Ranges() []rowkey.Range { return s.o.Ranges }

// CollectKeys adds to a standalone table the keys whose hash32 lies in [lo,end) and that have rows, whether
// committed or not. It may add some that have none. It chooses end, at most hi, so that the work is bounded, and
// loads nothing into the memtable. The range must be within one of the store's.
//
// CollectKeys panics with a *StorageError if segments cannot be read.
func (o *Ordered) CollectKeys(lo, hi uint64, to *Table) (end uint64) {
	return o.k.collectKeys(o.h, func(slot uint32) bool { return !o.sorted.isEmpty(slot) }, lo, hi, to)
}

// CollectKeys is like Ordered.CollectKeys, for the first table of values or entries that was added to k.
func (k *Keys) CollectKeys(lo, hi uint64, to *Table) (end uint64) {
	return k.collectKeys(k.parts[0], func(slot uint32) bool { return !k.isEmpty(slot) }, lo, hi, to)
}

// Admit calls Store.Admit.
func (k *Keys) Admit(n int) int { return k.s.Admit(n) }

// collectKeys implements CollectKeys, given a table's segments and a test for its rows in memory.
func (k *Keys) collectKeys(h handle, hasRows func(slot uint32) bool, lo, hi uint64, to *Table) (end uint64) {
	k.begin()
	end = k.s.sliceEnd(lo, hi, k.limit())
	var hashes []uint64
	var keys rowkey.Column
	if k.partial {
		end, keys = h.storedKeys(lo, end)
		hashes = rowkey.Hash(keys, nil)
	}
	within := rowkey.Range{Lo: lo, Hi: end}
	for slot := range uint32(k.limit()) {
		if k.inUse(slot) && hasRows(slot) && within.Contains(rowkey.Hash32(k.Hash(slot))) {
			hashes, keys = k.AppendKey(slot, hashes, keys)
		}
	}
	if len(hashes) > 0 {
		to.Slots(hashes, keys, k.s.identity(len(hashes)), nil)
	}
	return end
}

// storedKeys returns the distinct keys that the segments have in [lo,end), where end is at most hi.
func (h handle) storedKeys(lo, hi uint64) (end uint64, keys rowkey.Column) {
	h.retryRead(func() error {
		// A retry reads the range from its start.
		end, keys = hi, rowkey.Column{Offsets: []int32{0}}
		read := 0
		err := h.merge(rowkey.Range{Lo: lo, Hi: hi}, base.NoTime, base.NoTime, func(rows *segment.Rows, i int) error {
			hash, rest := uint64(binary.BigEndian.Uint32(rows.Key(i))), rows.Key(i)[4:]
			if hash >= end {
				return errStopScan
			}
			// The caller resumes by hash, so the last hash must be read to its end.
			if read++; read >= sliceKeys {
				end = hash + 1
			}
			if n := keys.Len(); rows.Ops[i] == segment.Delete || (n > 0 && bytes.HasPrefix(rest, keys.At(n-1))) {
				return nil
			}
			n, err := h.s.decoder.Len(rest)
			keys.Bytes = append(keys.Bytes, rest[:n]...)
			keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
			return err
		})
		if errors.Is(err, errStopScan) {
			return nil
		}
		return err
	})
	return end, keys
}
