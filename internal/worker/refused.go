package worker

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// rejectFilter diverts the rows of one output that its sink refuses to the dead letters.
//
// A section's dead letters are written before the sink sees its rows, so a crash cannot lose them.
// Their key derives from the output id, which makes retries idempotent.
type rejectFilter struct {
	*publisher
	sink     connectors.Refuser // nil if the sink only rejects rows while it publishes
	id       connectors.OutputID
	sections int // sections read so far
	rows     int // rows before the current batch
	refused  refusals
}

// newRejectFilter returns a filter for one publishing attempt, or nil if the sink accepts all rows.
func newRejectFilter(p *publisher, sink connectors.Sink, id connectors.OutputID) *rejectFilter {
	_, rejects := sink.(connectors.RejectingSink)
	if r, ok := sink.(connectors.Refuser); ok || rejects {
		return &rejectFilter{publisher: p, sink: r, id: id}
	}
	return nil
}

// section returns the accepted rows of the next section. It takes ownership of the records.
func (s *rejectFilter) section(ctx context.Context, recs []arrow.RecordBatch) ([]arrow.RecordBatch, error) {
	if s.sink == nil {
		return recs, nil
	}
	// The sink may ask its server about each batch, so small batches are combined.
	if len(recs) > 1 && pack.CountRows(recs) < smallBatch*len(recs) && !connectors.TakesDictionaries(s.sink) {
		one, err := pack.Concatenate(recs)
		if pack.Release(recs); err != nil {
			return nil, err
		}
		recs = []arrow.RecordBatch{one}
	}
	defer pack.Release(recs)
	var accepted []arrow.RecordBatch
	var letters []byte
	for _, rec := range recs {
		refused, err := s.sink.Refused(ctx, rec)
		if err != nil {
			err = &sinkError{s.id.Sink, fmt.Errorf("find the rows that sink %q refuses: %w", s.id.Sink, err)}
		} else {
			letters, err = s.letters(letters, rec, s.rows, refused)
		}
		if err != nil {
			pack.Release(accepted)
			return nil, err
		}
		accepted = append(accepted, connectors.Accepted(rec, refused)...)
		s.rows += int(rec.NumRows())
	}
	// Count sections without refusals too, so that the key of a section's dead letters does not
	// depend on which earlier rows this attempt has refused.
	index := s.sections
	s.sections++
	if len(letters) == 0 {
		return accepted, nil
	}
	// Write the letters first. Once the output is acknowledged, its rows are never read again.
	if err := s.write(ctx, s.id.Range, index, letters); err != nil {
		pack.Release(accepted)
		return nil, err
	}
	return accepted, nil
}

// reject implements connectors.RejectFunc. Attempts may reject different rows, so each letter is
// named after its row.
func (s *rejectFilter) reject(ctx context.Context, batch arrow.RecordBatch, offset int, r connectors.Refusal) error {
	letter, err := s.letters(nil, batch, offset, []connectors.Refusal{r})
	if err != nil {
		return err
	}
	return s.write(ctx, s.id.Range+"-row", offset+r.Row, letter)
}

func (s *rejectFilter) write(ctx context.Context, rng string, index int, letters []byte) error {
	id := s.id
	id.Sink, id.Range = deadSink, fmt.Sprintf("%s/%s.%d", s.id.Sink, rng, index)
	return s.writeLetters(ctx, id, s.storage.paths.Refused(s.run, s.id.Sink, rng, s.id.Number, index), letters)
}

const smallBatch = 512 // rows

// letters appends the dead letters of the refused rows of a batch.
func (s *rejectFilter) letters(
	to []byte, rows arrow.RecordBatch, offset int, refused []connectors.Refusal,
) ([]byte, error) {
	for _, r := range refused {
		where := fmt.Sprintf("row %d of output %s", offset+r.Row, s.id)
		letter := lane.RefusedRow(s.id.Sink, rows, r.Row, r.Reason, where)
		if s.failBad {
			return nil, base.WithKind(base.Invalid, &lane.BadRecordError{Letter: letter})
		}
		var err error
		if to, err = letter.AppendLine(to); err != nil {
			return nil, err
		}
		if s.refused++; s.refused == 1 {
			s.warn(r)
		}
	}
	return to, nil
}

// warn logs the first refusal of each sink. The reason may quote a value, so it is left out.
func (s *rejectFilter) warn(r connectors.Refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begin("refusal/" + s.id.Sink) {
		s.log.Warn("the destination cannot hold some rows; they become dead letters",
			"sink", s.id.Sink, "column", r.Column, "remedy", r.Remedy)
	}
}

// refusals counts the refused rows of a sink.
type refusals int64

// report adds the count to the report that acknowledges the outputs, so that it is counted once.
func (r refusals) report(to *pb.Report, sink string) {
	if r == 0 {
		return
	}
	i := slices.IndexFunc(to.Operators, func(o *pb.OperatorCounts) bool { return o.Name == sink })
	if i < 0 {
		i = len(to.Operators)
		to.Operators = append(to.Operators, &pb.OperatorCounts{Name: sink})
	}
	to.Operators[i].Dead += int64(r)
	to.Dead += int64(r)
}
