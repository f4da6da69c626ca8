package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	flatbuffers "github.com/google/flatbuffers/go"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Options configures the encoding of a segment.
type Options struct {
	Codec     Codec
	BlockRows int // maximum rows per block; if 0, derived from BlockBytes
	// BlockBytes is the target uncompressed block size, 8 KiB by default. A point lookup reads a
	// whole block.
	BlockBytes int
	Bounds     []uint32 // first hash32 of each partition, ascending: no block spans two partitions
	NoFilter   bool     // omit the bloom filter
	// ShortLived marks a segment that will soon be compacted. A buffer is then compressed only if
	// that saves a third of it, or half for string data.
	ShortLived bool
}

// Limits of a block, unless Options.BlockRows is set. Wide rows get larger blocks, which keeps the
// index small. But a range read holds a block of each level, so these must not be large either.
const (
	defaultBlockBytes = 8 << 10
	minBlockRows      = 32 // unless they exceed minRowsBytes
	minRowsBytes      = 32 << 10
	maxBlockRows      = 4096
)

// Info describes an encoded segment.
type Info struct {
	Rows             int
	Retractions      int // merge operands with a negative count
	Length           int64
	Tail             int64  // total bytes of bloom filter, index and footer
	CRC              uint32 // CRC32C of the whole segment
	IndexCRC         uint32 // see Reader.Identify
	MinHash, MaxHash uint32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	magic  = "ARROW1"
	format = "2"
)

// Encode appends a segment to dst that holds the rows of r selected by order, which comes from
// Sort. The zero Order selects all rows, whose keys must then be strictly ascending. r must not be
// empty.
func Encode(dst []byte, schema Schema, r *Rows, order Order, o Options) ([]byte, Info, error) {
	if len(schema) != r.columns() || r.Len() == 0 {
		return nil, Info{}, fmt.Errorf("cannot encode %d rows with %d columns for a schema of %d columns",
			r.Len(), r.columns(), len(schema))
	}
	if order.Rows == nil {
		var err error
		if order, err = inOrder(r); err != nil {
			return nil, Info{}, err
		}
	}
	if o.BlockRows == 0 {
		o.BlockRows = rowsPerBlock(o.BlockBytes, order.rowBytes)
	}
	w, err := NewWriter(dst, schema, order.keyWidth, o)
	if err != nil {
		return nil, Info{}, err
	}
	w.expected = len(order.Rows)
	for lo := 0; lo < len(order.Rows); {
		hi := w.blockEnd(order.Hashes, lo)
		some := order.slice(lo, hi)
		if err := w.block(r, some.Rows, some.keys); err != nil {
			return nil, Info{}, err
		}
		lo = hi
	}
	w.hashes = slices.Compact(append(uncleared.WithCap[uint32](len(order.Hashes)), order.Hashes...))
	return w.Finish()
}

// rowsPerBlock returns the number of rows of rowBytes each that fill a block of blockBytes.
func rowsPerBlock(blockBytes int, rowBytes int64) int {
	if blockBytes == 0 {
		blockBytes = defaultBlockBytes
	}
	rowBytes = max(1, rowBytes)
	least := max(1, min(minBlockRows, minRowsBytes/rowBytes))
	return int(min(max(int64(blockBytes)/rowBytes, least), maxBlockRows))
}

// Writer writes a segment block by block.
type Writer struct {
	schema   Schema
	columns  string // schema as JSON
	o        Options
	dst      []byte
	base     int    // start of the segment in dst
	crc      uint32 // checksum of dst[base:summed]
	summed   int
	keyWidth int
	c        compressor
	fb       *flatbuffers.Builder
	blocks   []BlockInfo
	hashes   []uint32 // distinct hash32s, ascending
	rows     int
	expected int      // total number of rows, or 0 if unknown
	pending  *Rows    // appended rows that are not in a block yet
	left     int      // rows that can be appended before the size of pending must be measured again
	meta     []byte   // metadata of the last block
	buffers  [][2]int // offset and length of each buffer in the last block
	values   []string // scratch: the strings of one column of a block

	retractions int // see Info
}

// NewWriter returns a Writer that appends a segment to dst. KeyWidth is the length of every key, or
// 0 if lengths may differ.
func NewWriter(dst []byte, schema Schema, keyWidth int, o Options) (*Writer, error) {
	columns, err := encodeSchema(schema)
	if err != nil {
		return nil, err
	}
	w := &Writer{
		schema:   schema,
		columns:  columns,
		o:        o,
		base:     len(dst),
		summed:   len(dst),
		keyWidth: keyWidth,
		c:        compressor{codec: o.Codec},
		fb:       flatbuffers.NewBuilder(2 << 10),
	}
	dst = append(dst, magic+"\x00\x00"...)
	w.dst = message(w.fb, dst, headerSchema, schemaTable(w.fb, schema, keyWidth), 0)
	return w, nil
}

// Len returns the number of bytes written so far.
func (w *Writer) Len() int { return len(w.dst) - w.base }

// Rows returns the number of rows appended so far.
func (w *Writer) Rows() int {
	if w.pending != nil {
		return w.rows + w.pending.Len()
	}
	return w.rows
}

// Finish completes the segment and returns dst with it.
func (w *Writer) Finish() ([]byte, Info, error) {
	if err := w.flush(); err != nil {
		return nil, Info{}, err
	}
	if w.rows == 0 {
		return nil, Info{}, errors.New("the segment has no rows")
	}
	// An end-of-stream marker follows the last block, for readers of the Arrow stream format.
	dst := append(w.dst, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0)
	body := len(dst)
	meta := [][2]string{
		{"sabot.format", format},
		{"sabot.rows", fmt.Sprint(w.rows)},
		{"sabot.columns", w.columns},
		{"sabot.key", fmt.Sprint(w.keyWidth)},
	}
	// Readers fetch ranges and cannot verify the segment's checksum, so each region has its own.
	region := func(name string, from int) {
		sum := crc32.Checksum(dst[from:], castagnoli)
		meta = append(meta, [2]string{name, fmt.Sprintf("%d,%d,%d", from-w.base, len(dst)-from, sum)})
	}
	// The filter and the index come last, next to the footer, so that one request reads them all.
	if !w.o.NoFilter {
		f := newFilter(len(w.hashes))
		if hasWideRows(int64(body-w.base), w.rows) {
			f = make(Filter, 2*len(f))
		}
		f.addAll(w.hashes)
		at := len(dst)
		dst = append(dst, f...)
		region("sabot.filter", at)
	}
	at := len(dst)
	w.shortenLast(nil)
	for _, b := range w.blocks {
		dst = b.append(dst)
	}
	region("sabot.index", at)
	indexCRC := Checksum(dst[at:])
	// This entry must be last, because it protects the offsets and checksums recorded above.
	meta = append(meta, [2]string{"sabot.check", fmt.Sprint(footerChecksum(meta))})
	w.fb.Reset()
	foot := footer(w.fb, w.schema, w.keyWidth, w.blocks, meta)
	dst = append(dst, foot...)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(foot)))
	dst = append(dst, magic...)
	return dst, Info{
		Rows:     w.rows,
		Length:   int64(len(dst) - w.base),
		Tail:     int64(len(dst) - body),
		CRC:      crc32.Update(w.crc, castagnoli, dst[w.summed:]),
		IndexCRC: indexCRC,
		MinHash:  w.hashes[0],
		MaxHash:  w.hashes[len(w.hashes)-1],

		Retractions: w.retractions,
	}, nil
}

// footerChecksum returns the checksum of a footer's custom metadata.
func footerChecksum(meta [][2]string) uint32 {
	text := make([]byte, 0, 1<<10)
	for _, m := range meta {
		text = append(append(text, m[0]...), '=')
		text = append(append(text, m[1]...), '\n')
	}
	return Checksum(text)
}

func hash32(key []byte) uint32 { return binary.BigEndian.Uint32(key) }

// inOrder returns the identity order, after verifying that the keys are strictly ascending.
func inOrder(r *Rows) (Order, error) {
	o := newOrder(r, r.Len())
	var last []byte
	for i := range o.Rows {
		k := r.Key(i)
		if len(k) < 4 {
			return Order{}, fmt.Errorf("key %d has %d bytes, but every key begins with a hash of 4 bytes", i, len(k))
		}
		if i > 0 && !less(last, k) {
			return Order{}, fmt.Errorf("keys are not in ascending order: %x comes after %x", k, last)
		}
		o.Rows[i], o.Hashes[i], last = uint32(i), hash32(k), k
	}
	o.keys = keyList{r.KeyOffsets, r.KeyBytes}
	return o, nil
}

// KeyWidth returns the length of all keys, or 0 if lengths differ. r must not be empty.
func (r *Rows) KeyWidth() int {
	width := r.KeyOffsets[1]
	for i, end := range r.KeyOffsets {
		if end != uint32(i)*width {
			return 0
		}
	}
	return int(width)
}

// less compares two keys. The leading hash32 almost always decides.
func less(a, b []byte) bool {
	if x, y := hash32(a), hash32(b); x != y {
		return x < y
	}
	return bytes.Compare(a, b) < 0
}

// blockEnd returns the end of the block that begins at row lo, given the hash32s of all rows: after
// BlockRows rows, or at the next partition boundary.
func (w *Writer) blockEnd(hashes []uint32, lo int) int {
	hi := min(lo+w.o.BlockRows, len(hashes))
	for _, bound := range w.o.Bounds {
		if bound > hashes[lo] {
			n, _ := slices.BinarySearch(hashes[lo:hi], bound)
			return lo + n
		}
	}
	return hi
}

// block appends the selected rows of r, with their keys, as a record batch. A nil rows selects all.
func (w *Writer) block(r *Rows, rows []uint32, keys keyList) error {
	n := len(keys.offsets) - 1
	// The metadata precedes the buffers but depends on their sizes. Its length rarely changes
	// between blocks, so leave a gap of the previous length and write the buffers after it.
	start, gap := len(w.dst), len(w.meta)
	w.grow(gap)
	w.dst = w.dst[:start+gap]
	buffers := w.buffers[:0]
	add := func(raw []byte, divisor int) { // compresses a buffer and pads it to 8 bytes, as Arrow requires
		w.grow(len(raw) + bufferOverhead)
		from := len(w.dst)
		w.dst = w.c.append(w.dst, raw, len(buffers), divisor)
		buffers = append(buffers, [2]int{from - start - gap, len(w.dst) - from})
		w.dst = padded(w.dst, len(w.dst)-start-gap)
	}
	nulls, err := w.keysAndOps(r, rows, keys, add)
	if err != nil {
		return err
	}
	for i := range r.Cols {
		if r.Packing != nil && i == len(r.Cols)-1 {
			nulls = append(nulls, w.packed(r.Packing, &r.Cols[i], rows, add)...)
			break
		}
		nulls = append(nulls, w.column(&r.Cols[i], types.LayoutOf(w.schema[i].Type), rows, add))
	}
	w.buffers = buffers
	body := len(w.dst) - start - gap
	// Fill the gap, moving the buffers if its length was wrong.
	w.fb.Reset()
	w.meta = message(w.fb, w.meta[:0], headerBatch, batchTable(w.fb, n, nulls, buffers, w.o.Codec), body)
	if len(w.meta) != gap {
		w.dst = slices.Replace(w.dst, start, start+gap, w.meta...)
	}
	copy(w.dst[start:], w.meta)
	w.addBlock(BlockInfo{
		Offset: int64(start - w.base),
		Rows:   n,
		meta:   uint32(len(w.meta)),
		body:   uint32(body),
		crc:    crc32.Checksum(w.dst[start:], castagnoli),
	}, keys.at(0), keys.at(n-1))
	w.updateChecksum()
	return nil
}

// updateChecksum adds the latest block to the segment's checksum while it is still in the CPU
// cache.
func (w *Writer) updateChecksum() {
	w.crc, w.summed = crc32.Update(w.crc, castagnoli, w.dst[w.summed:]), len(w.dst)
}

// grow ensures capacity for n more bytes. If the total row count is known, it extrapolates the
// final size. Otherwise it doubles, because append grows large slices by only a quarter and would
// copy each byte about five times.
func (w *Writer) grow(n int) {
	if cap(w.dst)-len(w.dst) >= n {
		return
	}
	// A small checkpoint writes a segment of a few rows for each table that it has touched, so the
	// spare capacity must start small.
	least := len(w.dst) + n + min(max(len(w.dst), 3<<10), 64<<10)
	size := max(2*cap(w.dst), least)
	if w.rows > 0 && w.expected > 0 {
		each := w.Len()/w.rows + 3 // plus the row's bits in the bloom filter
		size = least + each*(w.expected-w.rows)*33/32
	}
	w.dst = append(uncleared.WithCap[byte](size), w.dst...)
}

// bufferOverhead is an upper bound on the header and padding of a buffer.
const bufferOverhead = 64

// buffer returns n uninitialized bytes in which to build the next buffer. If the buffer stays
// uncompressed, it needs no further copy.
func (w *Writer) buffer(n int) []byte {
	w.grow(n + bufferOverhead)
	return w.c.rawSpace(w.dst, n)
}

// Checksum returns the CRC32C of b. For a whole segment, it equals Info.CRC.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }
