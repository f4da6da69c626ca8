package columnwriter

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// IsStringDictionary reports whether a Writer accepts t in place of a string or binary column.
func IsStringDictionary(t *arrow.DictionaryType) bool {
	id := t.ValueType.ID()
	return t.IndexType.ID() == arrow.INT32 && (id == arrow.STRING || id == arrow.BINARY)
}

// inputDictionaryBytes replaces dictionaryBytes if the input is already dictionary-encoded. Its
// values are known to repeat, so a larger dictionary pays off.
const inputDictionaryBytes = 8 << 20

// addDictionary appends a dictionary array. It hashes each dictionary entry once instead of each
// row.
func (c *column) addDictionary(a *array.Dictionary, w *workspace) error {
	values := a.Dictionary()
	if !c.page.hasIndices {
		c.finish(w)
	}
	to, ok := c.translate(values)
	if !ok {
		c.finish(w)
		c.full = true
		if c.indexPages == 0 && c.dictionary != nil {
			c.dictionary.release()
			c.dictionary = nil
		}
		plain, err := batch.DecodeDictionary(a)
		if err != nil {
			return err
		}
		defer plain.Release()
		return c.add(plain, w)
	}
	for at := 0; at < a.Len(); {
		n := min(a.Len()-at, pageRows-c.page.rows)
		c.page.add(a, at, n, indexEncoder{indices: to})
		c.page.hasIndices = true
		at += n
		if c.page.rows == pageRows {
			c.finish(w)
		}
	}
	return nil
}

// translate maps an input dictionary to the chunk's dictionary. It returns false if that is full.
func (c *column) translate(values arrow.Array) (indices []uint32, ok bool) {
	if c.dictionary == nil || c.full || values.NullN() > 0 {
		return nil, false
	}
	if t, ok := c.dictionary.(*stringDictionary); ok {
		t.limit = inputDictionaryBytes
	}
	if c.from.values == values.Data() {
		return c.from.indices, true
	}
	c.from.release()
	indices = make([]uint32, values.Len())
	if !c.dictionary.encode(c.values.add(nil, values, 0, values.Len(), nil), indices) {
		return nil, false
	}
	c.from = translation{values: values.Data(), indices: indices}
	c.from.values.Retain()
	return indices, true
}

// translation caches the result of translate. Consecutive batches often share a dictionary.
type translation struct {
	values  arrow.ArrayData // retained, so that its address cannot be reused; may be nil
	indices []uint32
}

func (s *translation) release() {
	if s.values != nil {
		s.values.Release()
	}
	*s = translation{}
}

// indexEncoder appends translated dictionary indices to a page.
type indexEncoder struct {
	nullEncoder
	indices []uint32
}

func (r indexEncoder) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	in := arrow.GetData[int32](a.Data().Buffers()[1].Bytes())[offset:][:n]
	before := len(dst)
	dst = slices.Grow(dst, 4*n)[:before+4*n]
	out, k := arrow.GetData[uint32](dst[before:]), 0
	for i, x := range in {
		if valid == nil || valid[(offset+i)/8]>>((offset+i)%8)&1 == 1 {
			out[k] = r.indices[x]
			k++
		}
	}
	return dst[:before+4*k]
}
