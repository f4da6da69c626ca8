package worker

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/worker/merge"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// deliver streams one output part to a sink, as the rows of out. filter may be nil. If no row
// remains, the sink is not called, and sent is false.
func deliver(
	ctx context.Context, sink connectors.Sink, out connectors.Output, next readPart, filter *rejectFilter, isLast bool,
) (sent bool, err error) {
	atEnd := false
	read := func() ([]arrow.RecordBatch, bool, error) {
		if atEnd {
			return nil, false, filter.endOfRows(ctx)
		}
		recs, more, err := next()
		if err == nil && !sink.Capabilities().Dictionaries { // the sink may have changed since the snapshot
			recs, err = pack.WithoutDictionaries(recs)
		}
		if err == nil && filter != nil {
			recs, err = filter.section(ctx, recs)
			atEnd = isLast && !more // one more call shows that the sink has handled these records
		}
		return recs, more || atEnd, err
	}
	rows := &outputRows{read: read}
	defer rows.close()
	sent = rows.fill()
	if sent {
		out.Rows = rows
		if filter != nil {
			out.Reject = filter.reject
		}
		err = sink.Publish(ctx, out)
		if err != nil && rows.err == nil {
			return false, &sinkError{out.ID.Sink, fmt.Errorf("publish %s: %w", out.ID, err)}
		}
	}
	// A sink skips an output that it already has, but its refused rows must still be counted.
	for filter != nil && rows.Next() {
	}
	// Prefer a read error to the sink's error, since it is the cause and may be transient.
	if rows.err != nil {
		return false, fmt.Errorf("publish %s: %w", out.ID, rows.err)
	}
	return sent, nil
}

// parts returns a reader of sections. With start, any reconciliation rows come first.
func (p *publisher) parts(
	ctx context.Context, manifest *pb.Manifest, o *pb.Output, sink connectors.Sink, sections []*pb.Section, start bool,
) (readPart, error) {
	if p.mirrors[o.Sink] != "" && len(o.Sections) == 0 && !checkpoint.Reconciles(o) {
		return withoutRows(o.Schema), nil
	}
	rest := p.sections.all(ctx, manifest, sections)
	if o.Merged || o.Provisional {
		schema, err := schemacodec.Decode(o.Schema)
		if err != nil {
			return nil, err
		}
		if key := mergeKey(sink, schema); len(key) > 0 {
			rest = p.sections.filtered(ctx, manifest, sections, func() rowFilter { return merge.NewFilter(key) })
		}
	}
	// Lanes net their own rows, but a source transaction may span lanes and checkpoints. Only an atomic
	// output can be netted here: an edit of the job may change the rows between two attempts.
	if op := p.logs[o.Sink]; op != "" && sink.Capabilities().Transactional {
		rest = p.sections.filtered(ctx, manifest, sections, func() rowFilter { return merge.NewNet(op) })
	}
	if !start || !checkpoint.Reconciles(o) {
		return rest, nil
	}
	first, err := p.reconciliation(ctx, manifest, o)
	if err != nil {
		return nil, err
	}
	return func() ([]arrow.RecordBatch, bool, error) {
		if first == nil {
			recs, more, err := rest()
			for i := 0; o.Truncate && i < len(recs); i++ {
				recs[i] = withOpColumn(recs[i])
			}
			return recs, more, err
		}
		recs, more, err := first()
		if !more {
			first = nil
		}
		return recs, more || len(sections) > 0, err
	}, nil
}
