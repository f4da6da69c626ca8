package coord

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// record adds a history sample to the next manifest. The history is for display only.
func (m *Machine) record(body *pb.Manifest, c *commitInFlight, now time.Time) {
	if !c.applied {
		return
	}
	o := checkpoint.Observed{LagRows: -1, Lag: -1, Busy: -1, Commit: m.commitTook}
	for _, t := range c.snapshots {
		o.Slowest = checkpoint.SlowerSnapshot(o.Slowest, t)
	}
	for _, l := range LagOf(m.splits(now)) {
		o.LagRows, o.Lag = plusKnown(o.LagRows, l.Rows), max(o.Lag, l.Since)
	}
	for _, w := range m.members {
		if !w.hasGroup {
			continue
		}
		o.Workers++
		for _, l := range w.observed.load.GetLanes() {
			o.Busy = max(o.Busy, l.Busy)
		}
	}
	// Rows arrive during a commit too, so a sample that began after it would overstate their rate.
	checkpoint.Record(body, m.manifest, o, m.lastCommit.Add(-m.commitTook), now)
}

// timesOf returns the durations of a snapshot with the name of its worker, or nil if the report has
// none.
func (m *Machine) timesOf(r *pb.Report) *pb.SnapshotTimes {
	if r.Times == nil {
		return nil
	}
	t := proto.CloneOf(r.Times)
	t.Snapshot = r.Snapshot
	if w := m.holder(r.Group); w != nil {
		t.Worker = w.name
	}
	return t
}
