package segment

import (
	"bytes"
	"cmp"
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

// Large inputs are partitioned first. Duplicate keys must keep their order across both steps.
func TestSortInPieces(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, hashes := range []uint64{1, 3, 5000, 1 << 32} {
		for _, lengths := range []int{1, 5} {
			rows := New(nil)
			for range 5 * pieceRows {
				rows.KeyBytes = binary.BigEndian.AppendUint32(rows.KeyBytes, ^uint32(r.Uint64N(hashes)))
				rows.KeyBytes = binary.BigEndian.AppendUint32(rows.KeyBytes, r.Uint32N(1000))
				rows.KeyBytes = append(rows.KeyBytes, make([]byte, r.IntN(lengths))...)
				rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
				rows.Ops = append(rows.Ops, Put)
			}
			order := Sort(rows)
			for i, row := range order.Rows {
				key := rows.Key(int(row))
				if !bytes.Equal(order.Key(i), key) || order.Hashes[i] != hash32(key) {
					t.Fatalf("%d hashes: key %d is %x with hash %x, want %x", hashes, i, order.Key(i), order.Hashes[i], key)
				}
				if i > 0 && cmp.Or(bytes.Compare(order.Key(i-1), key), cmp.Compare(order.Rows[i-1], row)) >= 0 {
					t.Fatalf("%d hashes: row %d comes after row %d", hashes, row, order.Rows[i-1])
				}
			}
		}
	}
}
