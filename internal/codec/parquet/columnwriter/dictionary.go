package columnwriter

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
)

// dictionary assigns indices to the distinct values of a column chunk, in order of appearance.
type dictionary interface {
	// encode looks up PLAIN values, inserts new values, and fills in indices. It returns false if
	// the dictionary is full. Existing entries then stay valid, but encode must not be called
	// again.
	encode(plain []byte, indices []uint32) bool
	// plain returns all entries, PLAIN-encoded.
	plain() []byte
	len() int
	// release returns the dictionary to its pool.
	release()
}

// slots is a hash table with linear probing, a power-of-two size and a load factor of at most 0.5.
// A slot holds an entry's index plus one, or 0 if empty.
type slots struct {
	table []uint32
	shift int // hash >> shift is the home slot
}

const minSlots = 1 << 10

func (s *slots) grow(hashes func(add func(hash uint64))) {
	n := max(minSlots, 2*len(s.table))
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

// fixedDictionary holds 4- or 8-byte values. Floats are compared by their bits.
type fixedDictionary[T uint32 | uint64] struct {
	slots
	values []T
}

var dictionaryPool32, dictionaryPool64 sync.Pool

func poolOf[T uint32 | uint64]() *sync.Pool {
	if unsafe.Sizeof(T(0)) == 4 {
		return &dictionaryPool32
	}
	return &dictionaryPool64
}

func newFixedDictionary[T uint32 | uint64]() dictionary {
	d, ok := poolOf[T]().Get().(*fixedDictionary[T])
	if !ok {
		d = &fixedDictionary[T]{}
	}
	d.values, d.table = d.values[:0], d.table[:0]
	d.rehash()
	return d
}

// fibonacciHash is multiplicative hashing. Only its high bits are well mixed.
func fibonacciHash(x uint64) uint64 { return x * 0x9e3779b97f4a7c15 }

func (d *fixedDictionary[T]) rehash() {
	d.grow(func(add func(uint64)) {
		for _, v := range d.values {
			add(fibonacciHash(uint64(v)))
		}
	})
}

func (d *fixedDictionary[T]) encode(plain []byte, indices []uint32) bool {
	in := arrow.GetData[T](plain)
	table, shift, mask := d.table, d.shift, uint64(len(d.table)-1)
	for i, v := range in[:len(indices)] {
		at := fibonacciHash(uint64(v)) >> shift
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
			table[at&mask] = k
			if 2*len(d.values) >= len(table) {
				d.rehash()
				table, shift, mask = d.table, d.shift, uint64(len(d.table)-1)
			}
		}
		indices[i] = k - 1
	}
	return true
}

func (d *fixedDictionary[T]) plain() []byte { return arrow.GetBytes(d.values) }
func (d *fixedDictionary[T]) len() int      { return len(d.values) }
func (d *fixedDictionary[T]) release()      { poolOf[T]().Put(d) }

// stringDictionary holds length-prefixed strings.
type stringDictionary struct {
	slots
	limit  int // maximum size of data
	data   []byte
	ends   []uint32
	hashes []uint64
}

var stringDictionaryPool sync.Pool

// seed is random, but hashes never affect the output.
var seed = maphash.MakeSeed()

func newStringDictionary() dictionary {
	d, ok := stringDictionaryPool.Get().(*stringDictionary)
	if !ok {
		d = &stringDictionary{}
	}
	d.limit = dictionaryBytes
	d.data, d.ends, d.hashes, d.table = d.data[:0], append(d.ends[:0], 0), d.hashes[:0], d.table[:0]
	d.rehash()
	return d
}

func (d *stringDictionary) rehash() {
	d.grow(func(add func(uint64)) {
		for _, h := range d.hashes {
			add(h)
		}
	})
}

func (d *stringDictionary) encode(plain []byte, indices []uint32) bool {
	for i := range indices {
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
			d.table[at&mask] = k
			if 2*len(d.hashes) >= len(d.table) {
				d.rehash()
			}
		}
		indices[i] = k - 1
	}
	return true
}

func (d *stringDictionary) plain() []byte { return d.data }
func (d *stringDictionary) len() int      { return len(d.hashes) }
func (d *stringDictionary) release() {
	if cap(d.data) <= 2*dictionaryBytes {
		stringDictionaryPool.Put(d)
	}
}
