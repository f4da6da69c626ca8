package operators

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// viewRows returns the view of a table that keeps the rows of a stream in its columns from first on. If
// first is not 0 and there is a column before it with the copies of a row, the view shows it too. dated
// rows belong to a time.
func viewRows(t *pb.Table, first int, dated bool) (*View, error) {
	rows, err := storedRowsOf(t.Columns[first:], first)
	if err != nil {
		return nil, err
	}
	k := shownRows{storedRows: rows, copies: -1, dated: dated}
	v := &View{}
	for _, f := range rows.fields {
		v.Values = append(v.Values, f.Field)
	}
	if first > 0 && t.Columns[first-1].Name == copiesColumn.Name {
		k.copies = first - 1
		v.Values = append(v.Values, arrow.Field{Name: "copies", Type: int64Type})
	}
	v.Rows = k
	return v, nil
}

// shownRows shows the rows of a stream that a table keeps.
type shownRows struct {
	*storedRows
	copies int // column with the number of equal rows; -1: none
	dated  bool
}

// Dead implements RowView.
func (k shownRows) Dead(at Instant) base.Time {
	if !k.dated || at.Low == base.NoTime {
		return base.NoTime
	}
	return objstate.GoneAt(at.Low, 0) + 1
}

// Live implements RowView.
func (k shownRows) Live(suffix []byte, rows *segment.Rows, i int, at Instant) bool {
	if k.dated && (len(suffix) < 8 || objstate.SuffixTime(suffix) <= objstate.GoneAt(at.Low, 0)) {
		return false
	}
	return k.copies < 0 || rows.Cols[k.copies].Ints[i] != 0
}

// Suffix implements RowView.
func (shownRows) Suffix(any) []byte { return nil }

// Show implements RowView.
func (k shownRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ Instant) error {
	k.show(b, col, rows, i)
	if k.copies >= 0 {
		b.AppendInt(col+len(k.fields), rows.Cols[k.copies].Ints[i])
	}
	return nil
}

// viewLast returns the view of the times at which keys have had their last row.
func viewLast(t *pb.Table) (*View, error) {
	s, err := storedOf(t)
	if err != nil {
		return nil, err
	}
	last := s.columnOf(lastColumn.Name)
	if last < 0 {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("column %q of table %q is missing", lastColumn.Name, t.Name))
	}
	return &View{
		Values: []arrow.Field{{Name: "last", Type: types.Timestamp, Nullable: true}},
		Rows:   valueRows{cols: []int{last}, ttls: []shownTTL{{col: -1}}},
	}, nil
}
