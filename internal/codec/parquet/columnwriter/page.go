package columnwriter

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
)

// page buffers the rows of one data page.
type page struct {
	buf         []byte // headroom, then the non-null values
	rows, nulls int
	valid       []byte // validity bitmap, maintained from the first null on
	hasIndices  bool   // buf holds dictionary indices

	// For a leaf of a nested column, these replace valid, and rows counts their entries.
	repetitions, definitions []uint32
}

// pages is the pool of page buffers.
var pages sync.Pool

func (p *page) size() int     { return max(0, len(p.buf)-headroom) }
func (p *page) plain() []byte { return p.buf[headroom:] }

// acquire ensures that the page has a buffer.
func (p *page) acquire() {
	if cap(p.buf) == 0 {
		if free, ok := pages.Get().(*[]byte); ok {
			p.buf = *free
		}
	}
	if len(p.buf) < headroom {
		p.buf = slices.Grow(p.buf[:0], headroom)[:headroom]
	}
}

// add appends n rows of a, starting at row at.
func (p *page) add(a arrow.Array, at, n int, v encoder) {
	p.acquire()
	var valid []byte // nil if there are no nulls
	offset := a.Data().Offset() + at
	nulls := 0
	if a.NullN() == a.Len() {
		nulls = n // a null-typed array has no bitmap
	} else if a.NullN() > 0 {
		valid = a.NullBitmapBytes()
		nulls = n - bitutil.CountSetBits(valid, offset, n)
	}
	// The bitmap is created at the first null. New bytes are zeroed, so that padding is deterministic.
	if p.nulls+nulls > 0 {
		p.valid = append(p.valid, make([]byte, (p.rows+n+7)/8-len(p.valid))...)
		if p.nulls == 0 {
			bitutil.SetBitsTo(p.valid, 0, int64(p.rows), true)
		}
		if valid != nil {
			bitutil.CopyBitmap(valid, offset, n, p.valid, p.rows)
		} else {
			bitutil.SetBitsTo(p.valid, int64(p.rows), int64(n), nulls == 0)
		}
	}
	if nulls == 0 {
		valid = nil
	}
	if nulls < n {
		p.buf = v.add(p.buf, a, at, n, valid)
	}
	p.rows, p.nulls = p.rows+n, p.nulls+nulls
}

// levels writes the definition levels into the headroom of buf and returns their offset. With a bit
// width of 1, the validity bitmap is already a bit-packed run.
func (p *page) levels(buf []byte) int {
	var free [headroom]byte
	run := free[:4]
	if p.nulls == 0 {
		run = append(binary.AppendUvarint(run, uint64(p.rows)<<1), 1) // a single RLE run
	} else {
		groups := (p.rows + 7) / 8
		run = append(binary.AppendUvarint(run, uint64(groups)<<1|1), p.valid[:groups]...)
	}
	binary.LittleEndian.PutUint32(run, uint32(len(run)-4))
	return headroom - copy(buf[headroom-len(run):headroom], run)
}

func (p *page) reset() {
	p.buf, p.rows, p.nulls, p.valid, p.hasIndices = p.buf[:headroom], 0, 0, p.valid[:0], false
	p.repetitions, p.definitions = p.repetitions[:0], p.definitions[:0]
}

func (p *page) release() {
	if cap(p.buf) > 0 && cap(p.buf) <= 2*pageBytes {
		buf := p.buf[:headroom]
		pages.Put(&buf)
	}
	*p = page{}
}

const (
	// pageRows is small enough for a page of 8-byte values to stay in the CPU cache until
	// compressed.
	pageRows = 1 << 15
	// pageBytes limits pages of long strings.
	pageBytes = 512 << 10
	// dictionaryBytes limits a dictionary page, which readers keep in memory for the whole chunk.
	dictionaryBytes = 1 << 20
	// headroom is reserved before a page's values for its definition levels, whose size is not
	// known until the page is full. It is a multiple of 8 to keep the values aligned.
	headroom = (4 + binary.MaxVarintLen32 + pageRows/8 + 7) &^ 7
	// lengthBytes is the size of a PLAIN string's length prefix.
	lengthBytes = 4
)
