package objstate

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Compaction describes the inputs and limits of one compaction.
type Compaction struct {
	// Inputs lists the segments from oldest to newest. Rows outside an input's bounds are ignored.
	Inputs []Ref
	// Bottom is set if no older segment holds keys in this range. Only a bottommost compaction may
	// drop tombstones and expired rows; in any other, they still shadow older versions.
	Bottom bool
	// TTLs and Clocks determine which rows have expired.
	TTLs   []TTL
	Clocks Clocks
	// Target is the target size of an output in bytes. Outputs are split between two hash32 values, unless
	// one key makes an output twice as large. If Target is 0, there is a single output.
	Target int64
	// Reserve, if set, is called with the bytes that are about to be allocated for large rows. The
	// merge holds a version of such a row for each input. An error ends the compaction.
	Reserve func(bytes int64) error
}

// reserveOutput precedes the appending of a run. The writer copies its rows, and then encodes them.
func (m Compaction) reserveOutput(x segment.Run) error {
	if m.Reserve == nil {
		return nil
	}
	if bytes := x.Rows.Bytes(); bytes >= segment.LargeBlock {
		return m.Reserve(2 * bytes)
	}
	return nil
}

// bounds returns the smallest hash range that covers all inputs.
func (m Compaction) bounds() rowkey.Range {
	c := m.Inputs[0].Bounds
	for _, r := range m.Inputs {
		c = rowkey.Range{Lo: min(c.Lo, r.Bounds.Lo), Hi: max(c.Hi, r.Bounds.Hi)}
	}
	return c
}

// Output describes a segment written by a compaction. The bounds of consecutive outputs are
// adjacent, and together cover the bounds of the inputs.
type Output struct {
	Bounds rowkey.Range
	Info   segment.Info
	// Continues is set if the output starts in the middle of a hash32. Its bounds then overlap those of the
	// previous output by that one value, but no row is in both.
	Continues bool
}

// Compact merges segments into one, keeping the newest version of each row. If bottom is set, it
// drops tombstones. The result has the union of the inputs' columns, and is empty if no rows
// remain.
func Compact(fetch Fetch, inputs []Ref, bottom bool) (seg []byte, info segment.Info, err error) {
	err = CompactTo(fetch, Compaction{Inputs: inputs, Bottom: bottom}, func(b []byte, o Output) error {
		seg, info = b, o.Info
		return nil
	})
	return seg, info, err
}

// CompactTo runs one compaction like Merges.Compact, but reads nothing ahead, so that it calls fetch only on
// the caller's goroutine. It suits segments that are in memory.
func CompactTo(fetch Fetch, c Compaction, write func(seg []byte, o Output) error) error {
	ctx := readahead.WithBudget(context.Background(), readahead.NewBudget(0))
	download := func(_ context.Context, spans []Span) ([][]byte, error) { return fetch(spans) }
	merges := NewMerges(ctx, download, [][]Ref{c.Inputs}, CompactReadSize)
	defer merges.Close()
	return merges.Compact(0, c, write)
}

// Compact runs merge i, whose segments must be c.Inputs, as a streaming k-way merge. It passes each finished
// output to write, which takes ownership of the bytes. Apart from the blocks read ahead, it holds one output and
// one request for each input that overlaps the current key.
func (m *Merges) Compact(i int, c Compaction, write func(seg []byte, o Output) error) error {
	merge, err := m.begin(i)
	if err != nil {
		return err
	}
	// The output has the union of the inputs' columns, and its keys have a fixed width only if all inputs
	// agree on it.
	w := outputWriter{target: c.Target, bounds: c.bounds(), write: write, width: merge.segments[0].KeyWidth()}
	for _, seg := range merge.segments {
		w.schema = segment.Union(w.schema, seg.Schema())
		if seg.KeyWidth() != w.width {
			w.width = 0
		}
	}
	w.expect = inputBytes(merge.segments, c.Inputs)
	expiry := newTTLFilter(w.schema, c.TTLs, c.Clocks)
	cursors := merge.cursors(w.schema)
	for _, cursor := range cursors {
		cursor.SetReserve(c.Reserve)
	}
	// Merge runs of rows, so that a block that overlaps no other input is copied without being
	// encoded again.
	err = segment.MergeRuns(cursors, func(x segment.Run) error {
		if err := c.reserveOutput(x); err != nil {
			return err
		}
		if c.Bottom {
			return w.appendLive(x, expiry)
		}
		return w.append(x)
	})
	if err == nil {
		err = w.finish(w.bounds.Hi)
	}
	if err != nil {
		return fmt.Errorf("compact %d segments starting with %s: %w", len(c.Inputs), c.Inputs[0].Object, err)
	}
	return nil
}

// inputBytes estimates the size of the input blocks that lie within their bounds.
func inputBytes(segs []*segment.Reader, inputs []Ref) (n int64) {
	for i, s := range segs {
		for _, b := range s.Blocks().All() {
			if inputs[i].Bounds.Contains(binary.BigEndian.Uint32(b.First)) {
				n += b.Length()
			}
		}
	}
	return n
}

// outputWriter splits a sorted stream of rows into segments of the target size.
type outputWriter struct {
	schema segment.Schema
	width  int
	target int64
	expect int64        // upper estimate of the bytes still to be written
	bounds rowkey.Range // range not yet covered by an output
	write  func([]byte, Output) error

	w         *segment.Writer // nil if no output is open
	last      uint32          // hash32 of the last row
	continues bool            // see Output.Continues
}

// appendLive appends a run without its tombstones and expired rows.
func (o *outputWriter) appendLive(x segment.Run, e *ttlFilter) error {
	dead := func(i int) bool { return x.Rows.Ops[i] == segment.Delete || e.expired(x.Rows, i) }
	for from, i := x.From, x.From; i <= x.To; i++ {
		if i < x.To && !dead(i) {
			continue
		}
		if i == x.To && from == x.From {
			return o.append(x) // nothing was dropped, so the block can still be copied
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

// append appends a run. If the current output has reached the target size, it starts a new one.
func (o *outputWriter) append(x segment.Run) error {
	// An output is built in memory, so a large key must span several.
	if o.w != nil && o.target > 0 && int64(o.w.Len()) >= 2*o.target && o.hash(x, x.From) == o.last {
		if err := o.finish(uint64(o.last) + 1); err != nil {
			return err
		}
		o.bounds.Lo, o.continues = uint64(o.last), true
	}
	if o.w != nil && o.target > 0 && int64(o.w.Len()) >= o.target {
		from := x.From
		// Bounds are hash ranges, so a lookup reads only one output if it has all rows with its hash32.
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
		if err := o.finish(uint64(o.hash(x, x.From))); err != nil {
			return err
		}
	}
	// Open outputs lazily, so that none is empty, and preallocate to avoid copying while they grow.
	if o.w == nil {
		var err error
		if o.w, err = segment.NewWriter(nil, o.schema, o.width, segment.Options{Codec: segment.LZ4}); err != nil {
			return err
		}
		capacity := o.expect
		if o.target > 0 {
			capacity = min(capacity, o.target)
		}
		o.w.Reserve(int(capacity + capacity/16))
	}
	o.last = o.hash(x, x.To-1)
	return o.w.AppendRun(x)
}

func (o *outputWriter) hash(x segment.Run, i int) uint32 {
	return binary.BigEndian.Uint32(x.Rows.Key(i))
}

// finish closes the current output, if any, with the given exclusive upper bound.
func (o *outputWriter) finish(before uint64) error {
	if o.w == nil {
		return nil
	}
	seg, info, err := o.w.Finish()
	if err != nil {
		return err
	}
	out := Output{Bounds: rowkey.Range{Lo: o.bounds.Lo, Hi: before}, Info: info, Continues: o.continues}
	o.expect = max(0, o.expect-info.Length)
	o.w, o.bounds.Lo, o.continues = nil, before, false
	return o.write(seg, out)
}

// CompactReadSize is the size in bytes up to which a compaction reads a segment in one request.
// Larger segments are streamed.
const CompactReadSize = 1 << 20
