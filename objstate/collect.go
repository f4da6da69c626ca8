package objstate

import "github.com/sabot-stream/sabot/internal/rows/rowkey"

// Ranges returns the hashes that the store owns. The caller must not modify them.
func (s *Store) Ranges() []rowkey.Range { return s.o.Ranges }

// CollectKeys adds to a standalone table the keys whose hash32 lies in [lo,end) and that have rows, whether
// committed or not. It may add some that have none. It chooses end, at most hi, so that the work is bounded, and
// loads nothing into the memtable. The range must be within one of the store's.
//
// CollectKeys panics with a *StorageError if segments cannot be read.
func (o *Ordered) CollectKeys(lo, hi uint64, to *Table) (end uint64) {
	o.seal()
	return o.runs.collectKeys(lo, hi, to)
}

// Slice is like Runs.Slice. It visits each row once, regardless of its count.
func (o *Ordered) Slice(lo, hi uint64, visit func(Row) error) (end uint64, err error) {
	o.seal()
	return o.runs.Slice(lo, hi, visit)
}

// Admit calls Store.Admit.
func (k *Keys) Admit(n int) int { return k.s.Admit(n) }

// CollectKeys is like Ordered.CollectKeys, for the first table of values or entries that was added to k.
func (k *Keys) CollectKeys(lo, hi uint64, to *Table) (end uint64) {
	k.begin()
	end = k.s.sliceEnd(lo, hi, k.limit())
	var hashes []uint64
	var keys rowkey.Column
	if k.partial {
		end, keys = k.parts[0].storedKeys(lo, end, false)
		hashes = rowkey.Hash(keys, nil)
	}
	within := rowkey.Range{Lo: lo, Hi: end}
	for slot := range uint32(k.limit()) {
		if k.inUse(slot) && !k.isEmpty(slot) && within.Contains(rowkey.Hash32(k.Hash(slot))) {
			hashes, keys = k.AppendKey(slot, hashes, keys)
		}
	}
	if len(hashes) > 0 {
		to.Slots(hashes, keys, k.s.identity(len(hashes)), nil)
	}
	return end
}
