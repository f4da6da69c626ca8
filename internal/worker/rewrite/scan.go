package rewrite

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// readBytes is the size of a request for blocks. A scan holds one for each segment of a partition.
const readBytes = 512 << 10

// periodsOf returns the periods of a table. Overlapping periods are merged, because they may hold
// versions of the same row.
func periodsOf(manifest *pb.Manifest, table string) (merged []objstate.Period) {
	var all []objstate.Period
	for _, r := range checkpoint.References(manifest) {
		if r.Table == table {
			all = append(all, objstate.Period{Lo: base.Time(r.PeriodLo), Hi: base.Time(r.PeriodHi)})
		}
	}
	slices.SortFunc(all, func(a, b objstate.Period) int { return cmp.Compare(a.Lo, b.Lo) })
	for _, p := range slices.Compact(all) {
		if last := len(merged) - 1; last >= 0 && p.Lo < merged[last].Hi {
			merged[last].Hi = max(merged[last].Hi, p.Hi)
		} else {
			merged = append(merged, p)
		}
	}
	return merged
}

// scan yields the newest version of each row of a period in key order, without tombstones. Columns
// that a row lacks are null.
func (w *Rewriter) scan(ctx context.Context, manifest *pb.Manifest, table string, period objstate.Period,
	columns []string, yield func(*segment.Rows, int) error) error {
	for _, p := range checkpoint.Partitions(manifest) {
		var cursors []*segment.Cursor
		for _, r := range p.Refs {
			if r.Table != table || r.PeriodLo < int64(period.Lo) || r.PeriodHi > int64(period.Hi) {
				continue
			}
			o := manifest.Objects[r.Object]
			s, err := segment.Open(func(off, n int64) ([]byte, error) {
				return checkpoint.ReadRange(ctx, w.store.Bucket, o, r.Offset+off, n)
			}, r.Length, cmp.Or(r.Tail, segment.TailBytes(r.Length)))
			if err == nil {
				err = s.Identify(r.IndexCrc)
			}
			if err != nil {
				return fmt.Errorf("segment at offset %d of %s: %w", r.Offset, o.Key, err)
			}
			cursors = append(cursors, s.Cursor(projection(s.Schema(), columns), r.Lo, r.Hi, readBytes))
		}
		if len(cursors) == 0 {
			continue
		}
		err := segment.Merge(cursors, func(rows *segment.Rows, i int) error {
			if rows.Ops[i] == segment.Delete {
				return nil
			}
			return yield(rows, i)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func projection(stored segment.Schema, columns []string) segment.Schema {
	want := make(segment.Schema, len(columns))
	for i, name := range columns {
		want[i] = arrow.Field{Name: name, Type: types.Int64, Nullable: true}
		if k := slices.IndexFunc(stored, func(f arrow.Field) bool { return f.Name == name }); k >= 0 {
			want[i] = stored[k]
		}
	}
	return want
}

func cellAt(c *segment.Column, i int) (v evolve.Cell) {
	switch {
	case c.IsNull(i):
		v.Null = true
	case c.Floats != nil:
		v.Float = c.Floats[i]
	case c.Offsets != nil:
		v.Bytes = c.String(i)
	case c.Bools == nil:
		v.Int = c.Ints[i]
	case c.Bools[i]:
		v.Int = 1
	}
	return v
}

func appendCell(c *segment.Column, v evolve.Cell) {
	switch {
	case c.Floats != nil:
		c.Floats = append(c.Floats, v.Float)
	case c.Bools != nil:
		c.Bools = append(c.Bools, v.Int != 0)
	case c.Offsets != nil:
		c.Bytes = append(c.Bytes, v.Bytes...)
		c.Offsets = append(c.Offsets, uint32(len(c.Bytes)))
	default:
		c.Ints = append(c.Ints, v.Int)
	}
	if c.Valid != nil {
		c.Valid = append(c.Valid, true)
	}
}
