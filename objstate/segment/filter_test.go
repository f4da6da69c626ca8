package segment

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestFilter checks that all added hashes pass a filter, and about one in a hundred others.
func TestFilter(t *testing.T) {
	for _, n := range []int{1, 10, 1000, 100_000} {
		src := rand.New(rand.NewPCG(uint64(n), 1))
		f, in := newFilter(n), map[uint32]bool{}
		for range n {
			h := src.Uint32()
			f.addAll([]uint32{h})
			in[h] = true
		}
		for h := range in {
			if !f.Has(h) {
				t.Fatalf("with %d hashes, %x was added and does not pass", n, h)
			}
		}
		const asked = 200_000
		passed := 0
		for range asked {
			if h := src.Uint32(); !in[h] && f.Has(h) {
				passed++
			}
		}
		some := make([]uint32, 0, 2000)
		for h := range in {
			if some = append(some, h, src.Uint32()); len(some) == cap(some) {
				break
			}
		}
		var want []int32
		for i, h := range some {
			if f.Has(h) {
				want = append(want, int32(7+i))
			}
		}
		if got := f.Select(some, 7, nil); !slices.Equal(got, want) {
			t.Errorf("with %d hashes, %d pass Sift and %d pass Has", n, len(got), len(want))
		}
		if n >= 1000 && passed > asked/50 {
			t.Errorf("with %d hashes, %d of %d others pass", n, passed, asked)
		}
		if n >= 1000 && passed == 0 {
			t.Errorf("with %d hashes, no other one passes: the filter is larger than documented", n)
		}
	}
}

// BenchmarkFilter queries a filter that is larger than the caches, and a Go map with the same
// hashes.
func BenchmarkFilter(b *testing.B) {
	const n = 4 << 20
	src := rand.New(rand.NewPCG(1, 1))
	f, m := newFilter(n), make(map[uint32]struct{}, n)
	hashes := make([]uint32, n) // half of the queried hashes are in the filter, in random order
	for i := range hashes {
		hashes[i] = src.Uint32()
		f.addAll(hashes[i : i+1])
		m[hashes[i]] = struct{}{}
		hashes[i] += src.Uint32() & 1
	}
	found := 0
	b.Run("filter", func(b *testing.B) {
		for i := range b.N {
			if f.Has(hashes[i&(n-1)]) {
				found++
			}
		}
	})
	b.Run("sift", func(b *testing.B) {
		var dst []int32
		for i := 0; i < b.N; i += 4096 {
			dst = f.Select(hashes[i&(n-1):][:4096], 0, dst[:0])
			found += len(dst)
		}
	})
	b.Run("map", func(b *testing.B) {
		for i := range b.N {
			if _, ok := m[hashes[i&(n-1)]]; ok {
				found++
			}
		}
	})
	if found < 0 {
		b.Fatal(found)
	}
}

// Wide rows get a double filter, whose half is the filter that narrow rows get.
func TestFilterOfWideRows(t *testing.T) {
	const n, asked = 2000, 200_000
	open := func(keyBytes int) (*Reader, Filter) {
		rows := New(nil)
		for i := range uint32(n) {
			rows.KeyBytes = append(binary.BigEndian.AppendUint32(rows.KeyBytes, i), make([]byte, keyBytes)...)
			rows.KeyOffsets, rows.Ops = append(rows.KeyOffsets, uint32(len(rows.KeyBytes))), append(rows.Ops, Put)
		}
		encoded, _, err := Encode(nil, nil, rows, Order{}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		r, err := OpenBytes(encoded)
		if err != nil {
			t.Fatal(err)
		}
		f, err := r.Filter()
		if err != nil {
			t.Fatal(err)
		}
		return r, f
	}
	narrow, single := open(wideRowBytes / 2)
	wide, double := open(wideRowBytes)
	if !slices.Equal(wide.SmallFilter(double), single) || !slices.Equal(narrow.SmallFilter(single), single) {
		t.Error("a small filter differs from the filter of narrow rows")
	}
	passed := 0
	for hash := range uint32(asked) {
		if double.Has(n + hash) {
			passed++
		}
	}
	if passed > asked/1000 {
		t.Errorf("%d of %d other hashes pass the double filter", passed, asked)
	}
}
