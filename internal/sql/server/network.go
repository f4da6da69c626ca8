package server

import (
	"net/netip"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// The binary form of an inet or cidr has a byte each for the family, the length of the prefix, whether
// it is a cidr, and the length of the address. The address follows.
const (
	networkHeader = 4
	familyIPv4    = 2
	familyIPv6    = 3
)

func familyOf(a netip.Addr) byte {
	if a.Is4() {
		return familyIPv4
	}
	return familyIPv6
}

func networkEncoder(t arrow.DataType) encoder {
	var isCIDR byte
	if types.Is(t, types.CIDR) {
		isCIDR = 1
	}
	return func(dst []byte, v types.Value) []byte {
		p := types.AddressOf(v.Bytes)
		address := p.Addr().AsSlice()
		return append(append(dst, familyOf(p.Addr()), byte(p.Bits()), isCIDR, byte(len(address))), address...)
	}
}

func decodeNetwork(data []byte) (s string, ok bool) {
	if len(data) < networkHeader || len(data) != networkHeader+int(data[3]) {
		return "", false
	}
	address, _ := netip.AddrFromSlice(data[networkHeader:]) // a wrong length makes the prefix invalid
	p := netip.PrefixFrom(address, int(data[1]))
	return p.String(), p.IsValid() && data[0] == familyOf(address)
}
