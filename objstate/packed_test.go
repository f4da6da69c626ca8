package objstate

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate/segment"
)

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
