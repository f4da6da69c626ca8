package columnreader

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/sabot-stream/sabot/arrow/types"
)

// ErrUnsupported is returned for pages with an encoding that this package does not decode.
var ErrUnsupported = errors.New("the encoding of a page is not supported")

// TypeOf returns the array type that a Reader produces for a column, or nil if it is unsupported.
func TypeOf(physical parquet.Type, t arrow.DataType) arrow.DataType {
	switch t.ID() {
	case arrow.INT64, arrow.UINT64, arrow.TIMESTAMP:
		if physical == parquet.Types.Int64 {
			return t
		}
	case arrow.TIME64:
		if physical == parquet.Types.Int64 && arrow.TypeEqual(t, types.Time) { // other units need conversion
			return t
		}
	case arrow.INT32, arrow.UINT32, arrow.DATE32:
		if physical == parquet.Types.Int32 {
			return t
		}
	case arrow.FLOAT64:
		if physical == parquet.Types.Double {
			return t
		}
	case arrow.FLOAT32:
		if physical == parquet.Types.Float {
			return t
		}
	case arrow.STRING, arrow.LARGE_STRING:
		if physical == parquet.Types.ByteArray {
			return arrow.BinaryTypes.String
		}
	case arrow.BINARY, arrow.LARGE_BINARY:
		if physical == parquet.Types.ByteArray {
			return arrow.BinaryTypes.Binary
		}
	}
	return nil
}

// Reader reads one column chunk. It is not safe for concurrent use.
type Reader struct {
	pages    file.PageReader
	typ      arrow.DataType
	optional bool
	mem      memory.Allocator
	values   decoder

	left      int    // unread rows in the current page
	levels    hybrid // definition levels: 1 for a value, 0 for null
	indices   hybrid // dictionary indices
	plain     bool   // the current page is PLAIN-encoded
	scratch   []int32
	valid     []int32
	selection []int32 // rows to materialize; nil means all
	part      []int32
}

// decoder decodes the values of one physical type into an array.
type decoder interface {
	// dictionary loads a dictionary page of n values.
	dictionary(data []byte, n int) error
	// page loads a PLAIN data page.
	page(data []byte)
	// begin starts an array of at most n rows.
	begin(mem memory.Allocator, n int)
	// gather appends the dictionary values at the given indices.
	gather(indices []int32) error
	// copy appends the next n PLAIN values.
	copy(n int) error
	// gatherSelected and copySelected may leave rows outside the selection empty.
	gatherSelected(indices, rows []int32) error
	copySelected(n int, rows []int32) error
	// spread expands the last appended values in place to len(valid) rows, leaving gaps for nulls.
	spread(valid []int32, values int)
	// skip skips n PLAIN values.
	skip(n int) error
	// end returns the array's buffers, excluding the validity bitmap.
	end() []*memory.Buffer
}

// NewReader returns a reader for a column chunk. The type must come from TypeOf. mem may return
// uninitialized memory. It may also panic to enforce a limit, which leaves the Reader unusable.
func NewReader(pages file.PageReader, t arrow.DataType, optional bool, mem memory.Allocator) *Reader {
	r := &Reader{pages: pages, typ: t, optional: optional, mem: mem}
	if fixed, ok := t.(arrow.FixedWidthDataType); !ok {
		r.values = &stringDecoder{}
	} else if fixed.Bytes() == 4 {
		r.values = &fixedDecoder[uint32]{}
	} else {
		r.values = &fixedDecoder[uint64]{}
	}
	return r
}

// Close releases the pages.
func (r *Reader) Close() error { return r.pages.Close() }

// Next returns the next n rows, or fewer at the end of the column. The caller releases them.
func (r *Reader) Next(n int) (arrow.Array, error) {
	r.values.begin(r.mem, n)
	var valid []byte // allocated at the first null
	rows, nulls := 0, 0
	// An array may span pages, and each page has its own encoding.
	for rows < n {
		if r.left == 0 {
			if more, err := r.next(); err != nil {
				return nil, err
			} else if !more {
				break
			}
			continue
		}
		m := min(n-rows, r.left)
		missing, err := r.add(rows, m)
		if err != nil {
			return nil, err
		}
		if missing > 0 && valid == nil {
			valid = r.mem.Allocate((n + 7) / 8)
			clear(valid)
			bitutil.SetBitsTo(valid, 0, int64(rows), true)
		}
		if missing > 0 {
			packBits(valid, rows, r.valid[:m])
		} else if valid != nil {
			bitutil.SetBitsTo(valid, int64(rows), int64(m), true)
		}
		rows, nulls, r.left = rows+m, nulls+missing, r.left-m
	}
	buffers := []*memory.Buffer{nil}
	if valid != nil {
		buffers[0] = memory.NewBufferBytes(valid)
	}
	if v, ok := r.values.(*dictionaryDecoder); ok {
		if a := v.array(buffers[0], nulls); a != nil {
			return a, nil
		}
	}
	data := array.NewData(r.typ, rows, append(buffers, r.values.end()...), nil, nulls, 0)
	defer data.Release()
	return array.MakeFromData(data), nil
}

// add decodes n rows of the current page into the array at row first, and returns the null count.
// If there are nulls, r.valid holds the definition levels.
func (r *Reader) add(first, n int) (nulls int, err error) {
	present, err := r.present(n)
	if err != nil {
		return 0, err
	}
	if !r.plain {
		r.scratch = slices.Grow(r.scratch[:0], present)[:present]
		if err := r.indices.read(r.scratch); err != nil {
			return 0, err
		}
	}
	rows, all := r.selectionIn(first, n)
	all = all || present < n // with nulls, row numbers are not value numbers
	switch {
	case all && r.plain:
		err = r.values.copy(present)
	case all:
		err = r.values.gather(r.scratch)
	case r.plain:
		err = r.values.copySelected(n, rows)
	default:
		err = r.values.gatherSelected(r.scratch, rows)
	}
	if err == nil && present < n {
		r.values.spread(r.valid[:n], present)
	}
	return n - present, err
}

// present decodes n definition levels and returns the number of non-null rows.
func (r *Reader) present(n int) (int, error) {
	if !r.optional {
		return n, nil
	}
	same := 0
	for same < n { // fast path: RLE runs without nulls
		more, err := r.levels.skipRun(1, n-same)
		if err != nil {
			return 0, err
		}
		if more == 0 {
			break
		}
		same += more
	}
	if same == n {
		return n, nil
	}
	r.valid = slices.Grow(r.valid[:0], n)[:n]
	for i := range same {
		r.valid[i] = 1
	}
	if err := r.levels.read(r.valid[same:]); err != nil {
		return 0, err
	}
	sum := 0
	for _, v := range r.valid {
		sum += int(v)
	}
	return sum, nil
}

// Skip skips up to n rows and returns the number skipped.
func (r *Reader) Skip(n int) (rows int, err error) {
	for rows < n {
		if r.left == 0 {
			if more, err := r.next(); err != nil || !more {
				return rows, err
			}
			continue
		}
		m := min(n-rows, r.left)
		if m < r.left { // skipping the rest of a page needs no decoding
			present, err := r.present(m)
			if err != nil {
				return rows, err
			}
			if r.plain {
				err = r.values.skip(present)
			} else {
				r.scratch = slices.Grow(r.scratch[:0], present)[:present]
				err = r.indices.read(r.scratch)
			}
			if err != nil {
				return rows, err
			}
		}
		r.left, rows = r.left-m, rows+m
	}
	return rows, nil
}

// next loads the next page, which may have no rows. It returns false at the end of the chunk.
func (r *Reader) next() (bool, error) {
	if !r.pages.Next() {
		return false, r.pages.Err()
	}
	switch p := r.pages.Page().(type) {
	case *file.DictionaryPage:
		if e := parquet.Encoding(p.Encoding()); e != parquet.Encodings.Plain && e != parquet.Encodings.PlainDict {
			return false, ErrUnsupported
		}
		return true, r.values.dictionary(p.Data(), int(p.NumValues()))
	case *file.DataPageV1:
		data := p.Data()
		// V1 pages prefix the levels with their length. V2 pages store the length in the header.
		if r.optional {
			if p.DefinitionLevelEncoding() != parquet.Encodings.RLE {
				return false, ErrUnsupported
			}
			if len(data) < 4 || uint64(binary.LittleEndian.Uint32(data)) > uint64(len(data)-4) {
				return false, errTruncated
			}
			n := 4 + int(binary.LittleEndian.Uint32(data))
			r.levels, data = newHybrid(data[4:n], 1), data[n:]
		}
		return true, r.begin(parquet.Encoding(p.Encoding()), int(p.NumValues()), data)
	case *file.DataPageV2:
		data, repetition, n := p.Data(), int(p.RepetitionLevelByteLen()), int(p.DefinitionLevelByteLen())
		if repetition+n > len(data) {
			return false, errTruncated
		}
		if r.optional {
			r.levels = newHybrid(data[repetition:repetition+n], 1)
		}
		return true, r.begin(parquet.Encoding(p.Encoding()), int(p.NumValues()), data[repetition+n:])
	}
	return false, ErrUnsupported
}

// begin prepares to decode the values of a data page.
func (r *Reader) begin(e parquet.Encoding, rows int, data []byte) error {
	switch e {
	case parquet.Encodings.Plain:
		r.plain = true
		r.values.page(data)
	case parquet.Encodings.PlainDict, parquet.Encodings.RLEDict:
		r.plain = false
		if len(data) == 0 { // a page without values
			r.indices = hybrid{}
			break
		}
		if data[0] > 32 {
			return errTruncated
		}
		r.indices = newHybrid(data[1:], int(data[0]))
	default:
		return ErrUnsupported
	}
	r.left = rows
	return nil
}

// packBits sets the bits of the values that are 1. The bits must be clear.
func packBits(b []byte, from int, values []int32) {
	for i, v := range values {
		b[(from+i)/8] |= byte(v) << ((from + i) % 8)
	}
}
