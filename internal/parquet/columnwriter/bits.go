package columnwriter

import "math/bits"

// Bits are numbered from the lowest one of the first byte, as in Arrow and Parquet. The bits behind the last one of a
// slice are clear.

// appendOnes appends n set bits to a slice with at bits.
func appendOnes(b []byte, at, n int) []byte {
	for ; n > 0 && at%8 != 0; at, n = at+1, n-1 {
		b[at/8] |= 1 << (at % 8)
	}
	for ; n >= 8; n -= 8 {
		b = append(b, 0xff)
	}
	if n > 0 {
		b = append(b, 1<<n-1)
	}
	return b
}

// appendZeros appends n clear bits to a slice with at bits.
func appendZeros(b []byte, at, n int) []byte {
	for len(b) < (at+n+7)/8 {
		b = append(b, 0)
	}
	return b
}

// appendBits appends n bits of src to a slice with at bits.
func appendBits(b []byte, at int, src []byte, from, n int) []byte {
	for ; n > 0 && at%8 != 0; at, from, n = at+1, from+1, n-1 {
		b[at/8] |= src[from/8] >> (from % 8) & 1 << (at % 8)
	}
	for ; n > 0; from, n = from+8, n-8 {
		v := src[from/8] >> (from % 8)
		if from%8 != 0 && from%8+min(n, 8) > 8 {
			v |= src[from/8+1] << (8 - from%8)
		}
		if n < 8 {
			v &= 1<<n - 1
		}
		b = append(b, v)
	}
	return b
}

// countBits returns how many of n bits are set.
func countBits(b []byte, from, n int) int {
	count := 0
	for ; n > 0 && from%8 != 0; from, n = from+1, n-1 {
		count += int(b[from/8] >> (from % 8) & 1)
	}
	for ; n >= 8; from, n = from+8, n-8 {
		count += bits.OnesCount8(b[from/8])
	}
	if n > 0 {
		count += bits.OnesCount8(b[from/8] & (1<<n - 1))
	}
	return count
}
