package worker

import (
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
)

// All sections of a place belong to one output until it closes, also across snapshots.
func TestSectionsOfOneOutput(t *testing.T) {
	o, manifest := newOutputs(0, nil, newSectionCache(0), 0), &pb.Manifest{}
	o.rolls["out"] = connectors.RollPolicyOf(nil)
	at := lane.OutputSlot{Sink: "out", Range: "all"}
	section := lane.OutputRows{Slot: at, Schema: arrow.NewSchema(nil, nil), Data: objstore.Pieces{[]byte("rows")}, Rows: 1}
	for snapshot, closing := range []bool{false, true} {
		c := &lane.Encoded{Slots: []lane.OutputSlot{at}, Outputs: []lane.OutputRows{section, section}}
		r, p := &pb.Report{Snapshot: uint64(7 + snapshot)}, pack.NewWriter(0, func() string { return "pack" })
		o.report(r, p, c, manifest, time.Now(), &pb.Snapshot{Close: closing})
		if len(r.Outputs) != 1 || len(r.Outputs[0].Sections) != 2 || r.Outputs[0].Key.Number != 7 ||
			r.Outputs[0].Close != closing {
			t.Errorf("snapshot %d reports %v, want two sections of output 7", r.Snapshot, r.Outputs)
		}
		manifest.Outputs = []*pb.Output{{Sink: "out", Range: "all", Number: 7, OpenedUs: r.Outputs[0].OpenedUs}}
	}
}
