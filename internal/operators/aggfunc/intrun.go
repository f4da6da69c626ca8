package aggfunc

import "encoding/binary"

// run is a delta-encoded log of changes to an intSet. Each change is
//
//	uvarint   new flags << 1 | 1 if the value was already in the set
//	varint    the value minus the previous value
//
// A zero byte resets the previous value to 0. Every run starts with one, so runs can be
// concatenated.
type run []byte

// append appends a change. last is the value of the previous change.
func (r run) append(v, last int64, flags uint64, known bool) run {
	flags <<= 1
	if known {
		flags |= 1
	}
	return binary.AppendVarint(binary.AppendUvarint(r, flags), v-last)
}

// each calls f for each change.
func (r run) each(f func(v int64, flags uint64, known bool)) {
	v := int64(0)
	for len(r) > 0 {
		flags, n := binary.Uvarint(r)
		r = r[n:]
		if flags == 0 {
			v = 0
			continue
		}
		d, n := binary.Varint(r)
		v, r = v+d, r[n:]
		f(v, flags>>1, flags&1 != 0)
	}
}

// Append implements objstate.Object.
func (r *run) Append(dst []byte) []byte { return append(dst, *r...) }

// Size implements objstate.Object.
func (r *run) Size() int { return cap(*r) }
