package worker

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// reporter turns snapshots into packs and reports. Only serveSnapshots uses it.
type reporter struct {
	clock     clock.Clock
	ledger    *checkpoint.Ledger
	storage   *storage
	phases    *phases
	outputs   *outputs
	publisher *publisher
	compactor *compactor
	send      func(context.Context, *pb.Report) // hands a report to the coordinator, if there is one
}

// write encodes a snapshot, uploads it and sends its report. finished is the manifest if the input
// had ended before the group started, and nil otherwise.
func (x *reporter) write(ctx context.Context, c *lane.Snapshot, finished *pb.Manifest, request *pb.Snapshot) error {
	align, began := x.phases.next(Encode), x.clock.Now()
	x.phases.observe(Freeze, c.Pause())
	e, err := c.Encode(ctx)
	if err != nil {
		return err
	}
	n := uint64(c.Number)
	p := pack.NewWriter(e.Size(), func() string { return x.ledger.Pack(n, x.clock.Random(8)) })
	r := x.ledger.Begin(n, x.clock.Random(8))
	e.AddTo(r, p)
	if finished != nil { // no lane runs any more, but the report must cover all that the group owns
		reportFinished(r, finished)
	}
	x.outputs.report(r, p, e, x.clock.Now(), request)
	x.publisher.report(r)
	// This must come last, because compaction objects are indexed after all objects in p.
	x.compactor.report(r, p)
	r.Objects = append(p.Objects(), r.Objects...)
	r.Times = &pb.SnapshotTimes{
		AlignUs:  align.Microseconds(),
		FreezeUs: c.Pause().Microseconds(),
		EncodeUs: x.clock.Now().Sub(began).Microseconds(),
	}
	return x.submit(ctx, p.Submission(r))
}

// resubmit sends the snapshot that the previous coordinator did not commit, as number n.
func (x *reporter) resubmit(ctx context.Context, n uint64) error {
	random := func() string { return x.clock.Random(8) }
	f := x.ledger.Resubmit(n, random(), random)
	x.outputs.renumber(f.Report)
	x.outputs.cache.clear() // keyed by the old object names
	return x.submit(ctx, f)
}

// submit uploads a report's packs and then sends it, so that a manifest never references a missing
// object. If the coordinator is gone, the ledger keeps the report for its successor.
func (x *reporter) submit(ctx context.Context, f *checkpoint.Submission) error {
	x.phases.next(Upload)
	defer x.phases.next("")
	began, bytes := x.clock.Now(), 0
	for _, key := range f.Keys() {
		if err := x.storage.putPieces(ctx, key, f.Bodies[key]); err != nil {
			return fmt.Errorf("upload snapshot %d: %w", f.Report.Snapshot, err)
		}
		bytes += f.Bodies[key].Len()
	}
	if t := f.Report.Times; t != nil {
		now := x.clock.Now()
		t.UploadUs, t.UploadedUs, t.Bytes = now.Sub(began).Microseconds(), now.UnixMicro(), int64(bytes)
	}
	x.ledger.Submit(f.Report, f.Bodies)
	x.send(ctx, f.Report)
	return nil
}

// reportFinished adds the committed splits and partitions of the group to the report.
func reportFinished(r *pb.Report, manifest *pb.Manifest) {
	r.Ended = true
	for src, s := range checkpoint.SplitsOf(manifest, r.Group) {
		r.Splits = append(r.Splits, &pb.ReportSplit{
			Source:       src.Name,
			Id:           s.Id,
			Position:     s.Position,
			Rows:         s.Rows,
			WatermarkUs:  s.WatermarkUs,
			HasWatermark: s.HasWatermark,
			Ended:        s.Ended,
			Done:         s.Done,
			Dead:         s.Dead,
			Added:        s.Added,
			Problem:      s.Problem,
		})
	}
	for st, p := range checkpoint.PartitionsOf(manifest, r.Group) {
		r.Partitions = append(r.Partitions, &pb.ReportPartition{
			Stage:             st.Id,
			Lo:                p.Lo,
			Hi:                p.Hi,
			WatermarkUs:       p.WatermarkUs,
			HasWatermark:      p.HasWatermark,
			InputWatermarksUs: p.InputWatermarksUs,
		})
	}
}
