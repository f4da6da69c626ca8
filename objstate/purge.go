package objstate

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// PurgeOthers deletes the values, entries and ordered rows of some keys from every other Keys of
// the store, and drops their sidecars. It leaves timers and Expiring tables alone. The operator
// must not hold any slot or row.
//
// A key may be larger than memory, so PurgeOthers may spill. It panics with a *StorageError if
// segments cannot be read.
func (k *Keys) PurgeOthers(hashes []uint64, keys rowkey.Column) error {
	for _, other := range k.s.keys {
		for more := other != k; more; {
			more = other.purgeSome(other.Slots(hashes, keys, nil, nil))
			if err := k.Reclaim(); err != nil {
				return err
			}
		}
	}
	return nil
}

// purgeSome deletes up to about one row budget from each table, and reports whether rows are left.
func (k *Keys) purgeSome(slots []uint32) (more bool) {
	for _, slot := range slots {
		for _, b := range k.sidecars { // first, because they may hold rows
			b.Forget(slot)
		}
		k.flags[slot] &^= flagCached
		k.Delete(slot)
	}
	for _, e := range k.entries {
		more = e.purgeSome(slots) || more
	}
	for _, o := range k.ordered {
		if o.expiring == nil {
			more = o.purgeSome(slots) || more
		}
	}
	return more
}

func (o *Ordered) purgeSome(slots []uint32) (more bool) {
	left := o.k.s.RowBudget()
	for from, to := range o.Steps(slots, nil) {
		for _, slot := range slots[from:to] {
			for c := o.First(slot); c.Valid(); c.Next() {
				if left == 0 {
					return true
				}
				o.Delete(c.Row())
				left--
			}
		}
		o.Shed()
	}
	return false
}

func (e *Entries) purgeSome(slots []uint32) (more bool) {
	for _, slot := range slots {
		for row := range e.Of(slot) {
			e.Delete(row)
		}
	}
	if !e.t.partial {
		return false
	}
	// The other rows of a sparse table are only in segments. One lookup finds the rows of small keys.
	lookups := make([]LookupKey, len(slots))
	for i, slot := range slots {
		lookups[i] = LookupKey{Hash: e.k.Hash(slot), Key: e.k.Key(slot)}
	}
	purge := &sparsePurge{Part: e.h.p.Part, e: e, left: e.k.s.RowBudget()}
	e.h.p.Part = purge
	defer func() { e.h.p.Part = purge.Part }()
	e.h.lookup(lookups, base.NoTime)
	if purge.left > 0 {
		return false
	}
	// A lookup also returns the versions that earlier steps have deleted, and might never get past
	// them. A merge does not.
	purge.left = e.k.s.RowBudget()
	for _, slot := range slots {
		purge.scan(slot)
		if purge.left == 0 {
			return true
		}
	}
	return false
}

// sparsePurge replaces the Part of a sparse table, and deletes rows instead of loading them.
type sparsePurge struct {
	Part
	e    *Entries
	left int64 // the number of rows that it may still bring into memory
}

// Load implements Part.
func (p *sparsePurge) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	if p.left == 0 || rows.Ops[i] == segment.Delete {
		return
	}
	slot := p.e.k.lookup(hash, key)
	row, fresh := p.e.t.addUnloaded(p.e.localKey(slot, suffix))
	if !fresh { // it has been deleted in memory
		return
	}
	p.e.t.flags[row] = flagStored
	p.e.link(row, slot)
	p.e.Delete(row)
	p.left--
}

// scan passes the live rows of a key to Load, until that accepts no more.
func (p *sparsePurge) scan(slot uint32) {
	hash, key := p.e.k.Hash(slot), p.e.k.Key(slot)
	hash32 := rowkey.Hash32(hash)
	prefix := append(binary.BigEndian.AppendUint32(nil, hash32), key...)
	within := rowkey.Range{Lo: uint64(hash32), Hi: uint64(hash32) + 1}
	p.e.h.retryRead(func() error {
		err := p.e.h.merge(within, base.NoTime, base.EndOfTime, func(rows *segment.Rows, i int) error {
			if p.left == 0 {
				return errStopScan
			}
			if suffix, ok := bytes.CutPrefix(rows.Key(i), prefix); ok {
				p.Load(hash, key, suffix, rows, i)
			}
			return nil
		})
		if errors.Is(err, errStopScan) {
			return nil
		}
		return err
	})
}
