package objstate

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Row is a current row of a table, at Index in Cols. It is valid only during the call that receives it.
type Row struct {
	Hash  uint64
	Key   []byte
	Cols  []Column // with the schema Spec.Columns
	Index uint32
}

// sliceKeys is the number of rows in memory that one call of Slice or CollectKeys aims for.
const sliceKeys = 1 << 16

// sliceEnd returns the end of a range from lo on that has about sliceKeys of the given rows, or else hi.
func (s *Store) sliceEnd(lo, hi uint64, rows int) uint64 {
	var owned uint64
	for _, r := range s.o.Ranges {
		owned += r.Hi - r.Lo
	}
	return min(hi, lo+max(1, owned/uint64(1+rows/sliceKeys)))
}

// Slice visits the current rows whose hash32 lies in [lo,end), whether they are committed or not. It
// chooses end, at most hi, so that the work is bounded. The range must be within one of the store's, and
// visit must not change the table.
//
// Slice returns the first error of visit, and panics with a *StorageError if segments cannot be read.
func (r *Runs) Slice(lo, hi uint64, visit func(Row) error) (end uint64, err error) {
	r.begin()
	r.seal()
	rows, _ := r.size()
	end = r.h.s.sliceEnd(lo, hi, rows)
	var stored run
	var snapshot uint64
	if !r.resident {
		var live *segment.Rows
		end, live = r.h.slice(lo, end)
		if err := r.h.s.apply(r.h.p, live, base.NoTime); err != nil {
			r.log.reset()
			return lo, err
		}
		stored, snapshot = r.log.sort(r.rules), r.h.p.committed
	}
	m := borrowMerger()
	defer returnMerger(m)
	add := func(x *run) {
		rows := x.within(lo, end)
		rows.addTo(m)
		m.EndInput()
	}
	r.newestFirst(snapshot, add)
	add(&stored)
	x := r.bottomRules()
	var live run
	x.appendResult(&live, m, 0)
	for _, b := range live.blocks {
		if err := r.visitBlock(b.rows, visit); err != nil {
			return lo, err
		}
	}
	return end, nil
}

// visitBlock visits the rows of a block, in the columns of a memtable.
func (r *Runs) visitBlock(rows *segment.Rows, visit func(Row) error) error {
	cols := make([]Column, r.log.values)
	for c := range cols {
		from := &rows.Cols[c]
		cols[c] = Column{Ints: from.Ints, Floats: from.Floats, Bools: from.Bools, Valid: from.Valid}
		for i := 0; from.Offsets != nil && i < rows.Len(); i++ {
			cols[c].Strings = append(cols[c].Strings, from.String(i))
		}
	}
	for i := range rows.Len() {
		key, _ := r.splitKey(rows.Key(i))
		if err := visit(Row{Hash: rowkey.HashOf(key), Key: key, Cols: cols, Index: uint32(i)}); err != nil {
			return err
		}
	}
	return nil
}

// splitKey returns the stream key and the suffix in the key of a run in memory.
func (r *Runs) splitKey(full []byte) (key, suffix []byte) {
	n, err := r.h.s.decoder.Len(full[4:])
	if err != nil {
		panic(&StorageError{r.h.p.Name, err})
	}
	return full[4 : 4+n], full[4+n:]
}

// eachKey yields the keys in [lo,hi) that the runs in memory have rows of, with the first of these rows
// that passes a test. It yields a key once for each run, and also if its rows cancel out.
func (r *Runs) eachKey(lo, hi uint64, passes func(b *block, i int) bool, yield func(key []byte, b *block, i int)) {
	r.seal()
	r.newestFirst(0, func(x *run) {
		var last []byte
		rows := x.within(lo, hi)
		rows.pieces(func(b *block, from, to int) {
			for i := from; i < to; i++ {
				if !passes(b, i) || (last != nil && bytes.HasPrefix(b.rows.Key(i)[4:], last)) {
					continue
				}
				last, _ = r.splitKey(b.rows.Key(i))
				yield(last, b, i)
			}
		})
	})
}

// collectKeys implements Ordered.CollectKeys.
func (r *Runs) collectKeys(lo, hi uint64, to *Table) (end uint64) {
	r.begin()
	r.seal()
	rows, _ := r.size()
	end = r.h.s.sliceEnd(lo, hi, rows)
	keys := rowkey.Column{Offsets: []int32{0}}
	if !r.resident {
		end, keys = r.h.storedKeys(lo, end)
	}
	isLive := func(b *block, i int) bool { return b.rows.Ops[i] != segment.Delete }
	r.eachKey(lo, end, isLive, func(key []byte, _ *block, _ int) {
		keys.Bytes = append(keys.Bytes, key...)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	})
	if n := keys.Len(); n > 0 {
		to.Slots(rowkey.Hash(keys, nil), keys, r.h.s.identity(n), nil)
	}
	return end
}

// storedKeys returns the distinct keys that the segments have in [lo,end), where end is at most hi.
func (h handle) storedKeys(lo, hi uint64) (end uint64, keys rowkey.Column) {
	h.retryRead(func() error {
		// A retry reads the range from its start.
		end, keys = hi, rowkey.Column{Offsets: []int32{0}}
		read := 0
		err := h.merge(rowkey.Range{Lo: lo, Hi: hi}, base.NoTime, base.EndOfTime, func(rows *segment.Rows, i int) error {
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
