package lane

import (
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

var stringSchema = arrow.NewSchema([]arrow.Field{
	{Name: "n", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "s", Type: arrow.BinaryTypes.String},
}, nil)

func stringRow(text []byte) *batch.Batch {
	b := batch.NewBuilder(stringSchema)
	b.AppendInt(0, 1)
	b.AppendBytes(1, text)
	return batch.New(stringSchema, b.Build(), 1, nil)
}

// Many output rows of one snapshot are divided among several sections.
func TestLargeOutputHasSeveralSections(t *testing.T) {
	var batches []*batch.Batch
	for range 9 {
		batches = append(batches, stringRow(make([]byte, 5<<20)))
	}
	rows := &pendingRows{slot: OutputSlot{Sink: "out", Range: "all"}, schema: stringSchema, batches: batches, n: 9, bytes: 45 << 20}
	e, err := (&Snapshot{parts: []*part{{rows: []*pendingRows{rows}}}}).Encode(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var counts []int64
	for _, o := range e.Outputs {
		counts = append(counts, o.Rows)
	}
	if !slices.Equal(counts, []int64{4, 4, 1}) {
		t.Errorf("sections of %v rows, want 4, 4 and 1 of 5 MiB each", counts)
	}
}
