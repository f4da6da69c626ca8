package vector

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/uncleared"
)

// repeats finds texts that repeat in a column, which then becomes an Arrow dictionary that has each text once.
//
// Batches that follow one another share the memory of a dictionary: that of an earlier batch is the beginning of that of
// a later one.
type repeats struct {
	coded   bool    // the batch is a dictionary so far
	indexes []int32 // by row of the batch
	wait    int     // number of batches that will be plain

	known map[string]int32 // the index of each text in the dictionary
	text  []byte
	ends  []int32     // offsets of the texts, and the last one's end
	built arrow.Array // the dictionary of the last batch
	rows  int         // number of rows of all batches with the dictionary
}

const (
	// A dictionary never has more texts or bytes.
	mostTexts     = 64 << 10
	mostTextBytes = 1 << 20
	// sampledRows is the number of rows after which it is given up if three quarters of the texts are different, or the
	// texts are short, which takes as long to copy as to find.
	sampledRows = 1 << 10
	shortText   = 24
	// plainBatches is the number of batches that are plain after that.
	plainBatches = 64
)

// EnableDictionaries lets the columns of text be dictionaries, with indexes of 32 bits, in the batches in which texts repeat. It
// must be called before the first row is appended.
func (b *Builder) EnableDictionaries() {
	for i := range b.cols {
		if c := &b.cols[i]; c.t.ID() == arrow.STRING || c.t.ID() == arrow.BINARY {
			c.repeats = &repeats{coded: true}
		}
	}
}

// begin starts the next batch, which will have about as many rows as given.
func (r *repeats) begin(rows int) {
	r.wait = max(0, r.wait-1)
	if r.coded = r.wait == 0; r.coded {
		r.indexes = uncleared.WithCap[int32](rows)
	}
}

// index returns the index of a text, and adds new ones. Ok is false if the column should become plain.
func (r *repeats) index(v string) (i int32, ok bool) {
	r.rows++
	if i, ok := r.known[v]; ok {
		return i, true
	}
	n := len(r.known)
	full := n == mostTexts || len(r.text)+len(v) > mostTextBytes
	if useless := 4*n > 3*r.rows || len(r.text) < shortText*n; full || useless && r.rows >= sampledRows {
		if useless {
			r.wait = plainBatches
		}
		return 0, false
	}
	if r.known == nil {
		// The memory must not move, because all batches refer to it. Its unused part costs nothing.
		r.known, r.text = map[string]int32{}, uncleared.Make(mostTextBytes)[:0]
		r.ends = append(uncleared.WithCap[int32](mostTexts+1), 0)
	}
	at := len(r.text)
	r.text = append(r.text, v...)
	r.ends = append(r.ends, int32(len(r.text)))
	r.known[unsafe.String(unsafe.SliceData(r.text[at:]), len(v))] = int32(n)
	return int32(n), true
}

// dictionary returns the batch's column, unless all its rows are null.
func (r *repeats) dictionary(t arrow.DataType, valid *memory.Buffer, nulls int) arrow.Array {
	if r.built == nil || r.built.Len() < len(r.known) {
		values := array.NewData(t, len(r.known),
			[]*memory.Buffer{nil, memory.NewBufferBytes(bytesOf(r.ends)), memory.NewBufferBytes(r.text)}, nil, 0, 0)
		r.built = array.MakeFromData(values)
	}
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: t}
	d := array.NewDataWithDictionary(typ, len(r.indexes),
		[]*memory.Buffer{valid, memory.NewBufferBytes(bytesOf(r.indexes))}, nulls, 0, r.built.Data().(*array.Data))
	defer d.Release()
	return array.MakeFromData(d)
}

// isCoded reports whether the column is a dictionary so far.
func (c *column) isCoded() bool { return c.repeats != nil && c.repeats.coded }

// appendText appends a text without counting it.
func (c *column) appendText(v string) {
	if c.isCoded() {
		if i, ok := c.repeats.index(v); ok {
			c.repeats.indexes = append(c.repeats.indexes, i)
			return
		}
		c.expand()
	}
	c.bytes = append(c.bytes, v...)
	c.offs = append(c.offs, int32(len(c.bytes)))
}

// expand makes the batch's column plain, and forgets the dictionary.
func (c *column) expand() {
	r := c.repeats
	c.offs = append(uncleared.WithCap[int32](cap(r.indexes)+1), 0)
	for k, i := range r.indexes {
		if c.valid == nil || c.valid[k] {
			c.bytes = append(c.bytes, r.text[r.ends[i]:r.ends[i+1]]...)
		}
		c.offs = append(c.offs, int32(len(c.bytes)))
	}
	*r = repeats{wait: r.wait}
}

// truncateIndexes removes the rows from row n on, and returns the size of their texts. The nulls among them are still in
// valid.
func (c *column) truncateIndexes(n int) (size int) {
	r := c.repeats
	for k, i := range r.indexes[n:] {
		if c.valid == nil || c.valid[n+k] {
			size += int(r.ends[i+1] - r.ends[i])
		}
	}
	r.indexes = r.indexes[:n]
	return size
}
