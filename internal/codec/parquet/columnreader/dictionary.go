package columnreader

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// dictionaryDecoder decodes strings into an Arrow dictionary that shares the column chunk's
// dictionary. It falls back to a plain array if it finds a plain page, or if most values are
// distinct.
type dictionaryDecoder struct {
	stringDecoder
	typ     arrow.DataType // value type
	size    int            // row capacity of the current array
	indices []int32        // valid while encoded is set
	encoded bool           // the current array is still dictionary-encoded
	values  arrow.Array    // the dictionary
	seen    int            // number of indices decoded for this dictionary
	last    int32          // largest index seen
}

// KeepDictionaries allows Next and Select to return low-cardinality strings as Arrow dictionaries
// with int32 indices. It must be called before the first read.
func (r *Reader) KeepDictionaries() {
	if _, ok := r.values.(*stringDecoder); ok {
		r.values = &dictionaryDecoder{typ: r.typ}
	}
}

func (v *dictionaryDecoder) dictionary(data []byte, n int) error {
	if v.rows > 0 { // the rows so far refer to the previous dictionary
		if err := v.expand(); err != nil {
			return err
		}
	}
	if err := v.stringDecoder.dictionary(data, n); err != nil {
		return err
	}
	text := v.dict[:len(v.dict)-padding]
	buffers := []*memory.Buffer{nil, memory.NewBufferBytes(arrow.GetBytes(v.ends)), memory.NewBufferBytes(text)}
	d := array.NewData(v.typ, n, buffers, nil, 0, 0)
	defer d.Release()
	v.values, v.seen, v.last = array.MakeFromData(d), 0, 0
	return nil
}

func (v *dictionaryDecoder) begin(mem memory.Allocator, n int) {
	v.mem, v.size, v.rows = mem, n, 0
	v.indices, v.encoded = nil, true
}

// expand converts the current array to plain strings.
func (v *dictionaryDecoder) expand() error {
	if !v.encoded {
		return nil
	}
	indices := v.indices[:v.rows]
	v.indices, v.encoded = nil, false
	v.stringDecoder.begin(v.mem, v.size)
	return v.stringDecoder.gather(indices)
}

func (v *dictionaryDecoder) gather(indices []int32) error {
	if !v.encoded {
		return v.stringDecoder.gather(indices)
	}
	if len(v.ends) <= 1 { // all rows so far are null
		return v.gatherPlain(indices)
	}
	last, n := v.last, uint32(len(v.ends)-1)
	for _, x := range indices {
		if uint32(x) >= n {
			return errIndex
		}
		last = max(last, x)
	}
	v.seen, v.last = v.seen+len(indices), last
	// Most writers assign indices in order of appearance, so the largest index estimates the
	// cardinality.
	if 4*int(last) > 3*v.seen {
		return v.gatherPlain(indices)
	}
	if v.indices == nil {
		b := v.mem.Allocate(4 * v.size)
		v.indices = arrow.GetData[int32](b)
	}
	v.rows += copy(v.indices[v.rows:], indices)
	return nil
}

func (v *dictionaryDecoder) gatherPlain(indices []int32) error {
	if err := v.expand(); err != nil {
		return err
	}
	return v.stringDecoder.gather(indices)
}

func (v *dictionaryDecoder) copy(n int) error {
	if err := v.expand(); err != nil {
		return err
	}
	return v.stringDecoder.copy(n)
}

func (v *dictionaryDecoder) gatherSelected(indices, rows []int32) error {
	if !v.encoded {
		return v.stringDecoder.gatherSelected(indices, rows)
	}
	return v.gather(indices)
}

func (v *dictionaryDecoder) copySelected(n int, rows []int32) error {
	if err := v.expand(); err != nil {
		return err
	}
	return v.stringDecoder.copySelected(n, rows)
}

func (v *dictionaryDecoder) spread(valid []int32, values int) {
	if !v.encoded {
		v.stringDecoder.spread(valid, values)
		return
	}
	spread(v.indices[v.rows-values:][:len(valid)], valid, values)
	v.rows += len(valid) - values
}

// array returns the rows as an Arrow dictionary, or nil if they are plain.
func (v *dictionaryDecoder) array(valid *memory.Buffer, nulls int) arrow.Array {
	if v.indices == nil {
		_ = v.expand() // cannot fail without rows
		return nil
	}
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: v.typ}
	buffers := []*memory.Buffer{valid, memory.NewBufferBytes(arrow.GetBytes(v.indices[:v.rows]))}
	d := array.NewDataWithDictionary(typ, v.rows, buffers, nulls, 0, v.values.Data().(*array.Data))
	defer d.Release()
	return array.MakeFromData(d)
}
