package vector

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// One Vector reads slices at every bit offset, of every type in turn, and converts them back.
func TestSlicesRoundTrip(t *testing.T) {
	const rows = 30
	var v Vector
	for _, d := range types.All() {
		b := NewBuilder(arrow.NewSchema([]arrow.Field{{Name: "x", Type: d.Type}}, nil))
		sample := func(i int) string { return d.Samples[i%len(d.Samples)] }
		isNull := func(i int) bool { return i%3 == 0 && i < 20 }
		for i := range rows {
			x, _ := types.Parse(d.Type, sample(i))
			if isNull(i) {
				b.AppendNull(0)
			} else {
				b.Append(0, x)
			}
		}
		all := b.Build()[0]
		for from := range rows + 1 {
			slice := array.NewSlice(all, int64(from), rows)
			v.Reset(slice)
			for i := range slice.Len() {
				if got := types.Format(d.Type, v.Value(i)); v.IsNull(i) != isNull(from+i) ||
					(!v.IsNull(i) && got != sample(from+i)) {
					t.Fatalf("%s, row %d of the slice at %d: %q, null %v", d.Name, i, from, got, v.IsNull(i))
				}
			}
			if got := v.Array(); got.String() != slice.String() {
				t.Fatalf("%s: got %v, want %v", d.Name, got, slice)
			}
		}
	}
}
