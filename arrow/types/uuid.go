package types

import (
	"encoding/hex"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// UUID is the type of universally unique identifiers. The physical value is their 16 bytes.
var UUID arrow.DataType = newExtension(&Descriptor{
	Name: "uuid", Example: "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
	Samples: []string{
		"00000000-0000-0000-0000-000000000000", "00000000-0000-0000-0000-0000000000ff",
		"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "ffffffff-ffff-ffff-ffff-ffffffffffff",
	},
	parse: parseUUID, format: formatUUID,
}, Extension{})

// UUIDSize is the length of a UUID's physical value.
const UUIDSize = 16

// parseUUID accepts what PostgreSQL does: either case, braces, and a hyphen after any four digits.
func parseUUID(_ arrow.DataType, s string) (Value, bool) {
	if strings.HasPrefix(s, "{") && strings.HasSuffix(s, "}") {
		s = s[1 : len(s)-1]
	}
	id := make([]byte, UUIDSize)
	for at := 0; at < UUIDSize; at += 2 {
		if at > 0 {
			s = strings.TrimPrefix(s, "-")
		}
		if len(s) < 4 {
			return Value{}, false
		}
		if _, err := hex.Decode(id[at:], bytesOf(s[:4])); err != nil {
			return Value{}, false
		}
		s = s[4:]
	}
	return bytesValue(id), s == ""
}

func formatUUID(dst []byte, _ arrow.DataType, v Value) []byte {
	for i := range len(v.Bytes) {
		if i == 4 || i == 6 || i == 8 || i == 10 {
			dst = append(dst, '-')
		}
		dst = hex.AppendEncode(dst, bytesOf(v.Bytes[i:i+1]))
	}
	return dst
}
