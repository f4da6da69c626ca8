package columnwriter

import (
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// IsTexts reports whether a dictionary has texts, and indexes of 32 bits. A column of texts may come as such
// dictionaries.
func IsTexts(t *arrow.DictionaryType) bool {
	id := t.ValueType.ID()
	return t.IndexType.ID() == arrow.INT32 && (id == arrow.STRING || id == arrow.BINARY)
}

// repeatedBytes is the largest size of the dictionary of a column that comes as dictionaries. Its texts are known to
// repeat, so a dictionary that is larger than usual saves more than it costs readers.
const repeatedBytes = 8 << 20

// addIndexes adds the rows of an array that is a dictionary. Only its values are looked up in the dictionary of the
// file, and not those of each row.
func (c *column) addIndexes(a *array.Dictionary, w *workspace) error {
	values := a.Dictionary()
	if !c.page.coded {
		c.finish(w)
	}
	to, ok := c.recode(values)
	if !ok {
		c.finish(w)
		if c.full = true; c.coded == 0 && c.dictionary != nil {
			c.dictionary.release()
			c.dictionary = nil
		}
		plain := expanded(a, values)
		defer plain.Release()
		return c.add(plain, w)
	}
	for at := 0; at < a.Len(); {
		n := min(a.Len()-at, pageRows-c.page.rows)
		c.page.add(a, at, n, recoded{indexes: to})
		c.page.coded = true
		if at += n; c.page.rows == pageRows {
			c.finish(w)
		}
	}
	return nil
}

// recode returns the indexes of values in the dictionary of the file. It reports false if that is full.
func (c *column) recode(values arrow.Array) (indexes []uint32, ok bool) {
	if c.dictionary == nil || c.full || values.NullN() > 0 {
		return nil, false
	}
	if t, ok := c.dictionary.(*textIndex); ok {
		t.limit = repeatedBytes
	}
	n := values.Len()
	if !c.from.begins(values) {
		c.from.release()
	}
	if known := len(c.from.indexes); known < n {
		c.from.indexes = slices.Grow(c.from.indexes, n-known)[:n]
		if !c.dictionary.code(c.values.add(nil, values, known, n-known, nil), c.from.indexes[known:]) {
			c.from.release()
			return nil, false
		}
		if c.from.values != nil {
			c.from.values.Release()
		}
		c.from.values = values.Data()
		c.from.values.Retain()
	}
	return c.from.indexes[:n], true
}

// source is a dictionary that came with some rows, and the indexes of its values in the dictionary of the file. The next
// rows often have the same one, or one that begins with it.
type source struct {
	values  arrow.ArrayData // nil: there was none; holds a reference, so that its memory is not used for others
	indexes []uint32
}

func (s *source) release() {
	if s.values != nil {
		s.values.Release()
	}
	*s = source{}
}

// begins reports whether the texts of a dictionary are in the same memory as those before.
func (s *source) begins(values arrow.Array) bool {
	d := values.Data()
	if s.values == nil || s.values == d {
		return true
	}
	same := s.values.Offset() == d.Offset()
	for i := 1; same && i < len(d.Buffers()); i++ {
		a, b := s.values.Buffers()[i], d.Buffers()[i]
		same = a != nil && b != nil && unsafe.SliceData(a.Bytes()) == unsafe.SliceData(b.Bytes())
	}
	return same
}

// recoded adds indexes in the dictionary of the file to a page, given those in the dictionary of an array.
type recoded struct {
	nothing
	indexes []uint32
}

func (r recoded) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	in := valuesOf[int32](a.Data().Buffers()[1].Bytes())[offset:][:n]
	before := len(dst)
	dst = slices.Grow(dst, 4*n)[:before+4*n]
	out, k := valuesOf[uint32](dst[before:]), 0
	for i, x := range in {
		if valid == nil || valid[(offset+i)/8]>>((offset+i)%8)&1 == 1 {
			out[k] = r.indexes[x]
			k++
		}
	}
	return dst[:before+4*k]
}

// expanded returns a dictionary of texts as a plain column.
func expanded(a *array.Dictionary, values arrow.Array) arrow.Array {
	offsets, data := offsetsOf(values, 0, values.Len())
	ends, text := make([]int32, a.Len()+1), []byte(nil)
	valid, nulls := appendOnes(nil, 0, a.Len()), 0
	for i := range a.Len() {
		if a.IsValid(i) && values.IsValid(a.GetValueIndex(i)) {
			k := a.GetValueIndex(i)
			text = append(text, data[offsets[k]:offsets[k+1]]...)
		} else {
			valid[i/8] &^= 1 << (i % 8)
			nulls++
		}
		ends[i+1] = int32(len(text))
	}
	buffers := []*memory.Buffer{memory.NewBufferBytes(valid), memory.NewBufferBytes(bytesOf(ends)), memory.NewBufferBytes(text)}
	d := array.NewData(values.DataType(), a.Len(), buffers, nil, nulls, 0)
	defer d.Release()
	return array.MakeFromData(d)
}
