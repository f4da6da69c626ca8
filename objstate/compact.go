package objstate

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Compaction describes a merge of segments.
type Compaction struct {
	// Inputs are the segments from oldest to newest. Of each, only the rows within its clip are
	// merged.
	Inputs []Ref
	// Bottom states that no older segment holds keys of this range. Deletes and expired rows can
	// then be dropped; otherwise older rows would reappear.
	Bottom bool
	// TTLs and Passed determine which rows have expired.
	TTLs   []TTL
	Clocks Clocks
	// Target is the size in bytes at which an output is closed, before the next hash32, and a new
	// one begins. If it is 0, there is a single output.
	Target int64
	// Limit is the size of an output at which the merge fails with ErrLargeKey; 0: none. A low
	// limit also makes the merge read its inputs in smaller pieces.
	Limit int64
}

// ErrLargeKey means that the rows of one key, which cannot be divided among outputs, do not fit into
// memory. The inputs remain valid.
var ErrLargeKey = errors.New("the rows of one key are too large to merge in memory")

// clip returns the smallest range that contains the clips of all inputs.
func (m Compaction) clip() rowkey.Range {
	c := m.Inputs[0].Bounds
	for _, r := range m.Inputs {
		c = rowkey.Range{Lo: min(c.Lo, r.Bounds.Lo), Hi: max(c.Hi, r.Bounds.Hi)}
	}
	return c
}

// Output describes a segment that a merge has written. The clips of a merge's outputs, in order,
// cover the range of the inputs' clips without gaps.
type Output struct {
	Bounds rowkey.Range
	Info   segment.Info
}

// Compact merges segments into one. The newest row of each key wins, and at the bottom deletes are
// dropped. The result has the columns of all inputs. If no rows are left, seg is empty.
func Compact(fetch Fetch, inputs []Ref, bottom bool) (seg []byte, info segment.Info, err error) {
	err = CompactTo(fetch, Compaction{Inputs: inputs, Bottom: bottom}, func(b []byte, o Output) error {
		seg, info = b, o.Info
		return nil
	})
	return seg, info, err
}

// CompactTo merges segments into one or more outputs. It passes each output to write as soon as it
// is full; write owns the bytes. At any time, memory holds the current output and up to m.Whole bytes of
// each input.
func CompactTo(fetch Fetch, m Compaction, write func(seg []byte, o Output) error) error {
	// Open all inputs first: the output has the union of their columns, and its keys have a fixed
	// width only if all inputs agree on it.
	w := outputs{target: m.Target, clip: m.clip(), write: write}
	segs := make([]*segment.Reader, len(m.Inputs))
	for i, r := range m.Inputs {
		seg, err := openRef(fetch, r, m.ReadSize())
		if err != nil {
			return fmt.Errorf("segment at offset %d of %s: %w", r.Offset, r.Object, err)
		}
		if w.schema = segment.Union(w.schema, seg.Schema()); i == 0 {
			w.width = seg.KeyWidth()
		} else if seg.KeyWidth() != w.width {
			w.width = 0
		}
		segs[i] = seg
	}
	cursors := make([]*segment.Cursor, len(m.Inputs))
	for i, r := range m.Inputs {
		cursors[i] = segs[i].Cursor(w.schema, r.Bounds.Lo, r.Bounds.Hi, m.ReadSize()/2)
	}
	w.expect = expected(segs, m.Inputs)
	expiry := newExpiry(w.schema, m.TTLs, m.Clocks)
	// Merge in runs of rows, not row by row, so that a block whose keys no other input overlaps can
	// be copied as it is stored.
	err := segment.MergeRuns(cursors, func(x segment.Run) error {
		if m.Limit > 0 && w.w != nil && int64(w.w.Len()) > m.Limit {
			return ErrLargeKey
		}
		if m.Bottom {
			return w.appendLive(x, expiry)
		}
		return w.append(x)
	})
	if err == nil {
		err = w.end(w.clip.Hi)
	}
	if err != nil {
		return fmt.Errorf("merge %d segments, the first of them in %s: %w", len(m.Inputs), m.Inputs[0].Object, err)
	}
	return nil
}

// expected estimates the size of the inputs' blocks that lie within their clips.
func expected(segs []*segment.Reader, inputs []Ref) (n int64) {
	for i, s := range segs {
		for _, b := range s.Blocks() {
			if inputs[i].Bounds.Contains(binary.BigEndian.Uint32(b.First)) {
				n += b.Length()
			}
		}
	}
	return n
}

// outputs writes rows, which must arrive in ascending order of key, as one or more segments.
type outputs struct {
	schema segment.Schema
	width  int
	target int64
	expect int64        // upper estimate of the bytes still to be written
	clip   rowkey.Range // range that is not covered by an output yet
	write  func([]byte, Output) error

	w    *segment.Writer // nil: no output is open
	last uint32          // hash32 of the last row
}

// appendLive appends the rows of a run that must be kept at the bottom: no deletes, and nothing
// that has expired.
func (o *outputs) appendLive(x segment.Run, e *expiry) error {
	dead := func(i int) bool { return x.Rows.Ops[i] == segment.Delete || e.expired(x.Rows, i) }
	for from, i := x.From, x.From; i <= x.To; i++ {
		if i < x.To && !dead(i) {
			continue
		}
		if i == x.To && from == x.From {
			return o.append(x) // all of it
		}
		if from < i {
			if err := o.append(segment.Run{Rows: x.Rows, From: from, To: i}); err != nil {
				return err
			}
		}
		from = i + 1
	}
	return nil
}

// append appends a run, and first closes the current output if that has reached its target size.
func (o *outputs) append(x segment.Run) error {
	if o.w != nil && o.target > 0 && int64(o.w.Len()) >= o.target {
		from := x.From
		// Rows of one hash32 must stay in one output, because clips separate outputs by hash.
		for x.From < x.To && o.hash(x, x.From) == o.last {
			x.From++
		}
		if from < x.From {
			if err := o.w.AppendRows(x.Rows, from, x.From); err != nil {
				return err
			}
			x = segment.Run{Rows: x.Rows, From: x.From, To: x.To}
		}
		if x.From == x.To {
			return nil
		}
		if err := o.end(uint64(o.hash(x, x.From))); err != nil {
			return err
		}
	}
	if o.w == nil {
		var err error
		if o.w, err = segment.NewWriter(nil, o.schema, o.width, segment.Options{Codec: segment.LZ4}); err != nil {
			return err
		}
		room := o.expect
		if o.target > 0 {
			room = min(room, o.target)
		}
		o.w.Reserve(int(room + room/16))
	}
	o.last = o.hash(x, x.To-1)
	return o.w.AppendRun(x)
}

func (o *outputs) hash(x segment.Run, i int) uint32 { return binary.BigEndian.Uint32(x.Rows.Key(i)) }

// end closes the current output, if there is one. Its clip ends before the given hash.
func (o *outputs) end(before uint64) error {
	if o.w == nil {
		return nil
	}
	seg, info, err := o.w.Finish()
	if err != nil {
		return err
	}
	clip := rowkey.Range{Lo: o.clip.Lo, Hi: before}
	o.expect = max(0, o.expect-info.Length)
	o.w, o.clip.Lo = nil, before
	return o.write(seg, Output{clip, info})
}

// CompactReadSize is the size up to which a merge reads a segment with a single request. Larger
// segments are read piece by piece.
const CompactReadSize = 1 << 20

// ReadSize returns CompactReadSize, or less if memory is short.
func (m Compaction) ReadSize() int64 {
	if m.Limit == 0 {
		return CompactReadSize
	}
	return min(CompactReadSize, m.Limit/96)
}

// openRef opens the segment that a reference names, for a merge.
func openRef(fetch Fetch, r Ref, whole int64) (*segment.Reader, error) {
	if r.Length <= whole {
		b, err := fetch.One(r.span(0, r.Length))
		if err != nil {
			return nil, err
		}
		if got := segment.Checksum(b); got != r.CRC {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("the checksum is %08x, want %08x", got, r.CRC))
		}
		return segment.OpenBytes(b)
	}
	return segment.Open(func(off, n int64) ([]byte, error) {
		if err := r.checkRange(off, n); err != nil {
			return nil, err
		}
		return fetch.One(r.span(off, n))
	}, r.Length, r.tail())
}
