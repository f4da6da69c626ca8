package segment

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// Reader reads a segment. It is safe for concurrent use.
type Reader struct {
	get          func(off, n int64) ([]byte, error)
	schema       Schema
	rows         int
	keyWidth     int
	blocks       Index
	lasts        []uint32 // hash32 of each block's last key, stored densely for SeekBlock
	indexCRC     uint32
	filter       region
	cachedFilter Filter // set if the tail read by Open included the filter
}

// region is a checksummed byte range listed in the footer.
type region struct {
	off, n int64
	crc    uint32
}

// TailBytes returns how much to read from the end of a segment of the given size if Info.Tail is
// unknown. It is usually enough for the footer and the index, and for a small filter.
func TailBytes(size int64) int64 { return min(size, 64<<10+size/24) }

func corrupt(format string, args ...any) error {
	return base.Damaged(fmt.Errorf("segment: "+format, args...))
}

// guard converts a panic of the flatbuffers runtime, caused by malformed bytes, into an error.
func guard(name string, err *error) {
	if v := recover(); v != nil {
		*err = corrupt("%s is malformed: %v", name, v)
	}
}

// OpenBytes opens a segment that is in memory.
func OpenBytes(b []byte) (*Reader, error) {
	return Open(func(off, n int64) ([]byte, error) {
		if off < 0 || n < 0 || off+n > int64(len(b)) {
			return nil, corrupt("bytes %d to %d are out of bounds for size %d", off, off+n, len(b))
		}
		return b[off : off+n : off+n], nil
	}, int64(len(b)), TailBytes(int64(len(b))))
}

// Open opens a segment of the given size. get must return exactly n bytes at offset off.
//
// Open first reads the last tail bytes, and needs no other request if they include the index and
// footer. Info.Tail gives the exact number, and TailBytes an estimate.
func Open(get func(off, n int64) ([]byte, error), size, tail int64) (r *Reader, err error) {
	defer guard("the footer", &err)
	b, err := get(size-tail, tail)
	if err != nil {
		return nil, err
	}
	if len(b) < 10+len(magic) || string(b[len(b)-len(magic):]) != magic {
		return nil, corrupt("missing Arrow magic at the end of the file")
	}
	// Locate the footer from the end, and fetch it if the tail is too short.
	length := int64(binary.LittleEndian.Uint32(b[len(b)-len(magic)-4:]))
	rest := int64(len(b) - len(magic) - 4)
	if length > size-int64(len(magic))-4 {
		return nil, corrupt("footer length %d exceeds the segment size", length)
	}
	foot := b[max(0, rest-length):rest]
	if length > rest {
		if foot, err = get(size-int64(len(magic))-4-length, length); err != nil {
			return nil, err
		}
	}
	// The footer has no checksum in Arrow. Verify its metadata before using any of it.
	r = &Reader{get: get}
	meta := customMetadata(foot)
	if err := checkFooter(meta); err != nil {
		return nil, err
	}
	index, err := r.parseFooter(meta, size)
	if err != nil {
		return nil, err
	}
	// Keep the filter if the tail contains it. Otherwise Filter reads it when needed.
	from := size - int64(len(b))
	if r.filter.n > 0 && r.filter.off >= from {
		if r.cachedFilter, err = r.parseFilter(b[r.filter.off-from : r.filter.off-from+r.filter.n]); err != nil {
			return nil, err
		}
	}
	// The index is required. It is cloned, or it would keep the whole tail in memory.
	var raw []byte
	if index.off >= from {
		raw = b[index.off-from : index.off-from+index.n]
	} else if raw, err = get(index.off, index.n); err != nil {
		return nil, err
	}
	if got := crc32.Checksum(raw, castagnoli); got != index.crc {
		return nil, corrupt("index checksum is %08x, want %08x", got, index.crc)
	}
	r.indexCRC = index.crc
	return r, r.parseIndex(bytes.Clone(raw), size)
}

// Identify returns a Corrupt error if this is not the segment whose Info.IndexCRC is given. The
// checksums within a segment cannot show that it was replaced by another intact segment. The index
// can, because it holds the checksum of every block. An indexCRC of 0 is unknown, and always matches.
func (r *Reader) Identify(indexCRC uint32) error {
	if indexCRC != 0 && indexCRC != r.indexCRC {
		return corrupt("it was replaced by another segment: index checksum is %08x, want %08x", r.indexCRC, indexCRC)
	}
	return nil
}

// checkFooter verifies the format and the checksum of a footer's custom metadata.
func checkFooter(meta map[string]string) error {
	if f := meta["sabot.format"]; f != format {
		return corrupt("unsupported format %q: this version of Sabot reads only %q", f, format)
	}
	var entries [][2]string
	for _, name := range []string{
		"sabot.format", "sabot.rows", "sabot.columns", "sabot.key", "sabot.filter", "sabot.index",
	} {
		if v, ok := meta[name]; ok {
			entries = append(entries, [2]string{name, v})
		}
	}
	if want := fmt.Sprint(footerChecksum(entries)); meta["sabot.check"] != want {
		return corrupt("footer checksum is %s, want %s", want, meta["sabot.check"])
	}
	return nil
}

// parseFooter parses the footer's custom metadata and returns the position of the index.
func (r *Reader) parseFooter(meta map[string]string, size int64) (index region, err error) {
	parse := func(name string, to *region) bool {
		*to, err = parseRegion(meta[name])
		return err == nil && to.off >= 0 && to.n >= 0 && to.n <= size && to.off <= size-to.n
	}
	if !parse("sabot.index", &index) {
		return region{}, corrupt("footer has no valid index location")
	}
	if _, has := meta["sabot.filter"]; has {
		if !parse("sabot.filter", &r.filter) || r.filter.n == 0 || r.filter.n%filterBlock != 0 {
			return region{}, corrupt("footer has an invalid filter location")
		}
	}
	if r.rows, err = strconv.Atoi(meta["sabot.rows"]); err != nil {
		return region{}, corrupt("footer has no row count")
	}
	if r.keyWidth, err = strconv.Atoi(meta["sabot.key"]); err != nil {
		return region{}, corrupt("footer has no key width")
	}
	if r.schema, err = decodeSchema(meta["sabot.columns"]); err != nil {
		return region{}, corrupt("invalid schema: %w", err)
	}
	return index, nil
}

// parseRegion parses an offset, a length and a checksum, separated by commas.
func parseRegion(text string) (region, error) {
	offset, rest, _ := strings.Cut(text, ",")
	length, sum, _ := strings.Cut(rest, ",")
	off, offErr := strconv.ParseInt(offset, 10, 64)
	n, lengthErr := strconv.ParseInt(length, 10, 64)
	crc, sumErr := strconv.ParseUint(sum, 10, 32)
	return region{off, n, uint32(crc)}, cmp.Or(offErr, lengthErr, sumErr)
}

func (r *Reader) parseFilter(b []byte) (Filter, error) {
	if got := crc32.Checksum(b, castagnoli); got != r.filter.crc {
		return nil, corrupt("filter checksum is %08x, want %08x", got, r.filter.crc)
	}
	return Filter(bytes.Clone(b)), nil
}

// FilterBytes returns the size of the segment's filter, or 0 if it has none.
func (r *Reader) FilterBytes() int64 { return r.filter.n }

// Filter returns the segment's filter, or nil if it has none. It sends a request unless Open has
// read the filter already.
func (r *Reader) Filter() (Filter, error) {
	if r.cachedFilter != nil || r.filter.n == 0 {
		return r.cachedFilter, nil
	}
	b, err := r.get(r.filter.off, r.filter.n)
	if err != nil {
		return nil, err
	}
	return r.parseFilter(b)
}

// SmallFilterBytes returns the size of the result of SmallFilter.
func (r *Reader) SmallFilterBytes() int64 {
	if hasWideRows(r.filter.off, r.rows) && r.filter.n%(2*filterBlock) == 0 {
		return r.filter.n / 2
	}
	return r.filter.n
}

// SmallFilter takes the segment's filter f, and returns one with ten bits per hash.
func (r *Reader) SmallFilter(f Filter) Filter {
	if int64(len(f)) > r.SmallFilterBytes() {
		return f.halved()
	}
	return f
}

// WithoutFilter returns a Reader that shares the index of r, but does not keep its filter in memory.
func (r *Reader) WithoutFilter() *Reader {
	other := *r
	other.cachedFilter = nil
	return &other
}

// IndexBytes estimates the memory used by the Reader, excluding its filter.
func (r *Reader) IndexBytes() int64 {
	return int64(cap(r.blocks.stored) + 4*cap(r.blocks.starts) + 4*cap(r.lasts))
}

// WithSource returns a Reader that shares the index and the filter of r, but reads with another
// function; see Open.
func (r *Reader) WithSource(get func(off, n int64) ([]byte, error)) *Reader {
	other := *r
	other.get = get
	return &other
}

// KeyWidth returns the length of every key, or 0 if lengths differ.
func (r *Reader) KeyWidth() int { return r.keyWidth }

// parseIndex validates each entry, so that later reads can trust it. See the package documentation for the
// format. The Reader keeps b.
func (r *Reader) parseIndex(b []byte, size int64) error {
	if int64(len(b)) > math.MaxUint32 {
		return corrupt("the index has %d bytes", len(b))
	}
	var starts []uint32
	for at := 0; at < len(b); {
		starts = append(starts, uint32(at))
		at += entryHeader
		for range 2 { // the bounds
			if len(b)-at < 4 {
				return corrupt("truncated index")
			}
			n := int(binary.LittleEndian.Uint32(b[at:]))
			if n < 4 || n > len(b)-at-4 {
				return corrupt("truncated index")
			}
			at += 4 + n
		}
	}
	r.blocks = Index{b, slices.Clone(starts)} // without spare capacity
	r.lasts = make([]uint32, len(starts))
	total := 0
	for i, block := range r.blocks.All() {
		isInside := block.Offset >= 0 && block.Offset <= size && block.Length() <= size-block.Offset
		if !isInside || block.meta < 16 || block.Rows == 0 {
			return corrupt("index entry %d is out of bounds", i)
		}
		total += block.Rows
		r.lasts[i] = hash32(block.Last)
	}
	if total != r.rows {
		return corrupt("index has %d rows, but footer has %d", total, r.rows)
	}
	return nil
}

// Schema returns the value columns, which exclude key and op.
func (r *Reader) Schema() Schema { return r.schema }

// Rows returns the number of rows.
func (r *Reader) Rows() int { return r.rows }

// Blocks returns the block index.
func (r *Reader) Blocks() Index { return r.blocks }

// SeekBlock returns the first block, at or after b, whose last key has a hash32 of at least hash.
// It uses galloping search, which is fast if that block is close.
func (r *Reader) SeekBlock(hash uint32, b int) int {
	lasts := r.lasts[b:]
	end := 1
	for end < len(lasts) && lasts[end-1] < hash {
		end *= 2
	}
	from := end / 2
	i, _ := slices.BinarySearch(lasts[from:min(end, len(lasts))], hash)
	return b + from + i
}

// within returns the range of blocks that may contain hashes of [lo,hi).
func (r *Reader) within(lo, hi uint64) (from, to int) {
	from = sort.Search(len(r.lasts), func(i int) bool { return uint64(r.lasts[i]) >= lo })
	isBeyond := func(i int) bool { return uint64(hash32(r.blocks.First(from+i))) >= hi }
	return from, from + sort.Search(len(r.lasts)-from, isBeyond)
}
