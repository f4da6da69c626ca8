package httpstore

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
		if err := iotest.TestReader(newBody(pieces).reader(), pieces.Join()); err != nil {
			t.Errorf("%q: %v", pieces, err)
		}
	}
}

func TestAClosedBodyCannotBeRead(t *testing.T) {
	b := newBody(objstore.Pieces{[]byte("reused")})
	abandoned := b.reader()
	b.close()
	if got, err := io.ReadAll(abandoned); err == nil || len(got) > 0 {
		t.Errorf("got %q and the error %v, want only an error", got, err)
	}
}
