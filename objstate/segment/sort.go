package segment

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// Order is a permutation that sorts rows by key, together with a sorted copy of the keys.
type Order struct {
	Rows   []uint32 // row indices
	Hashes []uint32 // hash32 of each row, ascending
	keys   keyList

	keyWidth int   // common key length, or 0 if lengths differ
	rowBytes int64 // average size of a row
}

// keyList is a list of keys. The bytes of key i are [offsets[i],offsets[i+1]).
type keyList struct {
	offsets []uint32
	bytes   []byte
}

func (r *Rows) keyList() keyList { return keyList{r.KeyOffsets[:r.Len()+1], r.KeyBytes} }

func (l keyList) len() int { return len(l.offsets) - 1 }

func (l keyList) at(i int) []byte { return l.bytes[l.offsets[i]:l.offsets[i+1]] }

// newOrder allocates an Order for n rows of r.
func newOrder(r *Rows, n int) Order {
	return Order{
		Rows:     make([]uint32, n),
		Hashes:   make([]uint32, n),
		keys:     keyList{make([]uint32, 1, n+1), make([]byte, 0, len(r.KeyBytes))},
		keyWidth: r.KeyWidth(),
		rowBytes: r.Bytes() / int64(max(1, r.Len())),
	}
}

// Key returns the key of the i-th row.
func (o *Order) Key(i int) []byte { return o.keys.at(i) }

// slice returns the part [from,to) of the order.
func (o *Order) slice(from, to int) Order {
	keys := keyList{o.keys.offsets[from : to+1], o.keys.bytes}
	return Order{Rows: o.Rows[from:to], Hashes: o.Hashes[from:to], keys: keys, keyWidth: o.keyWidth}
}

// Pick returns the subset of o at the given ascending positions.
func (o *Order) Pick(positions []uint32) Order {
	size := len(o.keys.bytes) * len(positions) / max(1, len(o.Rows))
	out := Order{
		Rows:     make([]uint32, len(positions)),
		Hashes:   make([]uint32, len(positions)),
		keys:     keyList{make([]uint32, 1, len(positions)+1), make([]byte, 0, size)},
		keyWidth: o.keyWidth,
		rowBytes: o.rowBytes,
	}
	for k, i := range positions {
		out.Rows[k], out.Hashes[k] = o.Rows[i], o.Hashes[i]
		out.keys.bytes = append(out.keys.bytes, o.Key(int(i))...)
		out.keys.offsets = append(out.keys.offsets, uint32(len(out.keys.bytes)))
	}
	return out
}

// Dedupe keeps one row of each key, in place. A later row replaces an earlier one if replaces reports true
// for it.
func (o *Order) Dedupe(replaces func(row uint32) bool) {
	n, from := 0, uint32(0)
	for i, row := range o.Rows {
		to := o.keys.offsets[i+1]
		key := o.keys.bytes[from:to]
		from = to
		if n > 0 && o.Hashes[i] == o.Hashes[n-1] && bytes.Equal(key, o.Key(n-1)) {
			if replaces(row) {
				o.Rows[n-1] = row
			}
			continue
		}
		if n < i {
			at := o.keys.offsets[n]
			o.keys.offsets[n+1] = at + uint32(copy(o.keys.bytes[at:], key))
			o.Rows[n], o.Hashes[n] = row, o.Hashes[i]
		}
		n++
	}
	o.Rows, o.Hashes, o.keys.offsets = o.Rows[:n], o.Hashes[:n], o.keys.offsets[:n+1]
}

// sortable is a row with an abbreviated key: the first 8 bytes after the common prefix.
type sortable struct {
	abbreviated uint64
	position    uint32 // among the rows with the same hash32
}

// Sort returns the stable sort order of r by key. Keys must have at least 4 bytes. It is much faster for
// many rows if they come from Partition.
func Sort(r *Rows) Order {
	o, keys := newOrder(r, r.Len()), r.keyList()
	o.keys = keyList{o.keys.offsets[:r.Len()+1], o.keys.bytes[:len(r.KeyBytes)]}
	var s pieceSorter
	from := 0
	for _, to := range keys.pieceEnds() {
		s.sort(o.slice(from, to), keys, from)
		from = to
	}
	return o
}

// pieceSorter sorts the pieces of an Order. Its fields are scratch memory.
type pieceSorter struct {
	items []uint64 // distance from the lowest hash32 <<32 | index of the key
	ties  keySorter
}

// maxComparisonSort is the number of rows up to which the counters of a radix sort cost more than its
// passes save.
const maxComparisonSort = 128

// sort fills o with the rows from the index first on, and with their keys.
func (s *pieceSorter) sort(o Order, keys keyList, first int) {
	n := len(o.Rows)
	lowest, width := hashRange(keyList{keys.offsets[first : first+n+1], keys.bytes})
	s.items = slices.Grow(s.items[:0], 2*n)[:2*n]
	a, b := s.items[:n], s.items[n:]
	for i := range a {
		a[i] = uint64(hash32(keys.bytes[keys.offsets[first+i]:])-lowest)<<32 | uint64(first+i)
	}
	if n <= maxComparisonSort {
		slices.Sort(a)
		width = 0
	}
	// LSD radix sort on the hash32, in up to three passes of 11 bits.
	for shift := 32; shift < 32+width; shift += 11 {
		var next [1 << 11]uint32
		for _, v := range a {
			next[v>>shift&(1<<11-1)]++
		}
		prefixSum(next[:])
		for _, v := range a {
			d := v >> shift & (1<<11 - 1)
			b[next[d]] = v
			next[d]++
		}
		a, b = b, a
	}
	for i, v := range a {
		o.Rows[i], o.Hashes[i] = uint32(v), lowest+uint32(v>>32)
	}
	// Gather the keys once, then break ties on the copy.
	o.copyKeys(keys)
	for i := 0; i < n; {
		j := i + 1
		for j < n && o.Hashes[j] == o.Hashes[i] {
			j++
		}
		if j-i > 1 {
			s.ties.sort(o.slice(i, j))
		}
		i = j
	}
}

// copyKeys gathers the keys in the order of o.Rows.
func (o *Order) copyKeys(keys keyList) {
	offsets := o.keys.offsets
	first := offsets[0]
	to := o.keys.bytes[first:]
	if w := o.keyWidth; w >= 8 && w <= 32 { // most keys: a few overlapping stores are faster than a call
		for i, row := range o.Rows {
			from, to := keys.bytes[int(row)*w:][:w], to[i*w:][:w]
			binary.LittleEndian.PutUint64(to, binary.LittleEndian.Uint64(from))
			if w > 16 {
				binary.LittleEndian.PutUint64(to[8:], binary.LittleEndian.Uint64(from[8:]))
				binary.LittleEndian.PutUint64(to[w-16:], binary.LittleEndian.Uint64(from[w-16:]))
			}
			binary.LittleEndian.PutUint64(to[w-8:], binary.LittleEndian.Uint64(from[w-8:]))
			offsets[i+1] = first + uint32((i+1)*w)
		}
		return
	}
	at := 0
	for i, row := range o.Rows {
		at += copy(to[at:], keys.at(int(row)))
		offsets[i+1] = first + uint32(at)
	}
}

// prefixSum replaces counts by their exclusive prefix sums.
func prefixSum(counts []uint32) {
	sum := uint32(0)
	for i, c := range counts {
		counts[i] = sum
		sum += c
	}
}

// keySorter sorts rows with the same hash32. Its fields are scratch memory.
type keySorter struct {
	heads []sortable
	rows  []uint32
	keys  keyList
}

// sort sorts rows that have the same hash32. These are typically the entries of one stream key,
// which can number many thousands and share a long prefix. It sorts by abbreviated key, and
// compares full keys only on ties.
func (s *keySorter) sort(o Order) {
	n := len(o.Rows)
	first := o.Key(0)
	same := len(first) // length of the common prefix
	s.heads = slices.Grow(s.heads[:0], 2*n)[:n]
	for i := 0; i < n; i++ {
		key := o.Key(i)
		if len(key) < same || string(key[:same]) != string(first[:same]) {
			same = commonPrefix(key, first[:min(same, len(key))])
			i = -1 // restart; the prefix usually stabilizes within a few keys
			continue
		}
		s.heads[i] = sortable{abbreviate(key[same:]), uint32(i)}
	}
	sorted := sortAbbreviated(s.heads)
	for i := 0; i < n; {
		j := i + 1
		for j < n && sorted[j].abbreviated == sorted[i].abbreviated {
			j++
		}
		if j-i > 1 {
			slices.SortStableFunc(sorted[i:j], func(x, y sortable) int {
				return bytes.Compare(o.Key(int(x.position))[same:], o.Key(int(y.position))[same:])
			})
		}
		i = j
	}
	// Apply the permutation to the rows and keys.
	start := o.keys.offsets[0]
	s.rows, s.keys.offsets = slices.Grow(s.rows[:0], n), slices.Grow(s.keys.offsets[:0], n)
	s.keys.bytes = slices.Grow(s.keys.bytes[:0], int(o.keys.offsets[n]-start))
	for _, x := range sorted {
		s.rows = append(s.rows, o.Rows[x.position])
		s.keys.offsets = append(s.keys.offsets, start+uint32(len(s.keys.bytes)))
		s.keys.bytes = append(s.keys.bytes, o.Key(int(x.position))...)
	}
	copy(o.Rows, s.rows)
	copy(o.keys.offsets, s.keys.offsets)
	copy(o.keys.bytes[start:], s.keys.bytes)
}

// abbreviate returns the first 8 bytes of a key as a big-endian integer, padded with zeros.
func abbreviate(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var head [8]byte
	copy(head[:], key)
	return binary.BigEndian.Uint64(head[:])
}

// maxInsertionSort is the number of rows up to which insertion sort beats radix sort.
const maxInsertionSort = 64

// sortAbbreviated sorts stably by abbreviated key. The slice must have a capacity of twice its
// length, and the result aliases either half.
func sortAbbreviated(heads []sortable) []sortable {
	// Each radix pass clears and sums 256 counters, which does not pay off for a few rows.
	if len(heads) <= maxInsertionSort {
		for i := 1; i < len(heads); i++ {
			x, k := heads[i], i
			for ; k > 0 && heads[k-1].abbreviated > x.abbreviated; k-- {
				heads[k] = heads[k-1]
			}
			heads[k] = x
		}
		return heads
	}
	// LSD radix sort that skips the bits in which all keys agree.
	differ := uint64(0)
	for _, h := range heads {
		differ |= h.abbreviated ^ heads[0].abbreviated
	}
	a, b := heads, heads[len(heads):2*len(heads)]
	for differ != 0 {
		shift := bits.TrailingZeros64(differ)
		differ &^= (1<<8 - 1) << shift
		var next [1 << 8]uint32
		for _, h := range a {
			next[h.abbreviated>>shift&(1<<8-1)]++
		}
		prefixSum(next[:])
		for _, h := range a {
			d := h.abbreviated >> shift & (1<<8 - 1)
			b[next[d]] = h
			next[d]++
		}
		a, b = b, a
	}
	return a
}
