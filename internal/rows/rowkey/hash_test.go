package rowkey

import (
	"math/rand/v2"
	"testing"

	"github.com/zeebo/xxh3"
)

// Keys of any length have the same hashes as in the library, also beside keys of other lengths.
func TestHash(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 1))
	for round := range 500 {
		c := Column{Offsets: []int32{0}}
		longest := 1 + r.IntN(40)
		for range 1 + r.IntN(50) {
			for range r.IntN(longest) {
				c.Bytes = append(c.Bytes, byte(r.IntN(256)>>r.IntN(9)))
			}
			c.Offsets = append(c.Offsets, int32(len(c.Bytes)))
		}
		before := []uint64{uint64(round)}
		got := Hash(c, before)
		if len(got) != 1+c.Len() || got[0] != uint64(round) {
			t.Fatalf("round %d: Hash returned %d hashes of %d keys", round, len(got)-1, c.Len())
		}
		for i, h := range got[1:] {
			if want := xxh3.Hash(c.At(i)); h != want {
				t.Fatalf("round %d: the hash of %x is %x, want %x", round, c.At(i), h, want)
			}
		}
	}
}

// BenchmarkHash hashes keys of one number, and of a number and a date as text.
func BenchmarkHash(b *testing.B) {
	const n = 8192
	for name, rest := range map[string]string{"number": "", "number and text": "\x012026-12-24\x00\x01"} {
		c := Column{Offsets: []int32{0}}
		for i := range int64(n) {
			c.Bytes = append(AppendInt64(c.Bytes, i), rest...)
			c.Offsets = append(c.Offsets, int32(len(c.Bytes)))
		}
		h := make([]uint64, 0, n)
		b.Run(name, func(b *testing.B) {
			for range b.N {
				h = Hash(c, h[:0])
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
		})
		b.Run(name+"/library", func(b *testing.B) {
			for range b.N {
				for i := range n {
					h[i] = xxh3.Hash(c.At(i))
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
		})
	}
}
