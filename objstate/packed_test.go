package objstate

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// Rows keep their content while others replace each other, and while all are copied to new blocks. Memory that is no
// longer in use does not pile up.
func TestPackedRows(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	table := newTableOf(Spec{Packed: 1, Schema: segment.Schema{
		{Name: "time", Type: arrow.PrimitiveTypes.Int64},
		{Name: "text", Type: arrow.BinaryTypes.Binary},
	}})
	const slots = 3000
	for i := range slots {
		table.upsert(uint64(i)*0x9e3779b97f4a7c15, []byte{byte(i), byte(i >> 8), 0, 0})
	}
	col, want, earlier := &table.Cols[1], make([][]byte, slots), map[string]string{}
	for step := range 200_000 {
		slot := uint32(r.IntN(slots))
		if step > slots && slot%10 != 0 { // most rows stay for long, and hold the blocks of those that do not
			slot -= slot % 10
		}
		switch r.IntN(20) {
		case 0:
			col.zero(slot)
			want[slot] = nil
			continue
		case 1:
			other := uint32(r.IntN(slots))
			col.copy(slot, other)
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
		if m := col.rows; m.held > 3*m.live+2*fewRows {
			t.Fatalf("step %d: blocks of %d bytes hold %d bytes of rows", step, m.held, m.live)
		}
	}
	live := 0
	for slot, row := range want {
		if live += len(row); col.Strings[slot] != string(row) {
			t.Fatalf("slot %d has another row of %d bytes, want one of %d", slot, len(col.Strings[slot]), len(row))
		}
	}
	if live != col.rows.live {
		t.Errorf("the rows have %d bytes, but %d are counted", live, col.rows.live)
	}
	for want, got := range earlier {
		if want != got {
			t.Fatal("a row has changed that was in use elsewhere")
		}
	}
}

// Packed columns give the same segment as others, and come back from it.
func TestPacking(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	schema := segment.Schema{
		{Name: "at", Type: arrow.PrimitiveTypes.Int64},
		{Name: "i", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "f", Type: arrow.PrimitiveTypes.Float64},
		{Name: "b", Type: arrow.FixedWidthTypes.Boolean, Nullable: true},
		{Name: "t", Type: arrow.BinaryTypes.Binary, Nullable: true},
	}
	columns, spec := segment.New(schema), Spec{Schema: schema, Packed: 1}
	for i := range 500 {
		key := []byte{byte(i >> 8), byte(i), 0, 0}
		columns.KeyBytes = append(columns.KeyBytes, key...)
		columns.KeyOffsets = append(columns.KeyOffsets, uint32(len(columns.KeyBytes)))
		columns.Ops = append(columns.Ops, segment.Put)
		for c, f := range schema {
			x := &columns.Cols[c]
			if f.Nullable && i > 300 && r.IntN(4) == 0 {
				x.AppendNull(i)
				continue
			}
			switch f.Name {
			case "f":
				x.Floats = append(x.Floats, r.Float64())
			case "b":
				x.Bools = append(x.Bools, r.IntN(2) > 0)
			case "t":
				x.Bytes = append(x.Bytes, bytes.Repeat([]byte{'x'}, r.IntN(9))...)
				x.Offsets = append(x.Offsets, uint32(len(x.Bytes)))
			default:
				x.Ints = append(x.Ints, r.Int64())
			}
			if x.Valid != nil {
				x.Valid = append(x.Valid, true)
			}
		}
	}
	packed := *columns
	packed.Packing = spec.packing()
	packed.Cols = []segment.Column{columns.Cols[0], {Strings: []string{}}}
	for i := range columns.Len() {
		packed.Cols[1].Strings = append(packed.Cols[1].Strings, string(packed.Packing.Append(nil, columns.Cols[1:], i)))
	}
	o := segment.Options{Codec: segment.LZ4, BlockRows: 100}
	want, _, err := segment.Encode(nil, schema, columns, segment.Sort(columns), o)
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := segment.Encode(nil, schema, &packed, segment.Sort(&packed), o)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("packed rows give another segment, of %d bytes instead of %d: %v", len(got), len(want), err)
	}
}
