package vector

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// CountTrue returns the number of true elements.
func CountTrue(b []bool) (n int) {
	all := AsBytes(b)
	for ; len(all) >= 8; all = all[8:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(all))
	}
	for _, x := range all {
		n += int(x)
	}
	return n
}

// CombineBools sets out to "a or b" or to "a and b".
func CombineBools(or bool, a, b, out []bool) {
	x, y, to := AsBytes(a), AsBytes(b), AsBytes(out)
	x, y = x[:len(to)], y[:len(to)]
	i := 0
	for ; i+8 <= len(to); i += 8 {
		v, w := binary.LittleEndian.Uint64(x[i:]), binary.LittleEndian.Uint64(y[i:])
		if or {
			v |= w
		} else {
			v &= w
		}
		binary.LittleEndian.PutUint64(to[i:], v)
	}
	for ; i < len(to); i++ {
		if or {
			to[i] = x[i] | y[i]
		} else {
			to[i] = x[i] & y[i]
		}
	}
}

// AppendTrue appends the indices of the rows that are true and not null. To avoid unpredictable
// branches, it writes every index and advances only after a match.
func AppendTrue(dst []int32, pass, null []bool) []int32 {
	dst = slices.Grow(dst, len(pass)+1)
	k := len(dst)
	out := dst[:k+len(pass)+1]
	if null == nil {
		for i, b := range pass {
			out[k] = int32(i)
			if b {
				k++
			}
		}
		return out[:k]
	}
	null = null[:len(pass)]
	for i, b := range pass {
		out[k] = int32(i)
		if b && !null[i] {
			k++
		}
	}
	return out[:k]
}
