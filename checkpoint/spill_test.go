package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// After a takeover, a spilled pack of an uncommitted snapshot is garbage, so its group must restart.
func TestSpilledSnapshotIsNotResubmitted(t *testing.T) {
	for _, inMemory := range []bool{true, false} {
		manifest := FreshManifest(nil, Start{Job: "job", Run: "run"})
		l := NewLedger(manifest, 0)
		r, key, bodies := l.Begin(1, "id"), l.Pack(1, "a"), map[string]objstore.Pieces{}
		r.Objects, r.Exchanges = []*pb.Object{{Key: key}}, []*pb.Exchange{{}}
		if inMemory {
			bodies[key] = objstore.Pieces{{1}}
		}
		l.Submit(r, bodies)
		if got := CanResume(TakeOver(manifest), l.Claim(0)); got != inMemory {
			t.Errorf("pack in memory: %t, but the group may continue: %t", inMemory, got)
		}
	}
}
