package pack

import (
	"testing"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

// Slices and selections of nested columns survive a section, alone or concatenated.
func TestNestedSections(t *testing.T) {
	for seed := range uint64(200) {
		g := nestedtest.New(seed)
		schema := g.Schema(2)
		var batches []*batch.Batch
		var got, want []string
		for range 1 + g.IntN(3) {
			rec, from, to := g.Batch(schema, 24), g.Int64N(10), 14+g.Int64N(10)
			b, lines := batch.FromRecord(rec.NewSlice(from, to)), nestedtest.Lines(rec)[from:to]
			if g.IntN(3) == 0 {
				b.Sel, lines = []int32{1, 3}, []string{lines[1], lines[3]}
			}
			batches, want = append(batches, b), append(want, lines...)
		}
		section, err := Encode(nil, schema, batches)
		if err != nil {
			t.Fatal(err)
		}
		recs, err := Decode(section)
		if err != nil {
			t.Fatal(schema, err)
		}
		for _, rec := range recs {
			got = append(got, nestedtest.Lines(rec)...)
		}
		nestedtest.Equal(t, got, want)
	}
}
