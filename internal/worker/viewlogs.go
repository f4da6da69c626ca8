package worker

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/viewlog"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
)

// reportLogs adds a merge to the report for each log of a view that needs one. Only the first group
// merges.
func (c *sectionCompactor) reportLogs(ctx context.Context, r *pb.Report, p *pack.Writer, manifest *pb.Manifest) {
	if c.group != checkpoint.FirstGroup(manifest) {
		return
	}
	for _, l := range manifest.ViewLogs {
		first, count := checkpoint.NextLogMerge(l)
		if count == 0 {
			continue
		}
		body, err := c.mergePieces(ctx, manifest, l.Pieces[first:first+count])
		if err != nil {
			// The checkpoint is valid without it. If a piece is damaged, its readers say so.
			if ctx.Err() == nil {
				c.log.Warn("merging the history of a view failed", "table", l.Table, "error", err)
			}
			continue
		}
		r.LogMerges = append(r.LogMerges, &pb.LogMerge{
			Table:  l.Table,
			First:  uint32(first),
			Count:  uint32(count),
			Result: p.Section(objstore.Pieces{body}, 0),
		})
	}
}

func (c *sectionCompactor) mergePieces(
	ctx context.Context, manifest *pb.Manifest, pieces []*pb.LogPiece,
) ([]byte, error) {
	bodies := make([][]byte, len(pieces))
	var reads errgroup.Group
	reads.SetLimit(readsAtOnce)
	for i, piece := range pieces {
		reads.Go(func() (err error) {
			bodies[i], err = c.sections.storage.section(ctx, manifest, piece.Section)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	return viewlog.Merge(pieces, bodies)
}
