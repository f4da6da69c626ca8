package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// entryBatch holds the buffers of EnsureAll.
type entryBatch struct {
	keys     rowkey.Column // local keys
	hashes   []uint64
	collects bool     // whether new rows are recorded in fresh
	fresh    []uint32 // in insertion order
}

// EnsureAll is the batch form of Ensure, and overlaps the cache misses of its probes. Result k is
// the row of key slots[k] with suffix suffixes.At(rows[k]). The result reuses the memory of dst.
func (e *Entries) EnsureAll(slots []uint32, suffixes rowkey.Column, rows []int32, dst []uint32) []uint32 {
	b := &e.batch
	local, offsets := b.keys.Bytes[:0], append(b.keys.Offsets[:0], 0)
	b.hashes = b.hashes[:0]
	for k, slot := range slots {
		from := len(local)
		local = append(binary.LittleEndian.AppendUint32(local, slot), suffixes.At(int(rows[k]))...)
		offsets = append(offsets, int32(len(local)))
		b.hashes = append(b.hashes, hashLocal(local[from:]))
	}
	b.keys = rowkey.Column{Bytes: local, Offsets: offsets}
	b.collects, b.fresh = true, b.fresh[:0]
	dst = e.t.Slots(b.hashes, b.keys, e.k.s.identity(len(slots)), dst)
	b.collects = false
	for _, row := range b.fresh {
		e.link(row, e.Owner(row))
	}
	return dst
}

// TouchOf is like Touch, but faster if the caller knows the slot of the row's key.
func (e *Entries) TouchOf(slot, row uint32) {
	e.t.Touch(row)
	e.k.pin(slot)
}
