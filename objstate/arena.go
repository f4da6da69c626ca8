package objstate

import "encoding/binary"

// arena is a bump allocator for long keys. It grows by adding chunks, so keys are not copied.
type arena struct {
	chunks [][]byte
	waste  int // bytes of deleted keys
	used   int // bytes of all keys, including deleted keys
}

const chunkBytes = 256 << 10

// arenaRef locates a key in an arena.
type arenaRef struct{ chunk, off, n uint32 }

func arenaRefOf(cell []byte) arenaRef {
	return arenaRef{
		chunk: binary.LittleEndian.Uint32(cell),
		off:   binary.LittleEndian.Uint32(cell[4:]),
		n:     binary.LittleEndian.Uint32(cell[8:]),
	}
}

func (p arenaRef) put(cell []byte) {
	binary.LittleEndian.PutUint32(cell, p.chunk)
	binary.LittleEndian.PutUint32(cell[4:], p.off)
	binary.LittleEndian.PutUint32(cell[8:], p.n)
}

func (a *arena) add(key []byte) arenaRef {
	last := len(a.chunks) - 1
	if last < 0 || len(a.chunks[last])+len(key) > cap(a.chunks[last]) {
		size := min(chunkBytes, max(1024, a.used)) // most tables are small
		a.chunks = append(a.chunks, make([]byte, 0, max(size, len(key))))
		last++
	}
	c := a.chunks[last]
	at := arenaRef{uint32(last), uint32(len(c)), uint32(len(key))}
	a.chunks[last] = append(c, key...)
	a.used += len(key)
	return at
}

func (a *arena) get(p arenaRef) []byte { return a.chunks[p.chunk][p.off : p.off+p.n : p.off+p.n] }

func (a *arena) bytes() (n int64) {
	for _, c := range a.chunks {
		n += int64(cap(c))
	}
	return n
}

// reset empties the arena but keeps its first chunk for reuse.
func (a *arena) reset() {
	if len(a.chunks) > 0 {
		a.chunks = a.chunks[:1]
		a.chunks[0] = a.chunks[0][:0]
	}
	a.waste, a.used = 0, 0
}
