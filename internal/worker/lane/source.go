package lane

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// read reads one chunk of a split, and passes its rows to the operators of its source and of its cohort.
func (l *sourceLane) read(ctx context.Context, s *activeSplit) error {
	if s.log != nil {
		return l.readLog(ctx, s.log)
	}
	if s.truncating != nil {
		return l.consumeChanges(s, *s.truncating)
	}
	cohort := s.cohort()
	chunk, err := l.nextChunk(ctx, cohort[0])
	if ctx.Err() == nil {
		l.readFailures.note(cohort[0], chunk, err, l.clock.Now)
	}
	if chunk.Rows != nil && s.sharesReads() {
		defer chunk.Rows.Release()
	}
	if s.mayConcernOneTwin(chunk, err) {
		return separate(cohort)
	}
	for _, twin := range cohort[1:] {
		if err := twin.follow(cohort[0]); err != nil {
			return fmt.Errorf("close split %q of source %q: %w", twin.id, twin.in.label, err)
		}
	}
	hasRecords := recordsIn(chunk) > 0
	for _, x := range cohort {
		if err := l.receive(x, chunk, err); err != nil {
			return err
		}
		x.publishStatus()
	}
	l.noteRead(cohort, hasRecords)
	return nil
}

// separate makes each split of a cohort continue from its position with a reader of its own.
func separate(cohort []*activeSplit) error {
	for _, s := range cohort {
		s.alone = true
		s.listener.Store(nil)
		s.pollAgain()
		if err := s.close(); err != nil {
			return fmt.Errorf("close split %q of source %q: %w", s.id, s.in.label, err)
		}
	}
	return nil
}

// nextChunk reads from a split, which it opens if necessary. At the end of the split, it returns io.EOF.
func (l *sourceLane) nextChunk(ctx context.Context, s *activeSplit) (connectors.Chunk, error) {
	s.lastRead = l.reads
	if err := l.scheduler.admit(s, l.splits); err != nil {
		return connectors.Chunk{}, err
	}
	if s.reader == nil {
		began := l.clock.Now()
		req := l.request
		req.Upcoming = l.upcoming(s)
		if err := s.open(ctx, req, l.wake); err != nil {
			return connectors.Chunk{}, err
		}
		s.openedAt = base.TimeOf(began)
		l.scheduler.opened(began, l.clock.Now())
	}
	s.probe.begin(l.rounds.open)
	chunk, err := s.reader.Read(s.monitored(ctx))
	switch {
	case err == io.EOF: // not errors.Is: the error of a closed connection wraps it
		return connectors.Chunk{}, io.EOF
	case err != nil:
		return connectors.Chunk{}, fmt.Errorf("read split %q of source %q after position %q: %w",
			s.id, s.in.label, s.position, err)
	}
	s.pacer().read(recordsIn(chunk))
	return chunk, nil
}

// receive hands the result of nextChunk to a split. Unless the read is shared, it releases the rows.
func (l *sourceLane) receive(s *activeSplit, chunk connectors.Chunk, err error) error {
	s.drained = false
	if err == io.EOF {
		s.ended, s.done = true, 1
		s.endUnordered()
		l.reach(s)
		l.dirty.Store(true) // other groups learn it from the manifest
		return s.close()
	}
	if err != nil {
		return inSources(l.lost(s, err), s.in.name)
	}
	if s.sharesReads() {
		chunk = s.in.shared.narrow(chunk, s.in)
	}
	if err := l.noteSchemas(s.in, chunk.Schemas); err != nil {
		if chunk.Rows != nil {
			chunk.Rows.Release()
		}
		return err
	}
	for _, seen := range chunk.Changes.Presences {
		s.in.counts.presences = checkpoint.MergePresences(s.in.counts.presences, &pb.ColumnPresence{
			Column: seen.Column, Table: seen.Table, FirstWithMs: seen.FirstWith, LastWithoutMs: seen.LastWithout,
		})
	}
	if err := s.attachChanges(&chunk, l.clock); err != nil {
		return err
	}
	if s.in.normalized() {
		return l.consumeChanges(s, chunk)
	}
	return l.consume(s, chunk)
}

// recordsIn counts the rows and the bad records of chunks.
func recordsIn(chunks ...connectors.Chunk) (n int64) {
	for _, c := range chunks {
		n += int64(len(c.Bad))
		if c.Rows != nil {
			n += c.Rows.NumRows()
		}
	}
	return n
}

// consume processes and releases a chunk, and advances the split's position and watermark.
func (l *sourceLane) consume(s *activeSplit, chunk connectors.Chunk) error {
	usable, err := l.triage(s, chunk.Bad)
	if err != nil {
		return err
	}
	if chunk.FollowsGap {
		s.in.counts.gaps++
		l.dirty.Store(true)
	}
	l.unknown(s.in, chunk.Unknown)
	l.removed(s.in, chunk.Removed)
	n := recordsIn(chunk)
	// No rows and no new position: the split is empty for now.
	now := l.clock.Now()
	if n == 0 && (chunk.After == "" || chunk.After == s.position) {
		if chunk.Unordered { // After a restart, no other chunk may have said so.
			s.unordered = !s.in.watermarks.Ordered
		}
		if s.drained = s.noteEmpty(now); s.drained {
			s.shareWatermarks()
		}
		if s.silence.Empty() {
			l.advanceSilent(s, now)
		}
		if chunk.Rows != nil {
			chunk.Rows.Release()
		}
		return nil
	}
	watermark := s.watermark
	if n > 0 {
		l.rounds.hasRows = true
		s.noteArrival()
		s.noteRecords(now, s.in.time != nil || s.readUs == 0)
	} else {
		// The reader skipped records, such as an aborted transaction. Commit the position so that
		// the source can discard them.
		s.noteEmpty(now)
		l.rounds.hasMoved.Store(true)
	}
	if chunk.Omitted != nil { // readers must see it as promptly as a row
		s.in.counts.inherited = checkpoint.EncodeOmission(*chunk.Omitted)
		l.dirty.Store(true)
	}
	s.retry = time.Time{}
	if usable != nil {
		err = l.takeInOrder(s, chunk.Rows, usable, now)
	} else if chunk.Rows != nil {
		err = l.take(s, chunk, s.rows, nil, now)
	}
	if err != nil {
		return err
	}
	if err := s.observeTimes(chunk.Bad, now); err != nil {
		return err
	}
	s.advanceAfter(chunk)
	l.warnIfAhead(s, now)
	if p, ok := s.in.impl.(Punctuated); ok && len(s.in.assigners) > 0 {
		s.watermark = max(s.watermark, p.WatermarkAt(chunk.After))
	}
	if n == 0 && s.watermark != watermark {
		l.dirty.Store(true)
	}
	// No barrier can fall between processing the rows and this update, so snapshots see both or
	// neither.
	s.position, s.done = chunk.After, chunk.Done
	s.rows += n
	l.progress.read(n)
	l.limit.spent(n)
	return nil
}

// lost handles a reader error. It sets the split aside or skips lost rows if that is allowed, and
// returns the error otherwise.
func (l *sourceLane) lost(s *activeSplit, err error) error {
	if aside := (*connectors.SetAside)(nil); errors.As(err, &aside) && s.in.live {
		return l.setAside(s, aside)
	}
	var gap *connectors.Lost
	if !errors.As(err, &gap) {
		return s.in.impl.Capabilities().Advise(err, s.in.table)
	}
	// Another history has its own remedy. Skipping is none for a changelog, whose stored rows would stay.
	canSkip := s.in.spec.SkipLost && !s.in.normalized()
	if errors.As(err, new(*connectors.ChangeError)) && !canSkip {
		return err
	}
	if !s.in.spec.SkipLost {
		return base.WithKind(base.Invalid, fmt.Errorf("%w; to continue without them, allow the source to lose rows "+
			"with on_loss = 'skip'", err))
	}
	if gap.Next == s.position {
		return base.WithKind(base.Internal, fmt.Errorf(
			"%w, but the reader names no later position to continue from", err))
	}
	l.request.Log.Warn("rows are lost",
		"source", s.in.label, "split", s.id, "rows", gap.Rows, "after", gap.After, "next", gap.Next)
	s.in.counts.lost += max(0, gap.Rows)
	s.in.counts.gaps++
	s.position = gap.Next
	l.dirty.Store(true)
	return s.close()
}

// setAside ends a split at its current position, so that the other splits continue. It holds the watermark
// until a discovery settles it.
func (l *sourceLane) setAside(s *activeSplit, why *connectors.SetAside) error {
	s.ended, s.interrupted = true, why.Interrupted
	text := strings.ToValidUTF8(why.Error(), "\uFFFD") // it may quote damaged data
	s.problem = fmt.Sprintf("%.1000s", secret.Redact(text))
	// After an interruption, the lane is behind until a discovery has found the successor.
	if !s.interrupted {
		s.endUnordered()
		l.request.Log.Warn("a split is set aside until it can be read",
			"source", s.in.label, "split", s.id, "reason", s.problem)
		l.reach(s)
	}
	l.dirty.Store(true)
	return s.close()
}

// unknown counts fields that are not columns of the source, and logs each of them once.
func (l *sourceLane) unknown(in *sourceInput, fields map[string]int64) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		before := len(in.unknown)
		if in.unknown = checkpoint.CountUnknown(in.unknown, name, fields[name]); len(in.unknown) > before {
			l.request.Log.Warn("ignoring a field that is not a column of the source", "source", in.label, "field", name)
		}
		in.counts.unknown = checkpoint.CountUnknown(in.counts.unknown, name, fields[name])
	}
}

// removed counts the records whose schema or producer has removed a column, and warns once per column.
func (l *sourceLane) removed(in *sourceInput, columns map[string]int64) {
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		before := len(in.removed)
		if in.removed = checkpoint.CountUnknown(in.removed, name, columns[name]); len(in.removed) > before {
			l.request.Log.Warn("records lack a column, which is null or has its default",
				"source", in.label, "column", name)
		}
		in.counts.removed = checkpoint.CountUnknown(in.counts.removed, name, columns[name])
	}
}

// take slices an oversized chunk into batches, processes them and releases the chunk. first is the
// number of its first row. Unless only is nil, the rows reach no other branches.
func (l *sourceLane) take(s *activeSplit, chunk connectors.Chunk, first int64, only []*planner.Branch,
	now time.Time) error {
	s.in.recorder.partial = only != nil
	if only != nil {
		defer l.restrict(s.in, only)()
	}
	rec, sel := chunk.Rows, chunk.Selection
	defer rec.Release()
	for from := int64(0); from < rec.NumRows(); {
		rest := rec.NewSlice(from, rec.NumRows())
		n := int64(batch.Fit(rest.Columns(), int(rest.NumRows()), 2*batch.MaxBytes))
		part := rest.NewSlice(0, n)
		rest.Release()
		var here []int32
		here, sel = batch.SplitSelection(sel, int(n))
		if err := l.process(s, part, here, first+from, now); err != nil {
			return err
		}
		from += n
	}
	return nil
}

// process turns a record into a batch with event times and pushes it through the operator chain. It
// releases rec. sel is the reader's selection, or nil, and first is the number of the first row.
func (l *sourceLane) process(s *activeSplit, rec arrow.RecordBatch, sel []int32, first int64, now time.Time) error {
	if s.in.unpruned != nil {
		rec = selectColumns(rec, s.in.schema)
	}
	normalize := batch.Normalize
	if s.in.dictionaries {
		normalize = batch.NormalizeKeepDictionaries
	}
	norm, err := normalize(rec)
	rec.Release()
	if err != nil {
		return fmt.Errorf("rows of source %q: %w", s.in.label, err)
	}
	// Operators access columns by position and type, so a connector's mistake must be caught here.
	if !norm.Schema().Equal(s.in.schema) &&
		!slices.EqualFunc(batch.NormalizeSchema(norm.Schema()).Fields(), s.in.schema.Fields(), pack.SameField) {
		wide := norm // a reader may ignore field pruning
		defer wide.Release()
		if norm, err = batch.ProjectRecord(wide, s.in.schema); err != nil {
			return fmt.Errorf("source %q returned columns %v, want %v: %w", s.in.label, wide.Schema(), s.in.schema, err)
		}
	}
	b := batch.FromRecord(norm)
	norm.Release()
	b.Source, b.Split, b.FirstRow = s.in.name, string(s.id), first
	// A rejected row is stored as the source read it.
	b.Retain()
	l.dead.source, s.in.recorder.rows = s.in.recorder, b
	defer func() {
		l.dead.source, s.in.recorder.rows = nil, nil
		b.Release()
	}()
	if s.in.positioned {
		b.Positions = s.positions(first, b.N)
	}
	s.in.counts.in += int64(b.N)
	s.in.flow.Add(int64(b.N), b.Bytes())
	// Rows that the reader has filtered out advance the watermark too.
	if err := l.times(s, b, now); err != nil {
		b.Release()
		return err
	}
	s.in.counts.out += int64(b.Len())
	// The reader's selection must not bring back rows that times has removed. Ignoring it is safe,
	// because the filter operator still runs.
	if b.Sel == nil && sel != nil {
		s.in.dropped(b.N - len(sel))
		b.Sel = sel
	}
	if b.Len() == 0 {
		b.Release()
	} else if err := send(s.in.to, b); err != nil {
		return err
	}
	s.collectTimes(now)
	return nil
}

// selectColumns removes the columns that a schema lacks. It consumes rec, and the caller releases the
// result.
func selectColumns(rec arrow.RecordBatch, schema *arrow.Schema) arrow.RecordBatch {
	defer rec.Release()
	var fields []arrow.Field
	var columns []arrow.Array
	for _, f := range schema.Fields() {
		for _, i := range rec.Schema().FieldIndices(f.Name) {
			fields, columns = append(fields, rec.Schema().Field(i)), append(columns, rec.Column(i))
		}
	}
	return array.NewRecordBatch(arrow.NewSchema(fields, nil), columns, rec.NumRows())
}

// times assigns the source's own event times, if it has any. It dead-letters rows with invalid times
// and drops rows outside the split's time bounds.
func (l *sourceLane) times(s *activeSplit, b *batch.Batch, now time.Time) error {
	if s.in.time == nil {
		return nil
	}
	s.in.time.From, s.in.time.Until = s.from, s.until
	if s.in.normalized() {
		err := timesOfChanges(s.in.time, b, now)
		s.estimateCommitTimes(b)
		return err
	}
	return s.in.time.Assign(b, now, func(i int, reason, remedy string) (keep bool, err error) {
		if s.in.recorder.retryOf(s.in.name, b, i) == nil {
			s.in.counts.dead++
			s.dead++
		}
		return false, l.dead.value(s.in.name, s.in.name, b, i, reason, stateless.TimeName(&s.in.spec.TimeSpec), remedy)
	})
}

// timesOfChanges is times for a captured table. It keeps all changes, because each must retract the
// previous version of its row. A new row without a valid time fails until it is replaced.
func timesOfChanges(times *stateless.TimeAssigner, b *batch.Batch, now time.Time) error {
	reasons := map[int]string{}
	err := times.Assign(b, now, func(i int, reason, remedy string) (keep bool, err error) {
		if remedy != "" {
			reason += ": " + remedy
		}
		if opOf(b.Cols, i) != connectors.OpDelete { // the retraction has the stored time
			reasons[i] = reason
		}
		return true, nil
	})
	if len(reasons) > 0 {
		changecodec.MarkInvalid(b, reasons)
	}
	return err
}
