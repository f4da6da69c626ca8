package checkpoint

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestTargetEntries(t *testing.T) {
	for lanes, want := range map[int]int{1: 8, 2: 8, 3: 16, 4: 16, 8: 32, 10: 64, 16: 32, 31: 256, 32: 32, 256: 256} {
		if got := TargetEntries(lanes); got != want {
			t.Errorf("%d lanes: %d entries, want %d", lanes, got, want)
		}
	}
}

// References and requests follow the entries, so a small job pays nothing for many partitions.
func TestSmallJobHasTheEntriesOfEightPartitions(t *testing.T) {
	for lanes := 1; lanes <= 2; lanes++ {
		got := NewStage(1, 1024, TargetEntries(lanes)).Partitions
		if !slices.EqualFunc(got, EvenPartitions(8), func(a, b *pb.Partition) bool { return proto.Equal(a, b) }) {
			t.Errorf("%d lanes have the entries %v", lanes, got)
		}
	}
}

// After any change of the number of lanes, no lane has much more than an even share of the
// partitions, and entries are only split or only merged.
func TestFitKeepsLanesBalanced(t *testing.T) {
	const partitions = 1024
	for before := 1; before <= 70; before++ {
		for lanes := 1; lanes <= 70; lanes++ {
			st := NewStage(1, partitions, TargetEntries(before))
			fewer := st.Partitions
			Fit(&pb.Manifest{Stages: []*pb.Stage{st}}, TargetEntries(lanes))
			more := st.Partitions
			if len(more) < len(fewer) {
				fewer, more = more, fewer
			}
			for i, p := range fewer {
				if more[i*len(more)/len(fewer)].Lo != p.Lo {
					t.Fatalf("from %d to %d lanes: the bound %d has moved", before, lanes, p.Lo)
				}
			}
			n := len(st.Partitions)
			if busiest := (n + lanes - 1) / lanes; 5*busiest*lanes > 6*n || CountOf(st) != partitions {
				t.Fatalf("from %d to %d lanes: a lane has %d of %d entries for %d partitions",
					before, lanes, busiest, n, CountOf(st))
			}
		}
	}
}
