package run

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// Earlier versions committed a file's time columns without converting their unit.
func TestCommittedTimeColumnsAreCanonical(t *testing.T) {
	stored := arrow.NewSchema([]arrow.Field{
		{Name: "ms", Type: arrow.FixedWidthTypes.Time32ms},
		{Name: "ns", Type: arrow.FixedWidthTypes.Time64ns},
	}, nil)
	manifest := &pb.Manifest{Sources: []*pb.Source{{Name: "in", Schema: pack.EncodeSchema(stored)}}}
	differ, err := changedColumnTypes(manifest, map[string]*arrow.Schema{"in": batch.NormalizeSchema(stored)})
	if err != nil || len(differ) > 0 {
		t.Errorf("an unchanged file has the changes %q and the error %v", differ, err)
	}
}
