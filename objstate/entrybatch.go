package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/arrow/rowkey"
)

// entryBatch is scratch of EnsureAll.
type entryBatch struct {
	keys     rowkey.Column // the rows' own keys
	hashes   []uint64
	collects bool     // new rows are noted in fresh
	fresh    []uint32 // in the order in which they were added
}

// EnsureAll is Ensure for many rows: dst gets one for each slot, with the suffix that the numbers in rows select.
// The index is read for many of them at once, because it seldom fits into the processor's cache.
func (e *Entries) EnsureAll(slots []uint32, suffixes rowkey.Column, rows []int32, dst []uint32) []uint32 {
	b := &e.batch
	own, offsets := b.keys.Bytes[:0], append(b.keys.Offsets[:0], 0)
	b.hashes = b.hashes[:0]
	for k, slot := range slots {
		from := len(own)
		own = append(binary.LittleEndian.AppendUint32(own, slot), suffixes.At(int(rows[k]))...)
		offsets = append(offsets, int32(len(own)))
		b.hashes = append(b.hashes, hashOwn(own[from:]))
	}
	b.keys = rowkey.Column{Bytes: own, Offsets: offsets}
	b.collects, b.fresh = true, b.fresh[:0]
	dst = e.t.Slots(b.hashes, b.keys, e.k.s.ordinals(len(slots)), dst)
	b.collects = false
	for _, row := range b.fresh {
		e.link(row, e.Owner(row))
	}
	return dst
}

// TouchOf marks a row of a key as changed, so that the next snapshot writes it.
func (e *Entries) TouchOf(slot, row uint32) {
	e.t.Touch(row)
	e.k.mark(slot)
}
