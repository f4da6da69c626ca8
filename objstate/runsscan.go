package objstate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sort"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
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
// visit must not change the table. The rows of one hash may be larger than memory.
//
// Slice returns the first error of visit, and panics with a *StorageError if segments cannot be read.
func (r *Runs) Slice(lo, hi uint64, visit func(Row) error) (end uint64, err error) {
	r.begin()
	r.seal()
	rows, _ := r.size()
	s := slicer{Runs: r, hashes: rowkey.Range{Lo: lo, Hi: r.h.s.sliceEnd(lo, hi, rows)}, visit: visit}
	if r.resident {
		s.visitUpTo(nil, &run{}, 0)
	} else {
		r.h.retryRead(s.mergeStored)
	}
	if s.failed != nil {
		return lo, s.failed
	}
	return s.hashes.Hi, nil
}

// slicer is the state of a call of Slice.
type slicer struct {
	*Runs
	hashes rowkey.Range
	visit  func(Row) error
	done   []byte // the rows up to this key have been visited
	failed error  // of visit, which retryRead must not take for a storage failure
}

// mergeStored visits the rest of a paged table, a few megabytes at a time. If a compaction replaces
// the segments meanwhile, another call continues.
func (s *slicer) mergeStored() error {
	most := min(scanBytes/budgetedWidth, s.h.s.RowBudget()) * budgetedWidth
	stored := segment.New(s.h.p.Schema)
	var snapshot *uint64
	visitStored := func(last []byte) error {
		// A visit may read the table, and open a later version than the merge has.
		if snapshot == nil {
			snapshot = new(s.h.p.committed)
		}
		if err := s.h.s.apply(s.h.p, stored, base.NoTime); err != nil {
			s.log.reset()
			s.failed = err
			return errStopScan
		}
		rows := s.log.sort(s.rules)
		s.visitUpTo(last, &rows, *snapshot)
		if s.failed != nil {
			return errStopScan
		}
		stored, s.done = segment.New(s.h.p.Schema), bytes.Clone(last)
		return nil
	}
	err := s.h.merge(s.hashes, base.NoTime, base.EndOfTime, func(rows *segment.Rows, i int) error {
		key := rows.Key(i)
		hash := uint64(binary.BigEndian.Uint32(key))
		switch {
		case hash >= s.hashes.Hi:
			return errStopScan
		case rows.Ops[i] == segment.Delete || bytes.Compare(key, s.done) <= 0:
			return nil
		}
		stored.Append(rows, i)
		if stored.Len()%16 != 0 || stored.Bytes() < most {
			return nil
		}
		s.hashes.Hi = hash + 1 // the caller resumes by hash, so this one must be read to its end
		return visitStored(key)
	})
	if err != nil && !errors.Is(err, errStopScan) {
		return err
	}
	if s.failed == nil {
		_ = visitStored(nil) // sets s.failed
	}
	return nil
}

// visitUpTo visits the rows after s.done, up to a key, or all if that is nil. It merges the stored
// rows of that range with the runs that their snapshot lacks.
func (s *slicer) visitUpTo(last []byte, stored *run, snapshot uint64) {
	m := borrowMerger()
	defer returnMerger(m)
	add := func(x *run) {
		rows := x.within(s.hashes.Lo, s.hashes.Hi)
		rows.from = rows.after(s.done)
		if last != nil {
			rows.to = rows.after(last)
		}
		rows.addTo(m)
		m.EndInput()
	}
	s.newestFirst(snapshot, add)
	add(stored)
	x := s.bottomRules()
	var live run
	x.appendResult(&live, m, 0)
	for i := 0; i < len(live.blocks) && s.failed == nil; i++ {
		s.failed = s.visitBlock(live.blocks[i].rows, s.visit)
	}
}

// after returns the number of the first row that follows a key with its hash32, or s.to.
func (s *stretch) after(key []byte) int {
	return s.from + sort.Search(s.len(), func(i int) bool { return bytes.Compare(s.key(s.from+i), key) > 0 })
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
	end, keys := r.keysFrom(lo, hi, false)
	if n := keys.Len(); n > 0 {
		to.Slots(rowkey.Hash(keys, nil), keys, r.h.s.identity(n), nil)
	}
	return end
}

// keysFrom returns the keys whose hash32 lies in [lo,end), where end is at most hi. They are in no order, and may
// repeat. If withDeleted is set, a tombstone counts as a row.
func (r *Runs) keysFrom(lo, hi uint64, withDeleted bool) (end uint64, keys rowkey.Column) {
	r.begin()
	r.seal()
	rows, _ := r.size()
	end = r.h.s.sliceEnd(lo, hi, rows)
	keys = rowkey.Column{Offsets: []int32{0}}
	if !r.resident {
		end, keys = r.h.storedKeys(lo, end, withDeleted)
	}
	isLive := func(b *block, i int) bool { return withDeleted || b.rows.Ops[i] != segment.Delete }
	r.eachKey(lo, end, isLive, func(key []byte, _ *block, _ int) {
		keys.Bytes = append(keys.Bytes, key...)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	})
	return end, keys
}

// storedKeys returns the distinct keys that the segments have in [lo,end), where end is at most hi.
func (h handle) storedKeys(lo, hi uint64, withDeleted bool) (end uint64, keys rowkey.Column) {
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
			isDeleted := rows.Ops[i] == segment.Delete && !withDeleted
			if n := keys.Len(); isDeleted || (n > 0 && bytes.HasPrefix(rest, keys.At(n-1))) {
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
