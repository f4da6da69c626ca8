package aggfunc

import "encoding/binary"

// run is a list of changes of an intSet. A change is the flags that a value has got, shifted by one bit that is set
// if the value had others before, and its difference to the value before it. Both are varints. A change without flags, of
// one byte, begins anew with a difference to 0. Runs can therefore be concatenated.
type run []byte

// append appends a change. Last is the value of the change before.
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
		if r = r[n:]; flags == 0 {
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
