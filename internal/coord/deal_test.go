package coord

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestTasksGetSplitsByLag(t *testing.T) {
	source, keyed := []uint32{0}, []uint32{1}
	manifest := &pb.Manifest{
		Groups:  []*pb.Group{{Id: 0, Stages: keyed}, {Id: 1, Stages: source}, {Id: 2, Stages: source}},
		Sources: []*pb.Source{{Name: "s", Splits: []*pb.Split{{Id: "a"}, {Id: "b"}, {Id: "c"}, {Id: "d"}}}},
	}
	dealByLag(manifest, []SplitStatus{
		{Source: "s", ID: "a", LagRows: 10},
		{Source: "s", ID: "b", LagRows: 900},
		{Source: "s", ID: "c", LagRows: -1},
		{Source: "s", ID: "d", LagRows: 500},
	})
	var got []uint32
	for _, s := range manifest.Sources[0].Splits {
		got = append(got, s.Group)
	}
	if want := []uint32{2, 1, 2, 2}; !slices.Equal(got, want) {
		t.Errorf("the splits have groups %v, want %v", got, want)
	}
}
