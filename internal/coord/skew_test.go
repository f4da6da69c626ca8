package coord

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// skewedStatus returns the status of four workers. One key of the last worker has the given share of
// all rows.
func skewedStatus(share float64) Status {
	m := &Machine{manifest: &pb.Manifest{Stages: []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(4)}}}}
	for i, p := range m.manifest.Stages[0].Partitions {
		w := &member{name: fmt.Sprint("w", i), group: uint32(i), hasGroup: true, assigned: true}
		m.members = append(m.members, w)
		m.manifest.Groups = append(m.manifest.Groups, &pb.Group{Id: w.group, Worker: w.name})
		p.Group = w.group
		key := &pb.KeyShare{Hash: 1<<64 - 1, Text: "user=7", Share: share}
		w.observed.load = &pb.Load{KeySamples: []*pb.KeySample{{Stage: 1, Rows: 5000, Keys: []*pb.KeyShare{key}}}}
	}
	return m.Status(time.Unix(1000, 0))
}

func TestHotKeysExceedAFairShare(t *testing.T) {
	for share, want := range map[float64][]string{
		0.25: nil,
		0.4:  {"key user=7 has 40 % of the rows of stage 1, all at w3; a worker's fair share is 25 %"},
	} {
		if got := skewedStatus(share).DescribeHotKeys(); !slices.Equal(got, want) {
			t.Errorf("share %v: got %q, want %q", share, got, want)
		}
	}
}
