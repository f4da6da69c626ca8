package kernel

import (
	"encoding/binary"
	"math/bits"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// BytesOf reinterprets bools as bytes of 0 or 1, for branch-free loops over eight rows at a time.
func BytesOf(b []bool) []byte { return vector.AsBytes(b) }

// CountTrue returns the number of true elements.
func CountTrue(b []bool) (n int) {
	all := BytesOf(b)
	for ; len(all) >= 8; all = all[8:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(all))
	}
	for _, x := range all {
		n += int(x)
	}
	return n
}

// combine sets out to "a or b" or to "a and b".
func combine(or bool, a, b, out []bool) {
	x, y, to := BytesOf(a), BytesOf(b), BytesOf(out)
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
