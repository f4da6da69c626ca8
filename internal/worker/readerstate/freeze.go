package readerstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

var (
	schema    = segment.Schema{{Name: "value", Type: types.Binary}}
	allHashes = rowkey.Range{Hi: 1 << 32}
)

// Frozen holds the writes that were taken between two barriers.
type Frozen struct {
	Clears bool  // the earlier segments must be removed
	Bytes  int64 // the sum of the results of Take

	table  string
	writes [][]byte
}

// Freeze assigns the taken writes to a snapshot. It returns nil if there are none.
func (s *Store) Freeze(snapshot uint64) *Frozen {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropCommitted()
	if s.frozen == s.taken {
		return nil
	}
	f := &Frozen{table: s.table}
	for _, g := range s.sealed[s.frozen:s.taken] {
		g.snapshot = snapshot
		f.Bytes += g.size()
		if g.clears {
			f.Clears, f.writes = true, nil
		}
		f.writes = append(f.writes, g.writes)
	}
	s.frozen = s.taken
	return f
}

// Encode returns the writes as a segment, which is nil if there are none. Any goroutine may call it.
func (f *Frozen) Encode() (_ []byte, m objstate.Meta, err error) {
	rows := segment.New(schema)
	values := &rows.Cols[0]
	for _, writes := range f.writes {
		for w := range decode(writes) {
			rows.KeyBytes = binary.BigEndian.AppendUint32(rows.KeyBytes, rowkey.Hash32(rowkey.HashOf(w.key)))
			rows.KeyBytes = append(append(rows.KeyBytes, w.key...), w.suffix...)
			rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
			values.Bytes = append(values.Bytes, w.value...)
			values.Offsets = append(values.Offsets, uint32(len(values.Bytes)))
			op := segment.Put
			if w.deletes {
				op = segment.Delete
			}
			rows.Ops = append(rows.Ops, op)
		}
	}
	m.Table = f.table
	if rows.Len() == 0 {
		return nil, m, nil
	}
	order := segment.Sort(rows)
	order.Dedupe(func(uint32) bool { return true })
	encoded, info, err := segment.Encode(nil, schema, rows, order, segment.Options{Codec: segment.LZ4, ShortLived: true})
	m.Info = info
	return encoded, m, err
}
