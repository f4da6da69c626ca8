package exchange

import "github.com/sabot-stream/sabot/arrow/batch"

const (
	// A piece is the part of a batch that one lane gets. At either of these sizes, the fixed cost of
	// an operator's call no longer matters.
	pieceRows  = 512
	pieceBytes = 64 << 10
	// maxPieces bounds a collected batch, all of which may go to one lane.
	maxPieces = 64
)

// collector joins small batches until they can be cut into pieces of a useful size. Without it, each
// shuffle would divide the size of a batch by the number of lanes.
type collector struct {
	pieces int // 0: every batch fills the collector
	parts  []*batch.Batch
	rows   int
	bytes  int64
}

// newCollector returns a collector for the given number of receiving lanes, which collects about
// maxBytes at most.
func newCollector(lanes int, maxBytes int64) collector {
	if lanes <= 1 { // Nothing is divided.
		return collector{}
	}
	return collector{pieces: min(lanes, maxPieces, max(1, int(maxBytes/pieceBytes)))}
}

// accepts reports whether b can be joined with the collected batches.
func (c *collector) accepts(b *batch.Batch) bool {
	return len(c.parts) == 0 || batch.CanConcat(c.parts[0], b)
}

// isLarge reports whether b is so large that copying it would cost more than it saves.
func (c *collector) isLarge(b *batch.Batch) bool {
	return 2*b.N >= c.pieces*pieceRows || 2*b.Bytes() >= int64(c.pieces)*pieceBytes
}

// add takes ownership of a compact batch with keys, which the collector must accept.
func (c *collector) add(b *batch.Batch) {
	// A batch of one row takes far more memory than its values.
	const bytesPerColumn = 256
	c.parts = append(c.parts, b)
	c.rows += b.N
	c.bytes += b.KeyedBytes() + bytesPerColumn*int64(1+len(b.Cols))
}

func (c *collector) isFull() bool {
	return c.rows >= c.pieces*pieceRows || c.bytes >= int64(c.pieces)*pieceBytes
}

// flush passes any collected rows to route, as one batch.
func (c *collector) flush(route func(*batch.Batch) error) error {
	if len(c.parts) == 0 {
		return nil
	}
	b, err := batch.Concat(c.parts)
	*c = collector{pieces: c.pieces}
	if err != nil {
		return err
	}
	return route(b)
}
