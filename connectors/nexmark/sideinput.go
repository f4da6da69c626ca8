package nexmark

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// SideKeys is the modulus that maps an auction id to a side input key in query 13.
const SideKeys = 10_000

// SideInput returns the small table that query 13 joins with the bids: a key and a value. One in
// ten keys is missing. The caller releases the result.
func SideInput(seed uint64) arrow.RecordBatch {
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "key", Type: arrow.PrimitiveTypes.Int64},
		{Name: "value", Type: arrow.BinaryTypes.String},
	}, nil)
	b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
	defer b.Release()
	for key := range int64(SideKeys) {
		if h := random(seed ^ uint64(key)<<24); h%10 != 0 {
			b.Field(0).(*array.Int64Builder).Append(key)
			b.Field(1).(*array.StringBuilder).Append(fmt.Sprintf("%s %d", folders[h>>32&15], key))
		}
	}
	return b.NewRecordBatch()
}
