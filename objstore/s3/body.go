package s3

import (
	"io"
	"slices"

	"github.com/sabot-stream/sabot/objstore"
)

// body reads pieces without joining them. It is an io.ReaderAt because minio-go retries a request
// only if it can rewind the body.
type body struct {
	pieces objstore.Pieces
	ends   []int64 // offset of the end of each piece
	size   int64
}

func newBody(pieces objstore.Pieces) body {
	b := body{pieces: pieces, ends: make([]int64, len(pieces))}
	for i, p := range pieces {
		b.size += int64(len(p))
		b.ends[i] = b.size
	}
	return b
}

// ReadAt implements io.ReaderAt.
func (b body) ReadAt(dst []byte, off int64) (n int, err error) {
	for i, _ := slices.BinarySearch(b.ends, off+1); n < len(dst); i++ {
		if i == len(b.pieces) {
			return n, io.EOF
		}
		start := b.ends[i] - int64(len(b.pieces[i]))
		n += copy(dst[n:], b.pieces[i][off+int64(n)-start:])
	}
	return n, nil
}
