package worker

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// reporter turns snapshots into packs and reports. Only serveSnapshots uses it.
type reporter struct {
	clock     clock.Clock
	group     uint32
	finished  bool // the input had ended before the group started
	storage   *storage
	phases    *phases
	outputs   *outputs
	sections  *sectionCompactor
	publisher *publisher
	compactor *compactor
	send      func(context.Context, *pb.FromWorker) error
}

// write encodes a snapshot, uploads it and sends its report. manifest is the committed one, on which
// the snapshot builds.
func (x *reporter) write(ctx context.Context, c *lane.Snapshot, manifest *pb.Manifest, request *pb.Snapshot) error {
	align, began := x.phases.next(Encode), x.clock.Now()
	x.phases.observe(Freeze, c.Pause())
	e, err := c.Encode(ctx)
	if err != nil {
		return err
	}
	n := uint64(c.Number)
	p := pack.NewWriter(e.Size(), func() string { return x.storage.newPack(request.Term, n) })
	if int64(e.Size()) <= request.InlineBytes { // a snapshot that needs a pack anyway puts everything there
		p.Inline(request.InlineBytes)
	}
	r := &pb.Report{Group: x.group, Term: request.Term, Generation: request.Generation, Run: manifest.Run, Snapshot: n}
	r.ClockUs = c.ClockUs
	e.AddTo(r, p)
	if x.finished { // no lane runs any more, but the report must cover all that the group owns
		reportFinished(r, manifest)
	}
	x.outputs.report(r, p, e, manifest, x.clock.Now(), request)
	x.sections.report(ctx, r, p, manifest)
	x.sections.reportLogs(ctx, r, p, manifest)
	x.publisher.report(r)
	// This must come last, because compaction objects are indexed after all objects in p.
	x.compactor.report(r, p)
	r.Objects = append(p.Objects(), r.Objects...)
	r.Times = &pb.SnapshotTimes{
		AlignUs:  align.Microseconds(),
		FreezeUs: c.Pause().Microseconds(),
		EncodeUs: x.clock.Now().Sub(began).Microseconds(),
	}
	return x.submit(ctx, r, p)
}

// packsAtOnce limits the concurrent uploads of one report.
const packsAtOnce = 8

// submit uploads a report's packs and then sends it, so that a manifest never references a missing
// object.
func (x *reporter) submit(ctx context.Context, r *pb.Report, p *pack.Writer) error {
	x.phases.next(Upload)
	began := x.clock.Now()
	uploads, uploadCtx := errgroup.WithContext(ctx)
	uploads.SetLimit(packsAtOnce)
	for key, body := range p.Bodies {
		r.Times.Bytes += int64(body.Len())
		uploads.Go(func() error { return x.storage.putPack(uploadCtx, key, body) })
	}
	err := uploads.Wait()
	// The phase must end before the report is sent, because the next snapshot may then begin.
	x.phases.next("")
	if err != nil {
		return fmt.Errorf("upload snapshot %d: %w", r.Snapshot, err)
	}
	now := x.clock.Now()
	r.Times.UploadUs, r.Times.UploadedUs = now.Sub(began).Microseconds(), now.UnixMicro()
	return x.send(ctx, &pb.FromWorker{Message: &pb.FromWorker_Report{Report: r}})
}

// reportFinished adds the committed splits and partitions of the group to the report.
func reportFinished(r *pb.Report, manifest *pb.Manifest) {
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
			Interrupted:  s.Interrupted,
			DeferredUs:   s.DeferredUs,
			Ahead:        s.Ahead,
			Trail:        s.Trail,
			StrayUs:      s.StrayUs,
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
