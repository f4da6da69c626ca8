package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// rejectFilter diverts the rows of one output that its sink refuses to the dead letters.
//
// The dead letters are written before the sink can record the output, so a crash cannot lose them.
// Their key derives from the output id, which makes retries idempotent. While the destination may
// yet turn out to reject all rows, the letters are held in memory: the sink would fail then, and
// the output would keep the rows.
type rejectFilter struct {
	*publisher
	sink     connectors.Refuser // nil if the sink only rejects rows while it publishes
	caps     connectors.SinkCapabilities
	id       connectors.OutputID
	attempts *attempts
	resent   bool // as in pb.Output
	sections int  // sections read so far
	rows     int  // rows before the current batch
	refused  refusals
	standing standing
	encoder  lane.RefusedRows

	writes, rejected int64 // the rows so far that delete nothing, and those of them that were refused
	first            connectors.Refusal
	accepted         bool // the destination is known to accept some rows
	held             []heldLetters
}

// heldLetters are the arguments of a deferred call of rejectFilter.write.
type heldLetters struct {
	index   int // of a section, or of a row if the sink rejects rows while it publishes
	letters []byte
}

// newRejectFilter returns a filter for one publishing attempt, or nil if the sink accepts all rows.
func newRejectFilter(p *publisher, sink connectors.Sink, id connectors.OutputID) *rejectFilter {
	if !lane.MayRefuse(sink) {
		return nil
	}
	s := &rejectFilter{publisher: p, caps: sink.Capabilities(), id: id}
	s.sink, _ = sink.(connectors.Refuser)
	s.encoder = lane.RefusedRows{Sink: id.Sink, Keyed: len(s.caps.Key) > 0}
	return s
}

// section returns the accepted rows of the next section. It takes ownership of the records.
func (s *rejectFilter) section(ctx context.Context, recs []arrow.RecordBatch) ([]arrow.RecordBatch, error) {
	for _, rec := range recs {
		s.writes += s.countWrites(rec, 0, int(rec.NumRows()))
	}
	if (s.sink == nil && s.standing == nil) || pack.CountRows(recs) == 0 { // an empty batch may carry new columns
		return recs, nil
	}
	// The sink may ask its server about each batch, so small batches are combined.
	if len(recs) > 1 && pack.CountRows(recs) < smallBatch*len(recs) && !s.caps.Dictionaries {
		one, err := pack.Concatenate(recs)
		pack.Release(recs)
		if err != nil {
			return nil, err
		}
		recs = []arrow.RecordBatch{one}
	}
	defer pack.Release(recs)
	var accepted []arrow.RecordBatch
	var letters []byte
	for _, rec := range recs {
		kept, refused, err := s.divide(ctx, rec)
		accepted = append(accepted, kept...)
		if err == nil && len(refused) > 0 {
			err = s.checkMirror(refused[0])
		}
		switch {
		case err != nil:
			err = &sinkError{s.id.Sink, fmt.Errorf("find the rows that sink %q refuses: %w", s.id.Sink, err)}
		case s.sink == nil:
			err = s.holdEach(rec, s.rows, refused)
		default:
			letters, err = s.letters(letters, rec, s.rows, refused)
		}
		if err != nil {
			pack.Release(accepted)
			return nil, err
		}
		s.rows += int(rec.NumRows())
	}
	// Count sections without refusals too, so that the key of a section's dead letters does not
	// depend on which earlier rows this attempt has refused.
	index := s.sections
	s.sections++
	if len(letters) > 0 {
		s.held = append(s.held, heldLetters{index, letters})
	}
	s.accepted = s.accepted || (s.rejected < s.writes && !s.caps.Rejects)
	// Write the letters first. Once the output is acknowledged, its rows are never read again.
	if s.accepted || s.rejected >= maxHeld {
		if err := s.settle(ctx, s.rejected == s.writes); err != nil {
			pack.Release(accepted)
			return nil, err
		}
	}
	return accepted, nil
}

// countWrites counts the rows in a range that are neither deletes nor truncations. A destination
// that takes only those has not shown that it can store a row.
func (s *rejectFilter) countWrites(rec arrow.RecordBatch, from, to int) (n int64) {
	op := rec.Schema().FieldIndices(connectors.OpColumn)
	if op == nil || len(s.caps.Key) == 0 {
		return int64(to - from)
	}
	for row := from; row < to; row++ {
		if kind := connectors.OpAt(rec, op[0], row); kind != connectors.OpDelete && kind != connectors.OpTruncate {
			n++
		}
	}
	return n
}

// maxHeld is the number of rejected rows at which an output is judged before its end. It bounds the
// held letters, and the requests to a receiver that rejects everything.
const maxHeld = 1000

// settle writes the held letters. If the destination has rejected all rows so far, and these are
// more than it may, settle returns a *rejectedError instead.
func (s *rejectFilter) settle(ctx context.Context, rejectsAll bool) error {
	if rejectsAll && !s.accepted && s.rejected > s.attempts.tolerated && s.standing == nil {
		return base.WithKind(base.Invalid, &rejectedError{sink: s.id.Sink, rows: s.rejected, first: s.first})
	}
	for _, h := range s.held {
		if err := s.write(ctx, h.index, h.letters); err != nil {
			return err
		}
	}
	s.held = nil
	return nil
}

// endOfRows is called when the sink has read the output's last row, and may be about to commit.
func (s *rejectFilter) endOfRows(ctx context.Context) error {
	if s.caps.Rejects && !s.caps.Transactional { // it may not have sent the last rows yet
		return nil
	}
	return s.finish(ctx)
}

// finish settles an output of which the destination has seen all rows.
func (s *rejectFilter) finish(ctx context.Context) error {
	s.accepted = s.accepted || s.rejected < s.writes
	return s.settle(ctx, true)
}

// divide returns the rows to publish in place of a record, and the rows that the sink refuses. The
// caller releases the former.
//
// In a changing result, a delete of its key takes the place of a refused row. The key's previous row
// is no longer in the result, and it depends on timing which version the destination has.
func (s *rejectFilter) divide(
	ctx context.Context, rec arrow.RecordBatch,
) (kept []arrow.RecordBatch, refused []connectors.Refusal, err error) {
	if s.sink != nil {
		if refused, err = s.sink.Refused(ctx, rec); err != nil {
			return nil, nil, err
		}
	}
	refused = s.standing.addTo(refused, s.rows, int(rec.NumRows()))
	op := rec.Schema().FieldIndices(connectors.OpColumn)
	isAppendOnly := op == nil || rec.Column(op[0]).NullN() > 0 // see withOpColumn
	if len(refused) == 0 || len(s.caps.Key) == 0 || isAppendOnly {
		return connectors.Accepted(rec, refused), refused, nil
	}
	deletes := deletesOf(rec, refused, s.caps.Key)
	defer deletes.Release()
	// If the key itself is refused, the destination has no such row, and a delete might hit another.
	badKeys, err := s.sink.Refused(ctx, deletes)
	if err != nil {
		return nil, nil, err
	}
	keep := func(rows arrow.RecordBatch, from, to int) {
		if from < to {
			kept = append(kept, rows.NewSlice(int64(from), int64(to)))
		}
	}
	from := 0
	for i, r := range refused {
		keep(rec, from, r.Row)
		from = r.Row + 1
		if len(badKeys) > 0 && badKeys[0].Row == i {
			badKeys = badKeys[1:]
		} else {
			keep(deletes, i, i+1)
		}
	}
	keep(rec, from, int(rec.NumRows()))
	return kept, refused, nil
}

// deletesOf returns a delete for each refused row. Only the key is set, because the other values may
// be the reason for the refusal. The caller releases the result.
func deletesOf(rec arrow.RecordBatch, refused []connectors.Refusal, key []string) arrow.RecordBatch {
	rows := make([]int32, len(refused))
	for i, r := range refused {
		rows[i] = int32(r.Row)
	}
	columns := make([]arrow.Array, rec.NumCols())
	defer pack.Release(columns)
	for i, field := range rec.Schema().Fields() {
		if slices.Contains(key, field.Name) {
			columns[i] = batch.Take(rec.Column(i), rows)
			continue
		}
		b := array.NewBuilder(memory.DefaultAllocator, field.Type)
		for range rows {
			if ops, ok := b.(*array.StringBuilder); ok && field.Name == connectors.OpColumn {
				ops.Append(connectors.OpDelete)
			} else {
				b.AppendNull()
			}
		}
		columns[i] = b.NewArray()
		b.Release()
	}
	return array.NewRecordBatch(rec.Schema(), columns, int64(len(rows)))
}

// reject implements connectors.RejectFunc.
func (s *rejectFilter) reject(ctx context.Context, rows arrow.RecordBatch, offset int, r connectors.Refusal) error {
	if err := s.checkMirror(r); err != nil {
		return err
	}
	index := s.standing.indexOf(offset + r.Row)
	if err := s.holdEach(rows, index-r.Row, []connectors.Refusal{r}); err != nil || s.rejected < maxHeld {
		return err
	}
	return s.settle(ctx, s.rejected > int64(index))
}

// holdEach holds the letters of a sink that rejects rows while it publishes. Attempts may reject different
// rows, so each letter is named after its row.
func (s *rejectFilter) holdEach(rows arrow.RecordBatch, offset int, refused []connectors.Refusal) error {
	for i, r := range refused {
		letter, err := s.letters(nil, rows, offset, refused[i:i+1])
		if err != nil {
			return err
		}
		s.held = append(s.held, heldLetters{offset + r.Row, letter})
	}
	return nil
}

// lettersRange returns the range in the names of the output's dead letters.
func (s *rejectFilter) lettersRange() string {
	if s.sink == nil {
		return s.id.Range + "-row"
	}
	return s.id.Range
}

var errRefusedRow = errors.New("its destination refuses a row")

// checkMirror fails if the sink belongs to a mirror, whose destination must not lack any row of its table.
func (s *rejectFilter) checkMirror(r connectors.Refusal) error {
	if s.mirrors[s.id.Sink] == "" {
		return nil
	}
	return base.WithKind(base.Invalid, fmt.Errorf("%w: %s", errRefusedRow, strings.TrimSuffix(r.Reason+": "+r.Remedy, ": ")))
}

func (s *rejectFilter) write(ctx context.Context, index int, letters []byte) error {
	s.warn(s.first)
	s.attempts.mayHaveLetters = true
	id, rng := s.id, s.lettersRange()
	id.Sink, id.Range = deadSink, fmt.Sprintf("%s/%s.%d", s.id.Sink, rng, index)
	return s.writeLetters(ctx, id, s.storage.paths.Refused(s.run, s.id.Sink, rng, s.id.Number, index), letters)
}

const smallBatch = 512 // rows

// letters appends the dead letters of the refused rows of a batch.
func (s *rejectFilter) letters(
	to []byte, rows arrow.RecordBatch, offset int, refused []connectors.Refusal,
) ([]byte, error) {
	for _, r := range refused {
		where := fmt.Sprintf(rowPosition, offset+r.Row, s.id)
		letter := s.encoder.Letter(rows, r.Row, r.Reason, where)
		if s.resent {
			letter.Replays = 1
		}
		if s.failBad && !s.resent && s.standing == nil {
			bad := &lane.BadRecordError{Letter: letter, Subject: s.names.Of(letter.Operator)}
			return nil, base.WithKind(base.Invalid, bad)
		}
		var err error
		if to, err = letter.AppendLine(to); err != nil {
			return nil, err
		}
		s.rejected += s.countWrites(rows, r.Row, r.Row+1)
		if s.refused++; s.refused == 1 {
			s.first = r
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
