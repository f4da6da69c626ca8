package rewrite

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// Small sections are merged once there are mergeCount of them in a row, or mergeBytes. Few remain,
// and the number of other sections is limited by the size of the output.
const (
	smallSection  = 512 << 10
	mergeCount    = 32
	mergeBytes    = 2 << 20
	parallelReads = 16
)

// MergeSections merges adjacent small sections of open outputs, and reports whether there were any.
// Rows keep their order.
func (w *Rewriter) MergeSections(ctx context.Context) (merged bool, err error) {
	for _, o := range w.manifest.Outputs {
		for i := 0; i < len(o.Sections) && !o.Closed; i++ {
			n := mergeable(o.Sections[i:])
			if n == 0 {
				continue
			}
			one, err := w.merge(ctx, o.Sections[i:i+n])
			if err != nil {
				return false, fmt.Errorf("merge the waiting rows of sink %q: %w", o.Sink, err)
			}
			o.Sections, merged = slices.Replace(o.Sections, i, i+n, one), true
		}
	}
	if merged {
		checkpoint.DropUnreferenced(w.manifest)
	}
	return merged, nil
}

// mergeable returns the number of leading sections that are worth merging.
func mergeable(sections []*pb.Section) (n int) {
	bytes := int64(0)
	for _, s := range sections {
		if s.Length >= smallSection || s.Signs || s.StartsPart || bytes >= mergeBytes {
			break
		}
		n, bytes = n+1, bytes+s.Length
	}
	if n < mergeCount && bytes < mergeBytes {
		return 0
	}
	return n
}

func (w *Rewriter) merge(ctx context.Context, sections []*pb.Section) (*pb.Section, error) {
	parts := make([][]arrow.RecordBatch, len(sections))
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	for i, s := range sections {
		reads.Go(func() (err error) {
			parts[i], err = w.records(ctx, s)
			return err
		})
	}
	err := reads.Wait()
	recs := slices.Concat(parts...)
	defer pack.Release(recs)
	if err != nil {
		return nil, err
	}
	batches := make([]*batch.Batch, len(recs))
	for i, r := range recs {
		batches[i] = batch.New(r.Schema(), pack.Retain(r.Columns()), int(r.NumRows()), nil)
	}
	return w.section(ctx, recs[0].Schema(), batches)
}

// section uploads batches without selections, and releases them.
func (w *Rewriter) section(ctx context.Context, schema *arrow.Schema, batches []*batch.Batch) (*pb.Section, error) {
	s := &pb.Section{}
	for _, b := range batches {
		s.Rows += int64(b.N)
	}
	body, err := pack.Encode(nil, schema, batches)
	if err != nil {
		return nil, err
	}
	s.Length, s.Crc = int64(len(body)), pack.Checksum(body)
	s.Object, err = w.put(ctx, body)
	return s, err
}
