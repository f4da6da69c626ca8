package columnwriter

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
)

// page collects the plain values of rows.
type page struct {
	buf         []byte // headroom, and the values of the rows that are not null
	rows, nulls int
	valid       []byte // a bit for each row, once there are nulls
	coded       bool   // the values are indexes in the column's dictionary
}

// pages are buffers that no column uses.
var pages sync.Pool

func (p *page) size() int     { return max(0, len(p.buf)-headroom) }
func (p *page) plain() []byte { return p.buf[headroom:] }

// add adds n rows of an array.
func (p *page) add(a arrow.Array, at, n int, v values) {
	if cap(p.buf) == 0 {
		if free, ok := pages.Get().(*[]byte); ok {
			p.buf = *free
		}
	}
	if len(p.buf) < headroom {
		p.buf = slices.Grow(p.buf[:0], headroom)[:headroom]
	}
	var valid []byte // nil: all of them have values
	offset := a.Data().Offset() + at
	nulls := 0
	if a.NullN() == a.Len() {
		nulls = n // an array of the type null has no bits
	} else if a.NullN() > 0 {
		valid = a.NullBitmapBytes()
		nulls = n - countBits(valid, offset, n)
	}
	switch {
	case nulls > 0:
		if p.nulls == 0 {
			p.valid = appendOnes(p.valid[:0], 0, p.rows)
		}
		if nulls == n {
			p.valid = appendZeros(p.valid, p.rows, n)
		} else {
			p.valid = appendBits(p.valid, p.rows, valid, offset, n)
		}
	case p.nulls > 0:
		p.valid = appendOnes(p.valid, p.rows, n)
	}
	if nulls == 0 {
		valid = nil
	}
	if nulls < n {
		p.buf = v.add(p.buf, a, at, n, valid)
	}
	p.rows, p.nulls = p.rows+n, p.nulls+nulls
}

// levels writes the levels in front of the values in buf, and returns where they begin.
func (p *page) levels(buf []byte) int {
	var room [headroom]byte
	run := room[:4]
	if p.nulls == 0 {
		run = append(binary.AppendUvarint(run, uint64(p.rows)<<1), 1) // one run of equal levels
	} else {
		groups := (p.rows + 7) / 8
		run = append(binary.AppendUvarint(run, uint64(groups)<<1|1), p.valid[:groups]...)
	}
	binary.LittleEndian.PutUint32(run, uint32(len(run)-4))
	return headroom - copy(buf[headroom-len(run):headroom], run)
}

func (p *page) reset() {
	p.buf, p.rows, p.nulls, p.valid, p.coded = p.buf[:headroom], 0, 0, p.valid[:0], false
}

func (p *page) release() {
	if cap(p.buf) > 0 && cap(p.buf) <= 2*pageBytes {
		buf := p.buf[:headroom]
		pages.Put(&buf)
	}
	*p = page{}
}
