package rowkey

import (
	"bytes"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Column is a column of encoded keys: key i is Bytes[Offsets[i]:Offsets[i+1]]. The zero Column is
// empty.
type Column struct {
	Offsets []int32 // one more than there are keys, starting at 0
	Bytes   []byte
}

// Len returns the number of keys.
func (c Column) Len() int { return max(0, len(c.Offsets)-1) }

// At returns key i, without copying it.
func (c Column) At(i int) []byte { return c.Bytes[c.Offsets[i]:c.Offsets[i+1]:c.Offsets[i+1]] }

// resize lays out n keys of equal size, reusing c's buffers. The caller must write the key bytes.
func (c *Column) resize(n, size int) {
	if cap(c.Bytes) < n*size {
		c.Bytes = uncleared.Make(n * size)
	}
	if cap(c.Offsets) < n+1 {
		c.Offsets = uncleared.WithCap[int32](n + 1)
	}
	c.Bytes, c.Offsets = c.Bytes[:n*size], c.Offsets[:n+1]
	for i := range c.Offsets {
		c.Offsets[i] = int32(i * size)
	}
}

// Width returns the common length of the keys, or 0 if their lengths differ.
func (c Column) Width() int {
	if c.Len() == 0 {
		return 0
	}
	if w, ok := widthOf(c.Offsets); ok {
		return w
	}
	return 0
}

// AllEqual reports whether all keys are equal. The column must not be empty.
func (c Column) AllEqual() bool {
	n := c.Len()
	if !bytes.Equal(c.At(0), c.At(n-1)) {
		return false
	}
	w, uniform := widthOf(c.Offsets)
	if !uniform {
		return false
	}
	// Keys of equal width are all equal if the buffer equals itself shifted by one key.
	all := c.Bytes[c.Offsets[0]:c.Offsets[n]]
	return bytes.Equal(all[w:], all[:len(all)-int(w)])
}
