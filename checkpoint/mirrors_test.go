package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestAnOutputWaitsForItsCopy(t *testing.T) {
	const copied, first, next = pb.TableCopy_COPIED, pb.TableCopy_FIRST_COPY, pb.TableCopy_NEXT_COPY
	for name, c := range map[string]struct {
		was              pb.TableCopy
		copying, partial bool
		bytes            int64
		held, closed     bool
	}{
		"following":                {was: copied},
		"a reader copies again":    {was: copied, copying: true, bytes: firstCopyPart, held: true},
		"a small first copy":       {was: first, copying: true, bytes: firstCopyPart - 1, held: true},
		"a large first copy":       {was: first, copying: true, bytes: firstCopyPart},
		"a complete copy":          {was: next, closed: true},
		"one within a transaction": {was: next, partial: true},
	} {
		t.Run(name, func(t *testing.T) {
			split := &pb.Split{Copy: c.was}
			own := &pb.Output{Sink: "shop.a.sink", Sections: []*pb.Section{{Length: c.bytes}}}
			other := &pb.Output{Sink: "shop.b.sink"}
			manifest := &pb.Manifest{Sources: []*pb.Source{{Name: "shop.a", Splits: []*pb.Split{split}}}, Outputs: []*pb.Output{own, other}}
			before := copiesBySink(manifest)
			split.Copy = copyAfter(split.Copy, c.copying)
			holdCopies(manifest, before, unfinishedInput{inTransaction: c.partial})
			if own.Copying != c.held || own.Closed != c.closed || other.Copying || other.Closed {
				t.Errorf("the outputs are %v", manifest.Outputs)
			}
		})
	}
}
