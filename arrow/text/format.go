package text

import (
	"encoding/binary"
	"unicode/utf8"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// FormatTimestamp returns a timestamp[us] as text.
func FormatTimestamp(us arrow.Timestamp) string { return string(AppendTimestamp(nil, us)) }

// FormatDate returns a date as text.
func FormatDate(days arrow.Date32) string { return string(types.AppendDate(nil, int64(days))) }

// AppendTimestamp appends a timestamp[us] as text.
func AppendTimestamp(dst []byte, us arrow.Timestamp) []byte {
	return types.AppendTime(dst, int64(us))
}

// AppendJSONString appends a string in quotes. Bytes that are not valid UTF-8 become U+FFFD.
func AppendJSONString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for {
		n, ascii := plain(s)
		if !ascii && !utf8.ValidString(s[:n]) {
			for _, r := range s[:n] {
				dst = utf8.AppendRune(dst, r)
			}
		} else {
			dst = append(dst, s[:n]...)
		}
		if n == len(s) {
			return append(dst, '"')
		}
		dst = escape(dst, s[n])
		s = s[n+1:]
	}
}

// plain returns the length of the part of s before the first character that JSON escapes, and
// whether this part is ASCII. It looks at eight bytes at a time: in each term of special, the top
// bit of a byte is set if the byte is a quote, a backslash or a control character. Above the lowest
// such byte the bits may be wrong, so the last bytes are compared one by one.
func plain(s string) (n int, ascii bool) {
	const low, high = 0x0101010101010101, 0x8080808080808080
	b := unsafe.Slice(unsafe.StringData(s), len(s))
	seen := uint64(0)
	for ; n+8 <= len(b); n += 8 {
		w := binary.LittleEndian.Uint64(b[n:])
		quote, backslash := w^(low*'"'), w^(low*'\\')
		if special := (quote-low)&^quote | (backslash-low)&^backslash | (w-low*0x20)&^w; special&high != 0 {
			break
		}
		seen |= w
	}
	for ; n < len(s) && s[n] != '"' && s[n] != '\\' && s[n] >= 0x20; n++ {
		seen |= uint64(s[n])
	}
	return n, seen&high == 0
}

func escape(dst []byte, c byte) []byte {
	const digits = "0123456789abcdef"
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
}
