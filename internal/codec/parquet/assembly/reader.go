package assembly

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/file"
)

var errLevels = errors.New("its repetition and definition levels are inconsistent: the file is damaged")

// Reader reads one column of a row group. It is not safe for concurrent use.
type Reader struct {
	root   *Node
	leaves []*leaf // in depth-first order
}

// NewReader opens the chunks of column n in a row group. The caller must close the Reader.
//
// The Reader calls charge with a number of bytes before it buffers them. charge may panic to
// enforce a limit, after which the Reader can only be closed.
func NewReader(f *file.Reader, rowGroup int, n *Node, charge func(bytes int)) (*Reader, error) {
	r := &Reader{root: n}
	if err := r.open(f, f.RowGroup(rowGroup), n, charge); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Reader) open(f *file.Reader, group *file.RowGroupReader, n *Node, charge func(int)) error {
	for _, c := range n.children {
		if err := r.open(f, group, c, charge); err != nil {
			return err
		}
	}
	if !n.IsLeaf() {
		return nil
	}
	pages, err := group.GetColumnPageReader(n.leaf)
	if err != nil {
		return err
	}
	column := f.MetaData().Schema.Column(n.leaf)
	//lint:ignore SA1019 no other constructor accepts a page reader
	chunk := file.NewColumnReader(column, checkedPages{pages}, memory.DefaultAllocator, f.BufferPool())
	l := &leaf{levels: n.levels, chunk: chunk, out: newBuffer(n.Field.Type, charge)}
	l.values = newDecoder(chunk, &l.out)
	r.leaves = append(r.leaves, l)
	return nil
}

// checkedPages protects arrow-go's decoders, which allocate for the declared size of a dictionary,
// and mistake an empty page for the end of the chunk.
type checkedPages struct{ file.PageReader }

// Next implements file.PageReader.
func (p checkedPages) Next() bool {
	for p.PageReader.Next() {
		d, ok := p.Page().(*file.DictionaryPage)
		if ok && int(d.NumValues()) > 8*len(d.Data()) {
			panic("a dictionary page is truncated")
		}
		if ok || p.Page().NumValues() > 0 {
			return true
		}
	}
	return false
}

// Close releases the pages.
func (r *Reader) Close() {
	for _, l := range r.leaves {
		_ = l.chunk.Close() // releases memory only
	}
}

// Skip skips up to n rows in constant memory.
func (r *Reader) Skip(n int) error { return r.advance(n, false) }

func (r *Reader) advance(n int, keep bool) error {
	for _, l := range r.leaves {
		if err := l.advance(n, keep); err != nil {
			return fmt.Errorf("column %q: %w", l.chunk.Descriptor().Path(), err)
		}
	}
	return nil
}

// Next returns the next n rows, or fewer at the end of the column. The caller releases them. Values
// are as stored: text is not validated, JSON is not canonical, and time units vary.
func (r *Reader) Next(n int) (arrow.Array, error) {
	if err := r.advance(n, true); err != nil {
		return nil, err
	}
	data, _, err := assemble(r.root, r.leaves)
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", r.root.Field.Name, err)
	}
	return array.MakeFromData(data), nil // the garbage collector owns all buffers
}

// assemble builds the array of n from the first leaves, and returns the remaining leaves.
func assemble(n *Node, leaves []*leaf) (_ arrow.ArrayData, rest []*leaf, err error) {
	first := leaves[0]
	valid, length, nulls := first.validity(n.levels)
	buffers := []*memory.Buffer{valid}
	if n.IsLeaf() {
		buffers = append(buffers, first.out.finish()...)
		if n.Field.Type.ID() == arrow.NULL {
			buffers, nulls = []*memory.Buffer{nil}, length
		}
		return array.NewData(n.Field.Type, length, buffers, nil, nulls, 0), leaves[1:], nil
	}
	childLength := length
	if n.Field.Type.ID() != arrow.STRUCT {
		offsets := first.offsets(n.levels, length)
		if offsets == nil {
			return nil, nil, errLevels
		}
		buffers, childLength = append(buffers, memory.NewBufferBytes(arrow.GetBytes(offsets))), int(offsets[length])
	}
	children := make([]arrow.ArrayData, len(n.children))
	for i, c := range n.children {
		if children[i], leaves, err = assemble(c, leaves); err != nil {
			return nil, nil, err
		}
		if children[i].Len() != childLength {
			return nil, nil, errLevels
		}
	}
	// Some writers declare keys as optional, which is harmless unless one is null.
	if n.Field.Type.ID() == arrow.MAP && children[0].Children()[0].NullN() > 0 {
		return nil, nil, errors.New("a map has a null key")
	}
	return array.NewData(n.Field.Type, length, buffers, children, nulls, 0), leaves, nil
}

// validity returns the validity bitmap of the leaf or an ancestor. It is nil if there are no nulls.
func (l *leaf) validity(of levels) (_ *memory.Buffer, length, nulls int) {
	if of.repetition == l.repetition && !l.gaps {
		return nil, len(l.definitions), 0
	}
	bits := make([]byte, (len(l.definitions)+7)/8)
	for i, d := range l.definitions {
		if !of.starts(l.repetitions[i], d) {
			continue
		}
		if d >= of.defined {
			bitutil.SetBit(bits, length)
		} else {
			nulls++
		}
		length++
	}
	if nulls == 0 {
		return nil, length, 0
	}
	return memory.NewBufferBytes(bits), length, nulls
}

// offsets returns the length+1 offsets of an enclosing list, or nil if the levels are inconsistent.
func (l *leaf) offsets(of levels, length int) []int32 {
	out, element := make([]int32, 0, length+1), of.element()
	count, open := int32(0), false
	for i, d := range l.definitions {
		r := l.repetitions[i]
		if r > of.repetition && (!open || d < element.slot) { // continues a null or empty list
			return nil
		}
		open = d >= element.slot
		if of.starts(r, d) {
			out = append(out, count)
		}
		if element.starts(r, d) {
			count++
		}
	}
	return append(out, count)
}
