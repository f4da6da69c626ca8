package uncleared

// Chunks is a sequence of bytes in several parts, which stay where they are as it grows.
type Chunks struct {
	list     [][]byte
	size     int
	block    []byte // memory for copied bytes
	from, to int    // the last piece, if open, and otherwise the next one begins at from
	open     bool   // the last piece is in the block
}

const leastBlock, largestBlock = 4 << 10, 256 << 10

// Write implements io.Writer. It copies b.
func (p *Chunks) Write(b []byte) (int, error) {
	n := len(b)
	p.size += n
	for len(b) > 0 {
		if p.to == len(p.block) {
			p.block = Make(min(max(leastBlock, 2*len(p.block), len(b)), largestBlock))
			p.from, p.to, p.open = 0, 0, false
		}
		k := copy(p.block[p.to:], b)
		p.to, b = p.to+k, b[k:]
		if !p.open {
			p.list, p.open = append(p.list, nil), true
		}
		p.list[len(p.list)-1] = p.block[p.from:p.to:p.to]
	}
	return n, nil
}

// Keep appends pieces without a copy. Their memory must not be changed any more.
func (p *Chunks) Keep(pieces ...[]byte) {
	for _, b := range pieces {
		p.size += len(b)
	}
	p.list = append(p.list, pieces...)
	p.from, p.open = p.to, false
}

// Len returns the number of bytes.
func (p *Chunks) Len() int { return p.size }

// List returns the parts.
func (p *Chunks) List() [][]byte { return p.list }
