package operator

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// Plain returns a column with the texts themselves, if it is a dictionary. It takes over the column.
func Plain(c arrow.Array) arrow.Array {
	if c.DataType().ID() != arrow.DICTIONARY {
		return c
	}
	defer c.Release()
	texts, err := batch.DecodeDictionary(c)
	if err != nil { // unreachable: texts need no conversion
		panic(err)
	}
	return texts
}

func IsBytes(t arrow.DataType) bool { return t.ID() == arrow.STRING || t.ID() == arrow.BINARY }

// DictionaryType returns the type of a dictionary of texts.
func DictionaryType(values arrow.DataType) arrow.DataType {
	return &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: values}
}

// RepeatedRows finds the different rows among those of a batch.
type RepeatedRows struct {
	batch   uint32
	seen    []uint32 // by row: the last batch with it
	numbers []int32  // by row: its number in that batch
	rows    []uint32
}

// Of returns the different rows among some, and the number there of each.
func (d *RepeatedRows) Of(rows []uint32) (distinct []uint32, numbers []int32) {
	d.batch++
	d.rows, numbers = d.rows[:0], make([]int32, len(rows))
	for k, row := range rows {
		if n := int(row) + 1; n > len(d.seen) {
			d.seen, d.numbers = Resized(d.seen, n+n/2), Resized(d.numbers, n+n/2)
		}
		if d.seen[row] != d.batch {
			d.seen[row], d.numbers[row] = d.batch, int32(len(d.rows))
			d.rows = append(d.rows, row)
		}
		numbers[k] = d.numbers[row]
	}
	return d.rows, numbers
}

// DictionaryOf returns the column of values[i] for each of the indexes, as a dictionary. It takes over the values.
func DictionaryOf(values arrow.Array, indexes []int32) arrow.Array {
	defer values.Release()
	var valid *memory.Buffer
	nulls := 0
	if values.NullN() > 0 { // a null is one of the column, because readers expect none in a dictionary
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
