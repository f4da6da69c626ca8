package columnreader

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// codes decodes texts like texts does, but an array whose values are all in the dictionary of the file becomes an Arrow
// dictionary, unless most of them are different.
type codes struct {
	texts
	typ     arrow.DataType // of the texts
	size    int            // maximum number of rows of the array
	indexes []int32        // of its rows, while it is a dictionary
	coded   bool           // it is one so far
	values  arrow.Array    // the dictionary
	seen    int            // number of values that referred to it
	last    int32          // the greatest index among them
}

// KeepDictionaries lets Next and Some return text as Arrow dictionaries, with indexes of 32 bits, where it
// repeats. It must be called before the first row is read.
func (r *Reader) KeepDictionaries() {
	if _, ok := r.values.(*texts); ok {
		r.values = &codes{typ: r.typ}
	}
}

func (v *codes) dictionary(data []byte, n int) error {
	if v.rows > 0 { // they refer to another dictionary
		if err := v.expand(); err != nil {
			return err
		}
	}
	if err := v.texts.dictionary(data, n); err != nil {
		return err
	}
	text := v.dict[:len(v.dict)-padding]
	buffers := []*memory.Buffer{nil, memory.NewBufferBytes(bytesOf(v.ends)), memory.NewBufferBytes(text)}
	d := array.NewData(v.typ, n, buffers, nil, 0, 0)
	defer d.Release()
	v.values, v.seen, v.last = array.MakeFromData(d), 0, 0
	return nil
}

func (v *codes) begin(mem memory.Allocator, n int) {
	v.mem, v.size, v.rows = mem, n, 0
	v.indexes, v.coded = nil, true
}

// expand makes the array plain.
func (v *codes) expand() error {
	if !v.coded {
		return nil
	}
	indexes := v.indexes[:v.rows]
	v.indexes, v.coded = nil, false
	v.texts.begin(v.mem, v.size)
	return v.texts.look(indexes)
}

func (v *codes) look(indexes []int32) error {
	if !v.coded {
		return v.texts.look(indexes)
	}
	if len(v.ends) <= 1 { // all rows so far are null
		return v.lookPlain(indexes)
	}
	last, n := v.last, uint32(len(v.ends))
	for _, x := range indexes {
		if uint32(x)+1 >= n {
			return errIndex
		}
		last = max(last, x)
	}
	v.seen, v.last = v.seen+len(indexes), last
	// Most writers number texts as they come, so the greatest index shows how many are different.
	if 4*int(last) > 3*v.seen {
		return v.lookPlain(indexes)
	}
	if v.indexes == nil {
		b := v.mem.Allocate(4 * v.size)
		v.indexes = unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(b))), v.size)
	}
	v.rows += copy(v.indexes[v.rows:], indexes)
	return nil
}

func (v *codes) lookPlain(indexes []int32) error {
	if err := v.expand(); err != nil {
		return err
	}
	return v.texts.look(indexes)
}

func (v *codes) copy(n int) error {
	if err := v.expand(); err != nil {
		return err
	}
	return v.texts.copy(n)
}

func (v *codes) lookSome(indexes, rows []int32) error {
	if !v.coded {
		return v.texts.lookSome(indexes, rows)
	}
	return v.look(indexes)
}

func (v *codes) copySome(n int, rows []int32) error {
	if err := v.expand(); err != nil {
		return err
	}
	return v.texts.copySome(n, rows)
}

func (v *codes) spread(valid []int32, values int) {
	if !v.coded {
		v.texts.spread(valid, values)
		return
	}
	spread(v.indexes[v.rows-values:][:len(valid)], valid, values)
	v.rows += len(valid) - values
}

// array returns the rows as an Arrow dictionary, or nil if they are plain.
func (v *codes) array(valid *memory.Buffer, nulls int) arrow.Array {
	if v.indexes == nil {
		_ = v.expand() // which cannot fail without rows
		return nil
	}
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: v.typ}
	buffers := []*memory.Buffer{valid, memory.NewBufferBytes(bytesOf(v.indexes[:v.rows]))}
	d := array.NewDataWithDictionary(typ, v.rows, buffers, nulls, 0, v.values.Data().(*array.Data))
	defer d.Release()
	return array.MakeFromData(d)
}
