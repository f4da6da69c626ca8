package types

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// The types of network addresses have the same physical values; see AppendAddress.
var (
	// Inet is an IPv4 or IPv6 address, with the length of its network's prefix.
	Inet arrow.DataType = newExtension(&Descriptor{
		Name: "inet", Example: "192.168.0.9/24",
		Samples: []string{"0.0.0.0/0", "10.9.0.1/8", "10.0.0.9", "255.255.255.255", "::", "::1.2.3.4", "2001:db8::1/64"},
		parse:   parseInet, format: formatInet,
	}, Extension{})

	// CIDR is a network: an Inet without any bits after its prefix.
	CIDR arrow.DataType = newExtension(&Descriptor{
		Name: "cidr", Example: "192.168.0.0/24",
		Samples: []string{"0.0.0.0/0", "10.0.0.0/8", "10.0.0.0/16", "10.0.0.9/32", "::/0", "2001:db8::/32"},
		parse:   parseCIDR, format: formatCIDR,
	}, Extension{})
)

// IsNetwork reports whether t is Inet or CIDR.
func IsNetwork(t arrow.DataType) bool { return Is(t, Inet) || Is(t, CIDR) }

// AppendAddress appends the physical value of an Inet or CIDR. It sorts as in PostgreSQL, by family,
// network, prefix length and address. This is part of the stored format.
func AppendAddress(dst []byte, p netip.Prefix) []byte {
	dst = append(dst, byte(p.Addr().BitLen()))
	dst = append(append(dst, p.Masked().Addr().AsSlice()...), byte(p.Bits()))
	return append(dst, p.Addr().AsSlice()...)
}

// AddressOf is the inverse of AppendAddress. The result is invalid for the empty value of a null row.
func AddressOf(physical string) netip.Prefix {
	address, ok := netip.AddrFromSlice(bytesOf(physical[min(len(physical)/2+1, len(physical)):]))
	if !ok {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(address, int(physical[len(physical)/2]))
}

// AppendHost appends an address as PostgreSQL writes it.
func AppendHost(dst []byte, a netip.Addr) []byte {
	b := a.As16()
	compatible := a.Is6() && [12]byte(b[:12]) == [12]byte{} && b[12]|b[13] != 0 // with IPv4
	if compatible {
		return netip.AddrFrom4([4]byte(b[12:])).AppendTo(append(dst, "::"...))
	}
	return a.AppendTo(dst)
}

// parsePrefix also accepts an IPv4 network without its trailing zeros, as in 10.1/16.
func parsePrefix(s string) (netip.Prefix, bool) {
	host, length, hasLength := strings.Cut(s, "/")
	bits, err := strconv.ParseUint(length, 10, 8)
	if octets := 1 + strings.Count(host, "."); hasLength && octets < 4 && !strings.Contains(host, ":") && int(bits) <= 8*octets {
		host += strings.Repeat(".0", 4-octets)
	}
	address, invalid := netip.ParseAddr(host)
	if !hasLength {
		bits, err = uint64(address.BitLen()), nil
	}
	p := netip.PrefixFrom(address, int(bits))
	return p, err == nil && invalid == nil && address.Zone() == "" && p.IsValid()
}

func parseInet(_ arrow.DataType, s string) (Value, bool) {
	p, ok := parsePrefix(s)
	return bytesValue(AppendAddress(nil, p)), ok
}

func parseCIDR(_ arrow.DataType, s string) (Value, bool) {
	p, ok := parsePrefix(s)
	return bytesValue(AppendAddress(nil, p)), ok && p == p.Masked()
}

func formatInet(dst []byte, t arrow.DataType, v Value) []byte {
	if p := AddressOf(v.Bytes); p.IsSingleIP() {
		return AppendHost(dst, p.Addr())
	}
	return formatCIDR(dst, t, v)
}

func formatCIDR(dst []byte, _ arrow.DataType, v Value) []byte {
	p := AddressOf(v.Bytes)
	return strconv.AppendInt(append(AppendHost(dst, p.Addr()), '/'), int64(p.Bits()), 10)
}
