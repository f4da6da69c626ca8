package httpstore

import (
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/objstore"
)

// body lends the pieces of a write to its attempts, without joining them.
type body struct {
	ends []int64 // offset of the end of each piece
	size int64

	mu     sync.RWMutex
	pieces objstore.Pieces
	closed bool
}

func newBody(pieces objstore.Pieces) *body {
	b := &body{pieces: pieces, ends: make([]int64, len(pieces))}
	for i, p := range pieces {
		b.size += int64(len(p))
		b.ends[i] = b.size
	}
	return b
}

// reader returns a new reader of the whole body.
func (b *body) reader() *io.SectionReader { return io.NewSectionReader(b, 0, b.size) }

// ReadAt implements io.ReaderAt.
func (b *body) ReadAt(dst []byte, off int64) (n int, err error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return 0, errors.New("the write has ended")
	}
	for i, _ := slices.BinarySearch(b.ends, off+1); n < len(dst); i++ {
		if i == len(b.pieces) {
			return n, io.EOF
		}
		start := b.ends[i] - int64(len(b.pieces[i]))
		n += copy(dst[n:], b.pieces[i][off+int64(n)-start:])
	}
	return n, nil
}

// close returns the pieces to their owner. Package http may keep reading the body of an abandoned
// request, and could then complete it with memory that the owner has reused.
func (b *body) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pieces, b.closed = nil, true
}
