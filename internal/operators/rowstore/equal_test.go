package rowstore

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// A computed null may have any value under it. Its retraction must still cancel its insert.
func TestSameRowIgnoresValuesUnderNulls(t *testing.T) {
	cols := []objstate.Column{{Ints: []int64{7, 0, 7}, Valid: []bool{false, false, true}}}
	if !SameRow(cols, 0, cols, 1, 0) {
		t.Error("two nulls differ")
	}
	if SameRow(cols, 0, cols, 2, 0) {
		t.Error("a null equals the value under it")
	}
}

// A packed row that was loaded from a segment must equal the same row from a batch. Otherwise an
// operator would retract it and insert it again after a restart.
func TestSameRowAfterReload(t *testing.T) {
	s := NewPacked([]arrow.Field{{Name: "n", Type: types.Int64}}, 1)
	table := NewBuffer(s.Spec("rows", operator.TimeColumn).Columns())
	table.Extend(2)
	s.Bind(randomColumns(s.Fields, 1))
	s.PutRow(table.Cols, 0, 0)
	table.Cols[1].SetRow(1, segment.NewPacking(s.Schema()).Append(nil, []segment.Column{{Ints: s.Input(0).Ints}}, 0))
	if !SameRow(table.Cols, 0, table.Cols, 1, 1) {
		t.Errorf("rows differ: %q", table.Cols[1].Strings)
	}
}
