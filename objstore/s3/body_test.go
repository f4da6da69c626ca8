package s3

import (
	"io"
	"testing"
	"testing/iotest"

	"github.com/sabot-stream/sabot/objstore"
)

var _ objstore.PieceWriter = (*Bucket)(nil)

func TestBodyReadsLikeTheJoinedPieces(t *testing.T) {
	for _, pieces := range []objstore.Pieces{
		nil,
		{[]byte("one piece")},
		{nil, []byte("a"), nil, nil, []byte("longer piece"), []byte("end"), nil},
	} {
		b := newBody(pieces)
		if err := iotest.TestReader(io.NewSectionReader(b, 0, b.size), pieces.Join()); err != nil {
			t.Errorf("%q: %v", pieces, err)
		}
	}
}
