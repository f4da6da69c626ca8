package pack

import (
	"fmt"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// Each batch may have its own dictionary, even when small batches are coalesced.
func TestDictionariesInSection(t *testing.T) {
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String}
	schema := arrow.NewSchema([]arrow.Field{{Name: "s", Type: typ, Nullable: true}}, nil)
	var batches []*batch.Batch
	var want []string
	for i, rows := range []int{7, 3, smallRows, smallRows + 5, 2, 9} {
		b := array.NewDictionaryBuilder(memory.DefaultAllocator, typ).(*array.BinaryDictionaryBuilder)
		for k := range rows {
			if k%5 == 4 {
				b.AppendNull()
				want = append(want, array.NullValueStr)
				continue
			}
			text := fmt.Sprintf("text %d of %d", k%3, i/2)
			if err := b.AppendString(text); err != nil {
				t.Fatal(err)
			}
			want = append(want, text)
		}
		batches = append(batches, batch.New(schema, []arrow.Array{b.NewArray()}, rows, nil))
	}
	data, kept, err := EncodePieces(schema, batches, true)
	if err != nil {
		t.Fatal(err)
	}
	read, err := Decode(data.Join())
	if err != nil {
		t.Fatal(err)
	}
	for name, recs := range map[string][]arrow.RecordBatch{"kept": kept, "read": read} {
		recs, err := WithoutDictionaries(recs)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range recs {
			if typ := r.Column(0).DataType(); typ.ID() != arrow.STRING {
				t.Fatalf("the records %s have a column of type %s", name, typ)
			}
			for i := range int(r.NumRows()) {
				got = append(got, r.Column(0).ValueStr(i))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the records %s have\n%q\nwant\n%q", name, got, want)
		}
	}
}
