package view

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Watermark says how far a materialized view has got in event time.
type Watermark struct {
	// At is the time before which the view expects no more rows. It is zero if the view's input has no
	// event time, has not reached one yet, or has ended.
	At time.Time
	// Source names the table with the lowest watermark among those that the view reads. It is empty if
	// none has an event time, or all have ended.
	Source string
	// Split is the split of Source for which the watermark waits. It is empty if all are idle, or have
	// been read.
	Split string
}

// watermarkOf returns the watermark of a view in a checkpoint.
func (d *definition) watermarkOf(manifest *pb.Manifest, view *table) (w Watermark) {
	at := checkpoint.StageWatermark(checkpoint.StageOf(manifest, view.stage), view.inputs...)
	if at != base.NoTime && at != base.EndOfTime {
		w.At = at.UTC()
	}
	upstream := make([]bool, view.node.ID+1)
	upstream[view.node.ID] = true
	lowest := base.EndOfTime
	for _, n := range slices.Backward(d.plan.Nodes[:len(upstream)]) {
		if !upstream[n.ID] {
			continue
		}
		for _, in := range n.WatermarkInputs() {
			upstream[in] = true
		}
		if !d.timed[n] {
			continue
		}
		src := checkpoint.SourceOf(manifest, n.Name)
		at := checkpoint.SourceWatermark(src)
		split := checkpoint.LowestSplit(src)
		// An idle source follows the others, so a tie goes to the source that has an active split.
		if at < lowest || (at == lowest && split != nil && !split.Idle) {
			lowest, w.Source, w.Split = at, n.TableName(), split.GetId()
		}
	}
	return w
}
