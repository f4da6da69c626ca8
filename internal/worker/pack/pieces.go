package pack

import "github.com/sabot-stream/sabot/arrow/uncleared"

// copiedBytes is the size below which memory is copied, because a piece of its own costs more when it is written.
const copiedBytes = 16 << 10

// pieces collects written bytes, and copies only small parts. The memory of the others must not change any more.
type pieces struct{ uncleared.Chunks }

// Write implements io.Writer.
func (p *pieces) Write(b []byte) (int, error) {
	if len(b) < copiedBytes {
		return p.Chunks.Write(b)
	}
	p.Keep(b)
	return len(b), nil
}
