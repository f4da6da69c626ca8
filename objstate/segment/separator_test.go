package segment

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

// The bounds of blocks with long keys are short, contain these keys, and do not overlap.
func TestBoundsOfLongKeys(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	keys := make([][]byte, 3000)
	for i := range keys {
		keys[i] = bytes.Repeat([]byte{byte(r.IntN(2))}, 4+r.IntN(3)*20)
		for range r.IntN(2)*1000 + r.IntN(20) {
			keys[i] = append(keys[i], []byte{0, 0xfe, 0xff}[r.IntN(3)])
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	rows := New(nil)
	for _, key := range keys {
		rows.KeyBytes = append(rows.KeyBytes, key...)
		rows.KeyOffsets, rows.Ops = append(rows.KeyOffsets, uint32(len(rows.KeyBytes))), append(rows.Ops, Put)
	}
	encoded, _, err := Encode(nil, nil, rows, Order{}, Options{BlockRows: 2})
	if err != nil {
		t.Fatal(err)
	}
	seg, err := OpenBytes(encoded)
	if err != nil {
		t.Fatal(err)
	}
	var previous []byte
	for i, b := range seg.Blocks().All() {
		first, last := keys[0], keys[b.Rows-1]
		switch {
		case !slices.IsSortedFunc([][]byte{b.First, first, last, b.Last}, bytes.Compare):
			t.Fatalf("block %d has keys outside of its bounds", i)
		case bytes.Compare(previous, b.First) >= 0:
			t.Fatalf("block %d overlaps the previous one", i)
		case hash32(b.First) != hash32(first) || hash32(b.Last) != hash32(last):
			t.Fatalf("the bounds of block %d have other hashes than its keys", i)
		case max(len(b.First), len(b.Last)) > 100:
			t.Fatalf("the bounds of block %d have %d and %d bytes", i, len(b.First), len(b.Last))
		}
		keys, previous = keys[b.Rows:], b.Last
	}
}
