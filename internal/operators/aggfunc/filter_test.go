package aggfunc

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// A row's mask has a bit for each condition that it passes, for any number of rows and conditions.
func TestFilterMasks(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var got []uint64
	for range 300 {
		n, all, want := r.IntN(40), make([]*filter, 1+r.IntN(12)), []uint64(nil)
		for i := range all {
			if r.IntN(4) > 0 {
				all[i] = &filter{}
				for range n {
					all[i].pass = append(all[i].pass, r.IntN(2) == 0)
				}
			}
		}
		for row := range n {
			bits := uint64(0)
			for i, c := range all {
				if c.holds(int32(row)) {
					bits |= 1 << i
				}
			}
			want = append(want, bits)
		}
		if got = filterMasks(all, n, got); !slices.Equal(got, want) {
			t.Fatalf("%d rows and %d conditions: got %b, want %b", n, len(all), got, want)
		}
	}
}
