package rowstore

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// ViewRows returns the state view of a table whose rows start at column first. If a preceding
// column is a count of copies, the view includes it. Set timed if the rows expire with the
// watermark.
func ViewRows(t *pb.Table, first int, timed bool) (*operator.View, error) {
	return ViewFields(t, first, timed, func(field string) string { return field })
}

// ViewFields is like ViewRows, but shows each field under the name that nameOf returns, unless that is "".
func ViewFields(t *pb.Table, first int, timed bool, nameOf func(field string) string) (*operator.View, error) {
	rows, err := FromColumns(t.Columns[first:], first)
	if err != nil {
		return nil, err
	}
	k := rowView{Rows: rows, copies: columnNamed(t.Columns[:first], operator.CopiesColumn), timed: timed}
	v, columns := &operator.View{}, slices.Repeat([]int{-1}, len(rows.Fields))
	for i, f := range rows.Fields {
		if f.Name = nameOf(f.Name); f.Name != "" {
			columns[i], v.Values = len(v.Values), append(v.Values, f)
		}
	}
	rows.MapColumns(columns)
	k.shown = len(v.Values)
	if k.copies >= 0 {
		v.Values = append(v.Values, arrow.Field{Name: "copies", Type: types.Int64})
	}
	v.Rows = k
	return v, nil
}

// columnNamed returns the index of the column with the name of f, or -1.
func columnNamed(columns []*pb.Column, f arrow.Field) int {
	return slices.IndexFunc(columns, func(c *pb.Column) bool { return c.Name == f.Name })
}

// rowView decodes stored rows for a state view.
type rowView struct {
	*Rows
	shown  int // number of visible fields
	copies int // column with the count, or -1
	timed  bool
}

// ExpiredBefore implements RowView.
func (k rowView) ExpiredBefore(at operator.Instant) base.Time {
	if !k.timed || at.Watermark == base.NoTime {
		return base.NoTime
	}
	return objstate.ExpiredAt(at.Watermark, 0) + 1
}

// Live implements RowView.
func (k rowView) Live(suffix []byte, rows *segment.Rows, i int, at operator.Instant) bool {
	if k.timed && (len(suffix) < 8 || objstate.SuffixTime(suffix) <= objstate.ExpiredAt(at.Watermark, 0)) {
		return false
	}
	return k.copies < 0 || rows.Cols[k.copies].Ints[i] != 0
}

// Suffix implements RowView.
func (rowView) Suffix(any) []byte { return nil }

// Show implements RowView.
func (k rowView) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	k.AppendRow(b, col, rows.Cols, uint32(i))
	if k.copies >= 0 {
		b.AppendInt(col+k.shown, rows.Cols[k.copies].Ints[i])
	}
	return nil
}

// ViewLast returns the state view of a table that stores the time of each key's last row.
func ViewLast(t *pb.Table) (*operator.View, error) {
	s, err := operator.NewStoredTable(t)
	if err != nil {
		return nil, err
	}
	last := s.ColumnIndex(operator.LastColumn.Name)
	if last < 0 {
		return nil, base.WithKind(base.Corrupt,
			fmt.Errorf("column %q of table %q is missing", operator.LastColumn.Name, t.Name))
	}
	return &operator.View{
		Values: []arrow.Field{{Name: "last", Type: types.TimestampTZ, Nullable: true}},
		Rows:   operator.ValueRows{Cols: []int{last}, TTLs: []operator.TTLView{{Col: -1}}},
	}, nil
}
