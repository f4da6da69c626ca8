package changelog

import (
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// The source repeats the steps of a truncation until all lanes report its end in the same round. If
// a lane that has finished began another scan, that would take the least common multiple of their
// steps.
func TestATruncationEndsOnce(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "id", Type: types.Int64, Nullable: true}, {Name: changecodec.GapsColumn, Type: types.Binary, Nullable: true},
		{Name: connectors.OpColumn, Type: types.String, Nullable: true},
	}, nil)
	feed := optest.NewFeed(t, schema, 0)
	spec := &plan.Node{Name: "t", Kind: plan.KindNormalize, Normalize: &plan.NormalizeSpec{}}
	in := []operator.RowType{{Columns: schema, Key: []string{"id"}}}
	out, err := NormalizeKind{}.Bind(spec, in)
	if err != nil {
		t.Fatal(err)
	}
	op, err := NormalizeKind{}.Open(&operator.Node{Spec: spec, In: in, Out: out, Key: feed.KeyFields()},
		operator.Lane{Store: optest.NewDisk(t, feed.KeyFields()).Resume(), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	got := optest.NewTally(t, false)
	step := func(at []byte) (more bool) {
		b, reply := batch.New(nil, nil, 0, nil), make(chan bool, 1)
		b.Truncate, b.TruncateAt = reply, at
		if err := op.Batch(0, b, got); err != nil {
			t.Fatal(err)
		}
		return <-reply
	}
	rows := make([]optest.Row, 2*TruncateStep)
	for i := range rows {
		rows[i].Vals = []any{int64(i), nil, connectors.OpInsert}
	}
	for round := range 2 {
		if err := op.Batch(0, feed.Batch(rows, nil), got); err != nil || len(got.Rows) != len(rows) {
			t.Fatalf("round %d: the table has %d rows, want %d: %v", round, len(got.Rows), len(rows), err)
		}
		for more := step(changecodec.EncodeTime(base.NoTime)); more; {
			more = step(nil)
		}
		if len(got.Rows) > 0 {
			t.Fatalf("round %d: %d rows have survived", round, len(got.Rows))
		}
		if step(nil) {
			t.Fatalf("round %d: the truncation has begun again", round)
		}
	}
}
