package operator

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// Plain decodes a dictionary column, and returns any other column unchanged. It takes ownership of
// c.
func Plain(c arrow.Array) arrow.Array {
	if c.DataType().ID() != arrow.DICTIONARY {
		return c
	}
	defer c.Release()
	strs, err := batch.DecodeDictionary(c)
	if err != nil { // unreachable: strings need no conversion
		panic(err)
	}
	return strs
}

func IsBytes(t arrow.DataType) bool { return t.ID() == arrow.STRING || t.ID() == arrow.BINARY }

// DictionaryType returns the type of a dictionary with int32 indices.
func DictionaryType(values arrow.DataType) arrow.DataType {
	return &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: values}
}

// DistinctRows dictionary-encodes lists of entry numbers. It stamps entries with the current call,
// so that nothing needs to be cleared in between.
type DistinctRows struct {
	batch   uint32
	seen    []uint32 // by entry: the last call that saw it
	indices []int32  // by entry: its index in that call
	rows    []uint32
}

// Of returns the distinct entries, which are valid until the next call, and the index of each row
// among them.
func (d *DistinctRows) Of(rows []uint32) (distinct []uint32, indices []int32) {
	d.batch++
	d.rows, indices = d.rows[:0], make([]int32, len(rows))
	for k, row := range rows {
		if n := int(row) + 1; n > len(d.seen) {
			d.seen, d.indices = Resized(d.seen, n+n/2), Resized(d.indices, n+n/2)
		}
		if d.seen[row] != d.batch {
			d.seen[row], d.indices[row] = d.batch, int32(len(d.rows))
			d.rows = append(d.rows, row)
		}
		indices[k] = d.indices[row]
	}
	return d.rows, indices
}

// DictionaryOf builds a dictionary column. It takes ownership of values.
func DictionaryOf(values arrow.Array, indexes []int32) arrow.Array {
	defer values.Release()
	var valid *memory.Buffer
	nulls := 0
	if values.NullN() > 0 { // consumers expect nulls in the indices, not in the dictionary
		bits := make([]byte, (len(indexes)+7)/8)
		for k, i := range indexes {
			if values.IsNull(int(i)) {
				nulls++
			} else {
				bitutil.SetBit(bits, k)
			}
		}
		valid = memory.NewBufferBytes(bits)
	}
	d := array.NewDataWithDictionary(DictionaryType(values.DataType()), len(indexes),
		[]*memory.Buffer{valid, memory.NewBufferBytes(arrow.GetBytes(indexes))}, nulls, 0, values.Data().(*array.Data))
	defer d.Release()
	return array.MakeFromData(d)
}
