package coord

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A snapshot may stay open beyond its timeout, but only as long as it keeps spilling.
func TestSpillsExtendASnapshot(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10, Urgent: true})
	r.want("assign gen=1", "snapshot 1 gen=1")
	for n := range uint64(3) {
		r.wait(50 * time.Second)
		r.progress(&pb.Progress{Rows: 10, Spills: n + 1})
	}
	r.wait(50 * time.Second)
	r.progress(&pb.Progress{Rows: 10, Spills: 3})
	r.want()
	r.wait(50 * time.Second)
	if r.m.manifest.Generation == 1 {
		t.Error("the group was not restarted, although its snapshot has stopped spilling")
	}
}
