package segment

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
)

// Rows keep their content while others replace each other, and while all are copied to new blocks.
// Memory that is no longer in use does not pile up.
func TestPackedRows(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	const slots = 3000
	col := &Column{Field: arrow.Field{Type: arrow.BinaryTypes.Binary}}
	col.Extend(slots, slots)
	want, earlier := make([][]byte, slots), map[string]string{}
	for step := range 200_000 {
		slot := uint32(r.IntN(slots))
		if step > slots && slot%10 != 0 { // long-lived rows retain the blocks of short-lived rows
			slot -= slot % 10
		}
		switch r.IntN(20) {
		case 0:
			col.Clear(slot)
			want[slot] = nil
			continue
		case 1:
			other := uint32(r.IntN(slots))
			col.Set(slot, col, int(other))
			want[slot] = want[other]
			continue
		case 2:
			earlier[string(want[slot])] = col.Strings[slot] // as the frame of a snapshot does
		}
		row := col.AllocRow(r.IntN(1 + 200*r.IntN(2)*r.IntN(30)))
		for i := range row {
			row[i] = byte(step)
		}
		col.SetRow(slot, row)
		want[slot] = slices.Clone(row)
		if m := col.arena; m.allocated > 3*m.live+2*arenaSlack {
			t.Fatalf("step %d: blocks of %d bytes hold %d bytes of rows", step, m.allocated, m.live)
		}
	}
	live := 0
	for slot, row := range want {
		live += len(row)
		if col.Strings[slot] != string(row) {
			t.Fatalf("slot %d has another row of %d bytes, want one of %d", slot, len(col.Strings[slot]), len(row))
		}
	}
	if live != col.arena.live {
		t.Errorf("the rows have %d bytes, but %d are counted", live, col.arena.live)
	}
	for want, got := range earlier {
		if want != got {
			t.Fatal("a row has changed that was in use elsewhere")
		}
	}
}
