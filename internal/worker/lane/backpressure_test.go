package lane

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstate"
)

// Sources wait while other groups have too much to read of their own group's rows. Rows of other
// groups do not matter.
func TestBackpressureFromUnreadRows(t *testing.T) {
	r := backpressure{memory: (*objstate.Memory)(nil), limit: 100}
	manifest := func(own, others int64) *pb.Manifest {
		return &pb.Manifest{Exchanges: []*pb.Exchange{
			{Group: 1, Blocks: []*pb.Block{{Length: own / 2}, {Length: own - own/2}}},
			{Group: 2, Blocks: []*pb.Block{{Length: others}}},
		}}
	}
	for _, step := range []struct {
		own, others     int64
		blocked, resume bool
	}{
		{100, 1000, false, false},
		{101, 0, true, false},
		{500, 0, true, false},
		{100, 500, false, true},
		{0, 0, false, false},
	} {
		resume := r.updateUnread(manifest(step.own, step.others), 1)
		if resume != step.resume || r.blocked() != step.blocked {
			t.Errorf("with %d unread bytes of its own: blocked %t, resume %t", step.own, r.blocked(), resume)
		}
	}
}
