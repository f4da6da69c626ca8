package segment

import "testing"

// TestRowsOfBlock checks the number of rows in a block. Very large rows must not share a block,
// because reading one of them reads the whole block.
func TestRowsOfBlock(t *testing.T) {
	for _, c := range []struct {
		block int
		row   int64
		want  int
	}{
		{0, 100, 81}, {0, 0, maxBlockRows}, {0, 1 << 10, 32}, {0, 4 << 10, 8}, {0, 1 << 20, 1}, {0, 1 << 30, 1},
		{64 << 10, 100, 655},
	} {
		if got := rowsPerBlock(c.block, c.row); got != c.want {
			t.Errorf("blocks of %d bytes with rows of %d bytes have %d rows, want %d", c.block, c.row, got, c.want)
		}
	}
}

// A small checkpoint holds a segment for each table and lane at once.
func TestSmallSegmentHasLittleSpareCapacity(t *testing.T) {
	rows := sample(3, 1, true)
	seg, _, err := Encode(nil, allTypes, rows, Sort(rows), Options{Codec: LZ4})
	if err != nil || cap(seg) > 3*len(seg) {
		t.Errorf("a segment of %d bytes has the capacity %d; error: %v", len(seg), cap(seg), err)
	}
}
