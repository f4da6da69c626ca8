package changecodec

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// A job that only counts the rows of a table without a key reads no column.
func TestAttachToRowsWithoutColumns(t *testing.T) {
	table := arrow.NewSchema(nil, nil)
	all := Layout{Gaps: true, Versions: true}
	gaps := connectors.Gaps{Omitted: []int{2}, Invalid: []connectors.Invalid{{Columns: []string{"a b"}, Reason: "NaN"},
		{Reason: "no time", Raw: "{}"}}}
	chunk := connectors.Chunk{Rows: array.NewRecordBatch(table, nil, 2)}
	chunk.Changes.Add(connectors.OpDelete, connectors.Gaps{})
	chunk.Changes.Add(connectors.OpInsert, gaps)
	chunk.Changes.Truncate(1)
	if err := Attach(&chunk, Layout{Gaps: true}); err == nil {
		t.Fatal("a row without a change is accepted")
	}
	chunk.Changes.Add(connectors.OpUpdate, gaps)
	chunk.Changes.Versions = []connectors.ChangeVersion{{Millis: 1}, {Millis: 2}}
	if err := Attach(&chunk, all); err != nil {
		t.Fatal(err)
	}
	defer chunk.Rows.Release()
	if want, err := AddColumns(table, all); err != nil || !want.Equal(chunk.Rows.Schema()) || !WithoutColumns(want).Equal(table) {
		t.Fatalf("the columns are %v, want %v (%v)", chunk.Rows.Schema(), want, err)
	}
	version, _ := connectors.ParseChangeVersion(chunk.Rows.Column(1).(*array.Binary).Value(1))
	op, got := chunk.Rows.Column(2).ValueStr(1), GapsAt(chunk.Rows.Column(0).(*array.Binary), 1)
	if diff := cmp.Diff(gaps, got); diff != "" || op != connectors.OpUpdate || version.Millis != 2 {
		t.Errorf("the second change is %s at %v, with the gaps (-want +got):\n%s", op, version, diff)
	}
	if first := chunk.Rows.Column(2).ValueStr(0); first != connectors.OpDelete || chunk.Rows.Column(0).IsValid(0) {
		t.Errorf("the first change is %q", first)
	}
}
