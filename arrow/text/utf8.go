package text

import (
	"encoding/binary"
	"unicode/utf8"
	"unsafe"
)

// UnsafeString returns b as a string without copying it. The string is valid until b changes.
func UnsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// ValidUTF8 reports whether m is valid UTF-8, with a fast path for ASCII.
func ValidUTF8(m []byte) bool {
	const highBits = 0x8080808080808080
	if len(m) < 32 {
		return utf8.Valid(m)
	}
	seen := uint64(0)
	for i := 0; i < len(m); i += 32 {
		p := m[min(i, len(m)-32):][:32] // the last block may overlap the previous block
		seen |= binary.LittleEndian.Uint64(p) | binary.LittleEndian.Uint64(p[8:]) |
			binary.LittleEndian.Uint64(p[16:]) | binary.LittleEndian.Uint64(p[24:])
	}
	return seen&highBits == 0 || utf8.Valid(m)
}
