package segment

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pierrec/lz4/v4"
)

// lz4Text returns n bytes that resemble row data: some words repeat, and others are random.
func lz4Text(r *rand.Rand, n, words int) []byte {
	var b []byte
	for len(b) < n {
		if r.IntN(4) > 0 {
			b = fmt.Appendf(b, "word-%d ", r.IntN(words))
		} else {
			b = fmt.Appendf(b, "%x", r.Uint64())
		}
	}
	return b[:n]
}

func TestLZ4Block(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 20_000 {
		src := lz4Text(r, r.IntN(lz4Block+1), 1+r.IntN(30))
		switch i % 10 {
		case 0: // one long match
			src = bytes.Repeat([]byte{byte(i)}, len(src))
		case 1: // short distances
			for k := range src {
				src[k] = byte(r.IntN(2))
			}
		}
		packed := appendLZ4Block([]byte("before"), src)
		out := make([]byte, len(src))
		n, err := lz4.UncompressBlock(packed[len("before"):], out)
		if err != nil || !bytes.Equal(out[:n], src) {
			t.Fatalf("%d bytes became %d: %v\n%q", len(src), n, err, src)
		}
	}
}

func BenchmarkLZ4Block(b *testing.B) {
	for _, words := range []int{8, 1000} {
		src := lz4Text(rand.New(rand.NewPCG(1, 2)), lz4Block, words)
		b.Run(fmt.Sprintf("words=%d", words), func(b *testing.B) {
			var dst []byte
			b.SetBytes(lz4Block)
			for b.Loop() {
				dst = appendLZ4Block(dst[:0], src)
			}
			b.ReportMetric(float64(len(dst))/lz4Block, "size")
		})
		b.Run(fmt.Sprintf("words=%d/general", words), func(b *testing.B) {
			var c lz4.Compressor
			dst, n := make([]byte, lz4.CompressBlockBound(lz4Block)), 0
			b.SetBytes(lz4Block)
			for b.Loop() {
				n, _ = c.CompressBlock(src, dst)
			}
			b.ReportMetric(float64(n)/lz4Block, "size")
		})
	}
}
