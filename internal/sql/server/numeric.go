package server

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// The binary form of a numeric has four fields of 16 bits: the number of digits, the weight of the
// first digit, the sign and the scale. The digits follow, in base 10,000.
const (
	numericHeader = 8
	negativeSign  = 0x4000
	maxScale      = 0x3fff
)

// specialSigns has the values that are not finite. They have no digits.
var specialSigns = map[string]uint16{"NaN": 0xc000, "Infinity": 0xd000, "-Infinity": 0xf000}

// appendNumeric converts a number from its text form to its binary form.
func appendNumeric(dst []byte, s string) []byte {
	sign, isSpecial := specialSigns[s]
	if isSpecial {
		s = ""
	}
	s, negative := strings.CutPrefix(s, "-")
	whole, fraction, _ := strings.Cut(s, ".")
	digits := "000"[:-len(whole)&3] + whole + fraction + "000"[:-len(fraction)&3]
	weight := (len(whole)+3)/4 - 1
	for strings.HasPrefix(digits, "0000") {
		digits, weight = digits[4:], weight-1
	}
	for strings.HasSuffix(digits, "0000") {
		digits = digits[:len(digits)-4]
	}
	if digits == "" {
		weight = 0
	} else if negative {
		sign = negativeSign
	}
	for _, field := range []uint16{uint16(len(digits) / 4), uint16(weight), sign, uint16(len(fraction))} {
		dst = be.AppendUint16(dst, field)
	}
	for ; digits != ""; digits = digits[4:] {
		n, _ := strconv.Atoi(digits[:4])
		dst = be.AppendUint16(dst, uint16(n))
	}
	return dst
}

// decodeNumeric is the inverse of appendNumeric. Like Postgres, it drops digits beyond the scale.
func decodeNumeric(data []byte) (s string, ok bool) {
	if len(data) < numericHeader || len(data) != numericHeader+2*int(be.Uint16(data)) {
		return "", false
	}
	weight, sign, scale := int(int16(be.Uint16(data[2:]))), be.Uint16(data[4:]), int(be.Uint16(data[6:]))
	for name, special := range specialSigns {
		if sign == special {
			return name, true
		}
	}
	ok = sign&^negativeSign == 0 && scale <= maxScale
	group := func(power int) string {
		at := numericHeader + 2*(weight-power)
		if at < numericHeader || at >= len(data) {
			return "0000"
		}
		ok = ok && be.Uint16(data[at:]) < 10_000
		return fmt.Sprintf("%04d", be.Uint16(data[at:]))
	}
	var whole, fraction strings.Builder
	for power := weight; power >= 0; power-- {
		whole.WriteString(group(power))
	}
	for power := -1; fraction.Len() < scale; power-- {
		fraction.WriteString(group(power))
	}
	s = strings.TrimLeft(whole.String(), "0")
	if s == "" {
		s = "0"
	}
	if scale > 0 {
		s += "." + fraction.String()[:scale]
	}
	if sign == negativeSign {
		s = "-" + s
	}
	return s, ok
}

var be = binary.BigEndian
