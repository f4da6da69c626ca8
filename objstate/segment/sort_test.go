package segment

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
)

// sortRows returns rows with different keys, of which many begin alike.
func sortRows(r *rand.Rand, n, hashes int) *Rows {
	rows, seen := New(nil), map[string]bool{}
	for rows.Len() < n {
		key := binary.BigEndian.AppendUint32(nil, uint32(r.IntN(hashes))*0x9e3779b1)
		key = append(key, "the key"[:r.IntN(3)*2+3]...)
		for range r.IntN(12) {
			key = append(key, byte(r.IntN(3))) // zeros, too
		}
		if !seen[string(key)] {
			seen[string(key)] = true
			rows.KeyBytes = append(rows.KeyBytes, key...)
			rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
			rows.Ops = append(rows.Ops, Put)
		}
	}
	return rows
}

func TestSort(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		rows := sortRows(r, 1+r.IntN(300), 1+r.IntN(20))
		want := make([]uint32, rows.Len())
		for i := range want {
			want[i] = uint32(i)
		}
		slices.SortFunc(want, func(x, y uint32) int { return bytes.Compare(rows.Key(int(x)), rows.Key(int(y))) })
		if got := Sort(rows).Rows; !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

func BenchmarkSortAlike(b *testing.B) {
	for name, hashes := range map[string]int{"alike": 4, "apart": 1 << 30} {
		b.Run(name, func(b *testing.B) {
			rows := sortRows(rand.New(rand.NewPCG(1, 1)), 1<<16, hashes)
			for b.Loop() {
				Sort(rows)
			}
		})
	}
}

// TestKeysOfEveryLength checks the copies of keys, which depend on their length.
func TestKeysOfEveryLength(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for width := 4; width < 50; width++ {
		rows := New(nil)
		for range 100 {
			for range width {
				rows.KeyBytes = append(rows.KeyBytes, byte(r.Uint32()))
			}
			rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
			rows.Ops = append(rows.Ops, Put)
		}
		order := Sort(rows)
		for i, row := range order.Rows {
			if !bytes.Equal(order.Key(i), rows.Key(int(row))) {
				t.Fatalf("key %d of %d bytes is %x, want %x", i, width, order.Key(i), rows.Key(int(row)))
			}
		}
	}
}

// numberedRows returns rows whose first column numbers them, and determines the other values. Keys repeat.
func numberedRows(r *rand.Rand, size int, hashes uint64, lengths int) (rows *Rows, keys [][]byte) {
	rows = &Rows{KeyOffsets: []uint32{0}, Cols: make([]Column, 5)}
	for n := range size {
		key := binary.BigEndian.AppendUint32(nil, ^uint32(r.Uint64N(hashes)))
		key = append(binary.BigEndian.AppendUint32(key, r.Uint32N(1000)), make([]byte, r.IntN(lengths))...)
		rows.KeyBytes = append(rows.KeyBytes, key...)
		rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
		c := rows.Cols
		keys, rows.Ops = append(keys, key), append(rows.Ops, Op(n%3))
		c[0].Ints, c[1].Ints = append(c[0].Ints, int64(n)), append(c[1].Ints, 7)
		c[2].Floats, c[3].Bools = append(c[2].Floats, float64(n)), append(c[3].Bools, n%2 == 0)
		c[1].Valid, c[4].Strings = append(c[1].Valid, n%5 > 0), append(c[4].Strings, string(key))
	}
	return rows, keys
}

// Values must stay with their keys, and duplicate keys must keep their order, so that the last one can win.
func TestSortInPieces(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i, hashes := range []uint64{1, 3, 5000, 1 << 32} {
		for k, size := range []int{cachedRows + 1, maxComparisonSort + 1, maxComparisonSort} {
			rows, keys := numberedRows(r, size, hashes, 1+(i+k)%2*4)
			last := map[string]int{}
			for n, key := range keys {
				last[string(key)] = n
			}
			rows = Partition(rows)
			order := Sort(rows)
			order.Dedupe(func(uint32) bool { return true })
			if len(order.Rows) != len(last) {
				t.Fatalf("%d hashes in %v rows: got %d keys, want %d", hashes, size, len(order.Rows), len(last))
			}
			for i, row := range order.Rows {
				key, c := order.Key(i), rows.Cols
				n := last[string(key)]
				got := [...]any{order.Hashes[i], rows.Ops[row], c[0].Ints[row], c[1].Ints[row], c[1].IsNull(int(row)),
					c[2].Floats[row], c[3].Bools[row], c[4].Strings[row]}
				want := [...]any{hash32(key), Op(n % 3), int64(n), int64(7), n%5 == 0,
					float64(n), n%2 == 0, string(key)}
				if got != want || (i > 0 && bytes.Compare(order.Key(i-1), key) >= 0) {
					t.Fatalf("%d hashes in %v rows: row %d is %#v, want %#v, in order", hashes, size, i, got, want)
				}
			}
		}
	}
}

func TestSortManyRowsWithoutPartition(t *testing.T) {
	rows, keys := numberedRows(rand.New(rand.NewPCG(1, 3)), cachedRows+1, 1<<32, 3)
	slices.SortFunc(keys, bytes.Compare)
	for i, row := range Sort(rows).Rows {
		if got := rows.Key(int(row)); !bytes.Equal(got, keys[i]) {
			t.Fatalf("key %d is %x, want %x", i, got, keys[i])
		}
	}
}
