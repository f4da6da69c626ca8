package columnwriter

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
)

// workspace is memory that the columns of a file use in turn.
type workspace struct {
	header     []byte
	packed     []byte // a page of indexes, behind the headroom
	compressed []byte
	indexes    []uint32
}

var workspaces = sync.Pool{New: func() any { return &workspace{packed: make([]byte, headroom)} }}

// compress compresses data by Snappy. Without search, it only copies the data, in the same format. For packed indexes,
// the search would save less than a tenth of the size and take a third more time.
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
