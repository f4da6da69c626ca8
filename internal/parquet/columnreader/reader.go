package columnreader

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
)

// ErrUnsupported is returned for pages with an encoding that this package does not decode.
var ErrUnsupported = errors.New("the encoding of a page is not supported")

// TypeOf returns the type of the arrays that a Reader returns for a column of some type. It returns nil
// for columns that this package does not decode.
func TypeOf(physical parquet.Type, t arrow.DataType) arrow.DataType {
	switch t.ID() {
	case arrow.INT64, arrow.UINT64, arrow.TIMESTAMP:
		if physical == parquet.Types.Int64 {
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

// Reader reads one column of a row group. Only one goroutine may use it.
type Reader struct {
	pages    file.PageReader
	typ      arrow.DataType
	optional bool
	mem      memory.Allocator
	values   values

	left    int    // rows of the current page that have not been read
	levels  hybrid // of these rows: 1 for a value and 0 for a null
	indexes hybrid // of their values in the dictionary
	plain   bool   // the values are in the page itself
	scratch []int32
	valid   []int32
	some    []int32 // the rows that Next has to decode; nil: all
	part    []int32
}

// values decodes values of one type and appends them to an array.
type values interface {
	// dictionary sets the dictionary, which has n plain values.
	dictionary(data []byte, n int) error
	// page sets the plain values of a page.
	page(data []byte)
	// begin starts an array of at most n rows.
	begin(mem memory.Allocator, n int)
	// look adds rows with the values that have the given indexes in the dictionary.
	look(indexes []int32) error
	// copy adds rows with the next n plain values.
	copy(n int) error
	// lookSome and copySome are look and copy, but only the given rows need their values.
	lookSome(indexes, rows []int32) error
	copySome(n int, rows []int32) error
	// spread moves the last values apart, to make room for nulls. There are len(valid) rows.
	spread(valid []int32, values int)
	// skip passes over plain values.
	skip(n int) error
	// end returns the buffers of the array behind that of the valid rows.
	end() []*memory.Buffer
}

// NewReader returns a reader of the column with these pages. Its type is one that TypeOf has returned.
// Mem provides the memory of the arrays, which need not be clear, and may panic to refuse it. Such a Reader cannot be used
// again.
func NewReader(pages file.PageReader, t arrow.DataType, optional bool, mem memory.Allocator) *Reader {
	r := &Reader{pages: pages, typ: t, optional: optional, mem: mem}
	if fixed, ok := t.(arrow.FixedWidthDataType); !ok {
		r.values = &texts{}
	} else if fixed.Bytes() == 4 {
		r.values = &numbers[uint32]{}
	} else {
		r.values = &numbers[uint64]{}
	}
	return r
}

// Close releases the pages.
func (r *Reader) Close() error { return r.pages.Close() }

// Next returns the next n rows, or fewer at the end of the column. The caller releases them.
func (r *Reader) Next(n int) (arrow.Array, error) {
	r.values.begin(r.mem, n)
	var valid []byte // nil: no row is null so far
	rows, nulls := 0, 0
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
			setBits(valid, 0, rows)
		}
		if missing > 0 {
			packBits(valid, rows, r.valid[:m])
		} else if valid != nil {
			setBits(valid, rows, m)
		}
		rows, nulls, r.left = rows+m, nulls+missing, r.left-m
	}
	buffers := []*memory.Buffer{nil}
	if valid != nil {
		buffers[0] = memory.NewBufferBytes(valid)
	}
	if v, ok := r.values.(*codes); ok {
		if a := v.array(buffers[0], nulls); a != nil {
			return a, nil
		}
	}
	data := array.NewData(r.typ, rows, append(buffers, r.values.end()...), nil, nulls, 0)
	defer data.Release()
	return array.MakeFromData(data), nil
}

// add decodes the next n rows of the page, the first of which has a number in the array. It returns how many are
// null. If there are any, r.valid has a 1 for each row that is not.
func (r *Reader) add(first, n int) (nulls int, err error) {
	present, err := r.present(n)
	if err != nil {
		return 0, err
	}
	if !r.plain {
		r.scratch = slices.Grow(r.scratch[:0], present)[:present]
		if err := r.indexes.read(r.scratch); err != nil {
			return 0, err
		}
	}
	rows, all := r.among(first, n)
	all = all || present < n // the values are not where the rows are
	switch {
	case all && r.plain:
		err = r.values.copy(present)
	case all:
		err = r.values.look(r.scratch)
	case r.plain:
		err = r.values.copySome(n, rows)
	default:
		err = r.values.lookSome(r.scratch, rows)
	}
	if err == nil && present < n {
		r.values.spread(r.valid[:n], present)
	}
	return n - present, err
}

// present returns how many of the next n rows have a value.
func (r *Reader) present(n int) (int, error) {
	if !r.optional {
		return n, nil
	}
	same := 0
	for same < n { // usually there is no null
		more, err := r.levels.same(1, n-same)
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

// Skip passes over n rows, or fewer at the end of the column, and returns their number.
func (r *Reader) Skip(n int) (rows int, err error) {
	for rows < n {
		if r.left == 0 {
			if more, err := r.next(); err != nil || !more {
				return rows, err
			}
			continue
		}
		m := min(n-rows, r.left)
		if m < r.left { // otherwise nothing more of the page is needed
			present, err := r.present(m)
			if err != nil {
				return rows, err
			}
			if r.plain {
				err = r.values.skip(present)
			} else {
				r.scratch = slices.Grow(r.scratch[:0], present)[:present]
				err = r.indexes.read(r.scratch)
			}
			if err != nil {
				return rows, err
			}
		}
		r.left, rows = r.left-m, rows+m
	}
	return rows, nil
}

// next reads the next page, which may have no rows. It reports whether there is one.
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

// begin starts to read the values of a page.
func (r *Reader) begin(e parquet.Encoding, rows int, data []byte) error {
	switch e {
	case parquet.Encodings.Plain:
		r.plain = true
		r.values.page(data)
	case parquet.Encodings.PlainDict, parquet.Encodings.RLEDict:
		r.plain = false
		if len(data) == 0 { // a page without values
			r.indexes = hybrid{}
			break
		}
		if data[0] > 32 {
			return errTruncated
		}
		r.indexes = newHybrid(data[1:], int(data[0]))
	default:
		return ErrUnsupported
	}
	r.left = rows
	return nil
}

// setBits sets n bits.
func setBits(b []byte, from, n int) {
	for ; n > 0 && from%8 != 0; from, n = from+1, n-1 {
		b[from/8] |= 1 << (from % 8)
	}
	for ; n >= 8; from, n = from+8, n-8 {
		b[from/8] = 0xff
	}
	for ; n > 0; from, n = from+1, n-1 {
		b[from/8] |= 1 << (from % 8)
	}
}

// packBits sets the bits of the values that are 1. The bits must be clear.
func packBits(b []byte, from int, values []int32) {
	for i, v := range values {
		b[(from+i)/8] |= byte(v) << ((from + i) % 8)
	}
}
