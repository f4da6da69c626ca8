package view

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Index is a secondary index of a materialized view: all its rows, sorted by some of their columns. The key
// of a row begins with the results of AppendKey for these columns.
type Index struct {
	Name   string
	By     []plan.Order  // columns of the view's Schema
	Fields []arrow.Field // these columns
	// Ready reports whether the index has all rows. An index that an edit has added is built in the background.
	Ready bool
	// Unique is set by CREATE UNIQUE INDEX. The view may still gain rows that repeat the key of
	// another, and Duplicates counts them.
	Unique     bool
	Duplicates int64

	of        *Materialized
	table     *table
	partition *pb.Partition // has all rows; nil unless Ready
}

// IndexRange selects the rows of an index whose keys are at least Lo, and less than Hi unless that is empty.
type IndexRange struct {
	Lo, Hi  string
	Reverse bool // the last row comes first
}

// Indexes returns the secondary indexes of the view, in the order of their names. It returns none while the
// definition of the view is being built, or has failed.
func (m *Materialized) Indexes() (all []*Index) {
	if !m.hasOwnRows() {
		return nil
	}
	visible := m.table.published.Visible()
	for _, t := range m.snap.tables {
		if t.index == nil || t.indexed != m.table.Operator {
			continue
		}
		x := &Index{Name: t.index.Name, By: slices.Clone(t.index.By), of: m, table: t}
		for k, o := range x.By {
			i := slices.IndexFunc(visible, func(c plan.PublishedColumn) bool { return c.Stored == o.Column })
			x.By[k].Column, x.Fields = visible[i].Name, append(x.Fields, m.Schema.Field(i))
		}
		partitions := m.snap.partitions(t)
		if m.held != nil {
			partitions = m.held.Indexes[t.Operator].GetPartitions()
		}
		hash := uint64(rowkey.Hash32(rowkey.HashOf(x.streamKey())))
		i := slices.IndexFunc(partitions, func(p *pb.Partition) bool { return p.Lo <= hash && hash < p.Hi })
		if i >= 0 && !checkpoint.Building(m.snap.manifest, t.Operator) {
			x.Ready, x.partition = true, partitions[i]
		}
		if x.Unique = t.unique != nil; x.Unique && x.Ready {
			x.Duplicates, _ = checkpoint.Failing(checkpoint.OperatorOf(m.snap.manifest, t.unique.Name))
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b *Index) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (x *Index) streamKey() []byte { return rowkey.AppendInt64(nil, x.table.index.Key) }

// AppendKey appends the key that one of some values has in a column of By. The values must have the type of
// that column, apart from a length or a collation. Keys sort like the rows of the index, are equal for equal
// values, and none is a prefix of another. The key of null is the byte 0x00 or 0xff, with which no other begins.
func (x *Index) AppendKey(dst []byte, column int, values arrow.Array, row int) []byte {
	t, o := x.Fields[column].Type, x.By[column]
	if types.IsPadded(t) { // it has the same keys, and ignores the padding that a constant may have
		t = types.DeriveCollation(types.BlankPadded, t)
	}
	var v rowstore.Value // null
	if values.DataType().ID() != arrow.NULL && !values.IsNull(row) {
		v = rowstore.ValueOf(t, vector.ValueAt(values, row))
	}
	return rowstore.AppendSortKey(dst, t, v, o.Descending, o.NullsFirst)
}

// AppendKeyPrefix appends the bytes with which the keys of all strings with a prefix begin. The column
// must be sorted by the bytes of its values.
func (x *Index) AppendKeyPrefix(dst []byte, column int, prefix string) []byte {
	v := rowstore.ValueOf(types.String, types.Value{Bytes: prefix})
	dst = rowstore.AppendSortKey(dst, types.String, v, x.By[column].Descending, false)
	return dst[:len(dst)-2] // without the terminator
}

// firstBatchRows is the size of the first batch from an index. Sizes double, so that a reader that stops
// early has caused little work.
const firstBatchRows = 16

// Read iterates over the rows of disjoint ranges, one after the other, and each in the order of the index or
// in reverse. It is otherwise like Materialized.Scan. If the index is not Ready, the error is of kind Retry.
func (x *Index) Read(ctx context.Context, ranges []IndexRange, columns ...string) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		if !x.Ready {
			yield(nil, base.WithKind(base.Retry, fmt.Errorf("index %q of job %s is still being built", x.Name,
				x.of.snap.manifest.Job)))
			return
		}
		x.of.readTable(ctx, x.table, columns, func(r *rowReader) error {
			r.batchRows = firstBatchRows
			return r.ranges(ctx, x.partition, x.streamKey(), ranges)
		}, yield)
	}
}

// ranges adds the rows in some ranges of a stream key.
func (r *rowReader) ranges(ctx context.Context, meta *pb.Partition, key []byte, ranges []IndexRange) error {
	p, err := r.snap.readerOf(r.narrow, []*pb.Partition{meta}, r.view.segments, r.view.cachedReads().In(ctx))
	if err != nil {
		return err
	}
	wanted := make([]objstate.Range, len(ranges))
	for i, x := range ranges {
		wanted[i] = objstate.Range{Key: key, From: []byte(x.Lo), Descending: x.Reverse}
		if x.Hi != "" {
			wanted[i].To = []byte(x.Hi)
		}
	}
	var failure error
	err = p.reader.Ranges(wanted, func(_ []byte, rows *segment.Rows, i int) bool {
		failure = r.add(rows, i)
		return failure == nil
	})
	return cmp.Or(err, failure)
}
