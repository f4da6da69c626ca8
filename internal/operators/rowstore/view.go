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

// ViewRows returns the view of a table that keeps the rows of a stream in its columns from first on. If
// first is not 0 and there is a column before it with the copies of a row, the view shows it too. dated
// rows belong to a time.
func ViewRows(t *pb.Table, first int, dated bool) (*operator.View, error) {
	rows, err := FromColumns(t.Columns[first:], first)
	if err != nil {
		return nil, err
	}
	k := shownRows{Rows: rows, copies: -1, dated: dated}
	v := &operator.View{Values: slices.Clone(rows.Fields)}
	if first > 0 && t.Columns[first-1].Name == operator.CopiesColumn.Name {
		k.copies = first - 1
		v.Values = append(v.Values, arrow.Field{Name: "copies", Type: types.Int64})
	}
	v.Rows = k
	return v, nil
}

// shownRows shows the rows of a stream that a table keeps.
type shownRows struct {
	*Rows
	copies int // column with the number of equal rows; -1: none
	dated  bool
}

// ExpiredBefore implements RowView.
func (k shownRows) ExpiredBefore(at operator.Instant) base.Time {
	if !k.dated || at.Watermark == base.NoTime {
		return base.NoTime
	}
	return objstate.ExpiredAt(at.Watermark, 0) + 1
}

// Live implements RowView.
func (k shownRows) Live(suffix []byte, rows *segment.Rows, i int, at operator.Instant) bool {
	if k.dated && (len(suffix) < 8 || objstate.SuffixTime(suffix) <= objstate.ExpiredAt(at.Watermark, 0)) {
		return false
	}
	return k.copies < 0 || rows.Cols[k.copies].Ints[i] != 0
}

// Suffix implements RowView.
func (shownRows) Suffix(any) []byte { return nil }

// Show implements RowView.
func (k shownRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	k.AppendRow(b, col, rows.Cols, uint32(i))
	if k.copies >= 0 {
		b.AppendInt(col+len(k.Fields), rows.Cols[k.copies].Ints[i])
	}
	return nil
}

// ViewLast returns the view of the times at which keys have had their last row.
func ViewLast(t *pb.Table) (*operator.View, error) {
	s, err := operator.NewStoredTable(t)
	if err != nil {
		return nil, err
	}
	last := s.ColumnIndex(operator.LastColumn.Name)
	if last < 0 {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("column %q of table %q is missing", operator.LastColumn.Name, t.Name))
	}
	return &operator.View{
		Values: []arrow.Field{{Name: "last", Type: types.Timestamp, Nullable: true}},
		Rows:   operator.ValueRows{Cols: []int{last}, TTLs: []operator.TTLView{{Col: -1}}},
	}, nil
}
