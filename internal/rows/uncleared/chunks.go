package uncleared

// Chunks is an append-only byte sequence stored as a list of slices, so growing never copies it.
type Chunks struct {
	list     [][]byte
	size     int
	block    []byte // receives the bytes of Write
	from, to int    // the open chunk within block
	open     bool   // the last chunk is in block and can grow
}

const minBlock, maxBlock = 4 << 10, 256 << 10

// Write implements io.Writer. It copies b.
func (p *Chunks) Write(b []byte) (int, error) {
	n := len(b)
	p.size += n
	for len(b) > 0 {
		if p.to == len(p.block) {
			p.block = Make(min(max(minBlock, 2*len(p.block), len(b)), maxBlock))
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

// Keep appends chunks without copying them. The caller must not modify them afterwards.
func (p *Chunks) Keep(chunks ...[]byte) {
	for _, b := range chunks {
		p.size += len(b)
	}
	p.list = append(p.list, chunks...)
	p.from, p.open = p.to, false
}

// Len returns the number of bytes.
func (p *Chunks) Len() int { return p.size }

// List returns the chunks in order.
func (p *Chunks) List() [][]byte { return p.list }
