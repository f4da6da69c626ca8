package rowstore

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// textOf returns all text of a row of the bound columns.
func (s *Rows) textOf(row int32) string {
	b := make([]byte, s.textLength(row))
	s.putText(b, row)
	return unsafe.String(unsafe.SliceData(b), len(b)) // nobody changes it from here on
}

// textLength returns the length of the text of a row.
func (s *Rows) textLength(row int32) (n int) {
	for _, i := range s.TextIn {
		n++
		if x := &s.In[i]; x.null == nil || x.null.IsValid(int(row)) {
			size := x.length(int(row))
			n += size + (bits.Len(uint(size+1))-1)/7 // the first 7 bits of the length are counted already
		}
	}
	return n
}

// putText sets dst to the text of a row.
func (s *Rows) putText(dst []byte, row int32) {
	for _, i := range s.TextIn {
		x := &s.In[i]
		if x.null != nil && x.null.IsNull(int(row)) {
			dst[0] = 0
			dst = dst[1:]
			continue
		}
		v := x.Text(int(row))
		n := binary.PutUvarint(dst, uint64(len(v))+1)
		dst = dst[n+copy(dst[n:], v):]
	}
}

// sameText reports whether a row has the given text.
func (s *Rows) sameText(text string, row int32) bool {
	for _, i := range s.TextIn {
		x := &s.In[i]
		v, null, rest := cutText(text)
		if null != (x.null != nil && x.null.IsNull(int(row))) || !null && v != x.Text(int(row)) {
			return false
		}
		text = rest
	}
	return true
}

// cutText divides the text of a row into the value of its first field and those of the others.
func cutText(all string) (v string, null bool, rest string) {
	n, i, shift := uint64(0), 0, 0
	for ; i < len(all); i++ {
		n |= uint64(all[i]&0x7f) << shift
		if all[i] < 0x80 {
			break
		}
		shift += 7
	}
	i++
	if n == 0 || uint64(len(all)-min(i, len(all))) < n-1 { // too short: impossible in a segment with a valid checksum
		return "", true, all[min(i, len(all)):]
	}
	return all[i : i+int(n)-1], false, all[i+int(n)-1:]
}

// appendText appends the text of one row.
func (s *Rows) appendText(out *batch.Builder, at int, text string, none bool) {
	for i, f := range s.Fields {
		if id := f.Type.ID(); id != arrow.STRING && id != arrow.BINARY {
			continue
		}
		v, null := "", none
		if !none {
			v, null, text = cutText(text)
		}
		if null {
			out.AppendNull(at + i)
		} else {
			out.AppendString(at+i, v)
		}
	}
}

// textPart is one text of each of some rows.
type textPart struct {
	values []string
	nulls  []bool // nil: there are none
	size   int
	wanted bool
}

// takeTexts sets the columns of text among those of TakeFields. All text of a row is in one place, and is
// divided once for all columns.
func (s *Rows) takeTexts(fields []int, all []string, slots []uint32, out []arrow.Array) {
	n := s.beginTexts(fields, len(slots))
	for k, slot := range slots {
		rest := ""
		if slot != objstate.NoSlot {
			rest = all[slot]
		}
		for i := range s.parts[:n] {
			var v string
			null := true
			if slot != objstate.NoSlot {
				v, null, rest = cutText(rest)
			}
			if p := &s.parts[i]; p.wanted {
				p.set(k, v, null)
			}
		}
	}
	for k, i := range fields {
		if f := &s.Fields[i]; f.Type.ID() == arrow.STRING || f.Type.ID() == arrow.BINARY {
			out[k] = s.parts[f.Col].column(f.Type)
		}
	}
	for i := range s.parts[:n] {
		clear(s.parts[i].values) // so that the text can be freed
	}
}

// beginTexts prepares the parts for the texts among some fields, and returns the number of texts of a row
// up to the last of them.
func (s *Rows) beginTexts(fields []int, rows int) (n int) {
	for i := range s.parts {
		s.parts[i].wanted = false
	}
	for _, i := range fields {
		f := &s.Fields[i]
		if id := f.Type.ID(); id != arrow.STRING && id != arrow.BINARY {
			continue
		}
		for len(s.parts) <= f.Col {
			s.parts = append(s.parts, textPart{})
		}
		p := &s.parts[f.Col]
		if cap(p.values) < rows {
			p.values = make([]string, max(rows, operator.EmitRows))
		}
		p.values, p.nulls, p.size, p.wanted = p.values[:rows], nil, 0, true
		n = max(n, f.Col+1)
	}
	return n
}

func (p *textPart) set(k int, v string, null bool) {
	p.values[k] = v
	p.size += len(v)
	if null {
		if p.nulls == nil {
			p.nulls = make([]bool, len(p.values))
		}
		p.nulls[k] = true
	}
}

// column returns the texts as a column.
func (p *textPart) column(t arrow.DataType) arrow.Array {
	offsets := make([]int32, len(p.values)+1)
	var text strings.Builder // unlike make, it does not clear memory that is about to be written
	text.Grow(p.size)
	for k, v := range p.values {
		text.WriteString(v)
		offsets[k+1] = int32(text.Len())
	}
	var valid *memory.Buffer
	nulls := 0
	if p.nulls != nil {
		bits := make([]byte, (len(p.values)+7)/8)
		for k, null := range p.nulls {
			if null {
				nulls++
			} else {
				bitutil.SetBit(bits, k)
			}
		}
		valid = memory.NewBufferBytes(bits)
	}
	bytes := unsafe.Slice(unsafe.StringData(text.String()), text.Len()) // columns are never changed
	d := array.NewData(t, len(p.values),
		[]*memory.Buffer{valid, memory.NewBufferBytes(arrow.GetBytes(offsets)), memory.NewBufferBytes(bytes)}, nil, nulls, 0)
	defer d.Release()
	return array.MakeFromData(d)
}
