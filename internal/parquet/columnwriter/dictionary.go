package columnwriter

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"
	"unsafe"
)

// dictionary numbers the different values of a row group in the order of their first appearance.
type dictionary interface {
	// code sets indexes to those of plain values, and adds values that are new. It reports false if the dictionary is
	// full. It must not be called again then, but the values from before are still there.
	code(plain []byte, indexes []uint32) bool
	// plain returns all values, and len their number.
	plain() []byte
	len() int
	// release gives back the memory.
	release()
}

// slots is a hash table with open addressing. It has a power of two of slots, at least twice as many as there are
// values. A slot is 0 or one more than the index of a value.
type slots struct {
	table []uint32
	shift int // of a hash, to get its first slot
}

const fewestSlots = 1 << 10

func (s *slots) grow(hashes func(add func(hash uint64))) {
	n := max(fewestSlots, 2*len(s.table))
	s.table = slices.Grow(s.table[:0], n)[:n]
	clear(s.table)
	s.shift = 64 - bits.TrailingZeros(uint(n))
	i := uint32(0)
	hashes(func(h uint64) {
		at := h >> s.shift
		for s.table[at] != 0 {
			at = (at + 1) & uint64(n-1)
		}
		i++
		s.table[at] = i
	})
}

// numberIndex is a dictionary of values of four or eight bytes. Floating-point numbers are equal if their bits are.
type numberIndex[T uint32 | uint64] struct {
	slots
	values []T
}

var numberIndexes4, numberIndexes8 sync.Pool

func poolOf[T uint32 | uint64]() *sync.Pool {
	if unsafe.Sizeof(T(0)) == 4 {
		return &numberIndexes4
	}
	return &numberIndexes8
}

func newNumberIndex[T uint32 | uint64]() dictionary {
	d, ok := poolOf[T]().Get().(*numberIndex[T])
	if !ok {
		d = &numberIndex[T]{}
	}
	d.values, d.table = d.values[:0], d.table[:0]
	d.rehash()
	return d
}

// spread multiplies by the golden ratio, so that the highest bits depend on all others.
func spread(x uint64) uint64 { return x * 0x9e3779b97f4a7c15 }

func (d *numberIndex[T]) rehash() {
	d.grow(func(add func(uint64)) {
		for _, v := range d.values {
			add(spread(uint64(v)))
		}
	})
}

func (d *numberIndex[T]) code(plain []byte, indexes []uint32) bool {
	in := valuesOf[T](plain)
	table, shift, mask := d.table, d.shift, uint64(len(d.table)-1)
	for i, v := range in[:len(indexes)] {
		at := spread(uint64(v)) >> shift
		k := table[at&mask]
		for k != 0 && d.values[k-1] != v {
			at++
			k = table[at&mask]
		}
		if k == 0 {
			if len(d.values) >= dictionaryBytes/int(unsafe.Sizeof(v)) {
				return false
			}
			d.values = append(d.values, v)
			k = uint32(len(d.values))
			if table[at&mask] = k; 2*len(d.values) >= len(table) {
				d.rehash()
				table, shift, mask = d.table, d.shift, uint64(len(d.table)-1)
			}
		}
		indexes[i] = k - 1
	}
	return true
}

func (d *numberIndex[T]) plain() []byte { return bytesOf(d.values) }
func (d *numberIndex[T]) len() int      { return len(d.values) }
func (d *numberIndex[T]) release()      { poolOf[T]().Put(d) }

// textIndex is a dictionary of plain texts, with their lengths.
type textIndex struct {
	slots
	limit  int // of data
	data   []byte
	ends   []uint32
	hashes []uint64
}

var textIndexes sync.Pool

// seed is that of all hashes. They do not influence the order of values.
var seed = maphash.MakeSeed()

func newTextIndex() dictionary {
	d, ok := textIndexes.Get().(*textIndex)
	if !ok {
		d = &textIndex{}
	}
	d.limit = dictionaryBytes
	d.data, d.ends, d.hashes, d.table = d.data[:0], append(d.ends[:0], 0), d.hashes[:0], d.table[:0]
	d.rehash()
	return d
}

func (d *textIndex) rehash() {
	d.grow(func(add func(uint64)) {
		for _, h := range d.hashes {
			add(h)
		}
	})
}

func (d *textIndex) code(plain []byte, indexes []uint32) bool {
	for i := range indexes {
		n := lengthBytes + int(binary.LittleEndian.Uint32(plain))
		text := plain[:n]
		plain = plain[n:]
		h := maphash.Bytes(seed, text)
		mask := uint64(len(d.table) - 1)
		at := h >> d.shift
		k := d.table[at&mask]
		for k != 0 && (d.hashes[k-1] != h || string(d.data[d.ends[k-1]:d.ends[k]]) != string(text)) {
			at++
			k = d.table[at&mask]
		}
		if k == 0 {
			if len(d.data)+n > d.limit {
				return false
			}
			d.data = append(d.data, text...)
			d.ends, d.hashes = append(d.ends, uint32(len(d.data))), append(d.hashes, h)
			k = uint32(len(d.hashes))
			if d.table[at&mask] = k; 2*len(d.hashes) >= len(d.table) {
				d.rehash()
			}
		}
		indexes[i] = k - 1
	}
	return true
}

func (d *textIndex) plain() []byte { return d.data }
func (d *textIndex) len() int      { return len(d.hashes) }
func (d *textIndex) release() {
	if cap(d.data) <= 2*dictionaryBytes {
		textIndexes.Put(d)
	}
}
