package columnwriter

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
)

// workspace is scratch memory shared by the columns of a file.
type workspace struct {
	header     []byte
	packed     []byte // headroom, then bit-packed indices
	nested     []byte // levels and values of a nested page
	compressed []byte
	indices    []uint32
}

var workspaces = sync.Pool{New: func() any { return &workspace{packed: make([]byte, headroom)} }}

// compress encodes data as Snappy. Unless search is set, it emits a single literal: on bit-packed
// indices, searching for matches saves under 10% of the size and costs a third more time.
func (w *workspace) compress(data []byte, search bool) {
	if search {
		w.compressed = slices.Grow(w.compressed[:0], s2.MaxEncodedLen(len(data)))
		w.compressed = s2.EncodeSnappy(w.compressed[:cap(w.compressed)], data)
		return
	}
	const literal, fourBytes = 0, 63 << 2
	b := binary.AppendUvarint(w.compressed[:0], uint64(len(data)))
	if len(data) > 0 {
		b = binary.LittleEndian.AppendUint32(append(b, literal|fourBytes), uint32(len(data)-1))
	}
	w.compressed = append(b, data...)
}
