package pack

import "github.com/sabot-stream/sabot/internal/rows/uncleared"

// copiedBytes is the size below which a copy is cheaper than another piece.
const copiedBytes = 16 << 10

// pieces is a gather-list writer. It retains large slices, which must not change afterwards.
type pieces struct{ uncleared.Chunks }

func (p *pieces) Write(b []byte) (int, error) {
	if len(b) < copiedBytes {
		return p.Chunks.Write(b)
	}
	p.Keep(b)
	return len(b), nil
}
