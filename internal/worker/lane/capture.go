package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// A barrier waits this long for the end of a source transaction, or less if the job is stopping.
// After that, or under backpressure, the checkpoint is partial: it saves state and positions, but
// sinks that apply checkpoints atomically publish nothing until a later one completes the
// transaction.
const (
	transactionTimeout = 10 * time.Second
	stoppingTimeout    = time.Second
)

// openLogs opens a reader for each change log. It runs before the first barrier, because the
// committed positions may be inside a transaction.
func (l *sourceLane) openLogs() error {
	var names []string
	splits := map[string][]*activeSplit{}
	for _, s := range l.splits {
		if source, ok := connectors.AsCapture(s.in.impl); ok {
			name := source.Capabilities().Capture.Log
			if splits[name] = append(splits[name], s); len(splits[name]) == 1 {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		c := &changeLog{splits: splits[name]}
		// One read may return the end of a table and the beginning of its stream.
		slices.SortStableFunc(c.splits, func(a, b *activeSplit) int {
			return l.gate.copyPriority(b.in.name) - l.gate.copyPriority(a.in.name)
		})
		var tables []connectors.CapturedTable
		for _, s := range c.splits {
			s.state = l.newReaderState(s)
			t := s.capturedTable()
			t.CopyPriority = l.gate.copyPriority(s.in.name)
			t.Clear = l.clearFunc(s)
			s.bulk.bulkWindow = l.snapshots.bulk
			if s.in.normalized() { // A plain copy defers no work to the barrier.
				t.PaceCopy = s.bulk.pace
			}
			tables = append(tables, t)
		}
		req := connectors.LogRequest{Env: l.request.Env, Tables: tables}
		req.MaxRows, req.Pace = pacerOf(c.splits).limits(l.request.MaxRows)
		var err error
		if c.reader, err = tables[0].Source.OpenLog(req); err != nil {
			return fmt.Errorf("open the change log of source %q: %w", c.splits[0].in.label, err)
		}
		// Reading any of the splits reads all, so it suffices that the reader wakes the last one.
		for _, s := range c.splits {
			s.log = c
			s.attach(c.reader, l.wake)
		}
		l.logs = append(l.logs, c)
	}
	return nil
}

func (s *activeSplit) capturedTable() connectors.CapturedTable {
	t := connectors.CapturedTable{
		Name:     s.in.name,
		Declared: s.in.table,
		Source:   s.in.impl.(connectors.CaptureSource),
		Schema:   s.in.requested(),
		Position: s.position,
		State:    s.state,
		SkipLost: s.in.spec.SkipLost,

		Described:    s.in.described,
		KeepsInvalid: s.in.normalized(),
		NeedsTimes:   s.in.spec.History != "" || s.in.changes().ChangeTimeColumn != "",
	}
	if s.in.spec.Capture != nil {
		t.Key = s.in.spec.Capture.Key
		t.NeedsEveryChange = s.in.downstream != nil && planner.NeedsEveryChange(s.in.downstream())
	}
	eventTime, _ := s.in.spec.EventTime() // is computed before the stored values are filled in
	for _, f := range t.Schema.Fields() {
		flat := types.LayoutOf(f.Type) == types.Bytes && !types.IsNested(f.Type)
		if s.in.normalized() && flat && !slices.Contains(eventTime.Columns(), f.Name) {
			t.Stored = append(t.Stored, f.Name)
		}
	}
	return t
}

// inSnapshot reports whether the split is a table whose rows so far are not a state of that table: a captured
// table during its copy, or constants that have not all been read. The results that read it are held meanwhile.
func (s *activeSplit) inSnapshot() bool {
	switch c := s.in.capture; {
	case s.in.spec.Constant: // another lane may have copied the tables of the query before this one has begun
		return !s.ended
	case c == nil || c.ChangesOnly:
		return false
	case c.Copying == nil: // once the reader has begun, InTransaction covers the snapshot
		return s.position == "" && s.isBehind()
	case !c.Copying(s.position):
		return s.skipsRounds
	}
	return s.skipsRounds || s.copyKind() != connectors.RefreshingCopy
}

// copyKind describes the copy of a split that is not mirrored, and owes rows.
func (s *activeSplit) copyKind() connectors.CopyKind {
	if kind := s.in.capture.CopyKind; kind != nil {
		return kind(s.position)
	}
	return connectors.FirstCopy
}

// owesRows reports whether the reader has yet to complete a copy of the table, or of some columns.
func (s *activeSplit) owesRows() bool {
	if s.in.isMirrored() {
		return s.in.copying(s.position)
	}
	c := s.in.capture
	return c != nil && c.Copying != nil && c.Copying(s.position)
}

// holdsSinks reports whether sinks must wait while the split is inSnapshot. The first plain copy of
// a table may grow visibly.
func (s *activeSplit) holdsSinks() bool {
	replacing := []connectors.CopyKind{connectors.TruncatingCopy, connectors.ReplacingCopy}
	return s.in.spec.Constant || s.in.normalized() || (s.owesRows() && slices.Contains(replacing, s.copyKind()))
}

// attachChanges turns the changes of a chunk into the last columns of its rows, if the source has changes.
func (s *activeSplit) attachChanges(chunk *connectors.Chunk, clock clock.Clock) error {
	in := s.in
	if in.spec.Capture == nil {
		return nil
	}
	if in.spec.History != "" {
		changecodec.AttachTimes(chunk, s.earliestCommit())
	}
	if in.isMirrored() && chunk.Rows != nil {
		s.markChanges(chunk, clock.Now())
	}
	if err := changecodec.Attach(chunk, changecodec.Layout{Gaps: in.normalized(), Versions: in.spec.Capture.Events}); err != nil {
		return fmt.Errorf("source %q: %w", in.label, err)
	}
	return nil
}

// markChanges applies the connectors.MirrorChanges of a mirrored table to a chunk.
func (s *activeSplit) markChanges(chunk *connectors.Chunk, now time.Time) {
	options := s.in.changes()
	switch {
	case !options.InsertsOnly: // all changes count
	case s.in.copying(s.position) || (chunk.After != "" && s.in.copying(chunk.After)):
		// A copy may leave a row that changes meanwhile to its update.
		changecodec.DropChanges(chunk, connectors.OpDelete)
	default:
		changecodec.DropChanges(chunk, connectors.OpDelete, connectors.OpUpdate)
	}
	changecodec.AttachMarks(chunk, options, base.TimeOf(now))
}

// opOf returns the kind of change of a row of a captured table.
func opOf(columns []arrow.Array, row int) string {
	return columns[len(columns)-1].(*array.String).Value(row)
}

// advise adds the remedy to an error of the reader, and says which sources it concerns.
func (c *changeLog) advise(err error) error {
	var names, sources []string
	change, _ := errors.AsType[*connectors.ChangeError](err)
	changed := "" // the source; in change, the loop replaces it with its table
	if change != nil {
		changed = change.Source
	}
	for _, s := range c.splits {
		name, m := s.in.table, s.in.mirror
		sources = append(sources, s.in.name)
		if m == nil && changed == s.in.name {
			change.Source = name
		}
		if m != nil { // --resnapshot takes it for all of its tables
			name = m.Name
		}
		if m != nil && change != nil && change.Source == s.in.name {
			change.Source = m.Name + "." + m.Schema + "." + m.Table
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if table, ok := errors.AsType[*connectors.TableError](err); ok {
		sources = []string{table.Source}
	}
	err = c.splits[0].in.impl.Capabilities().Advise(err, names...)
	if changed == "" && (change == nil || !change.LosesLog()) {
		return inSources(err, sources...)
	}
	if changed != "" {
		sources = []string{changed}
	} else if unwilling := c.sourcesThatKeepChanges(); unwilling != nil {
		sources = unwilling
	}
	var all []*pb.Rejection
	for _, source := range sources {
		r := checkpoint.NewRejection(source, causeOf(change), err.Error())
		r.Change = checkpoint.StorableError(change.Error())
		if r.Cause == pb.Rejection_CHANGED_TABLE || r.Cause == pb.Rejection_RETYPED_COLUMN {
			r.Column = change.Column
		}
		all = append(all, r)
	}
	return Rejected(err, all...)
}

// sourcesThatKeepChanges returns the sources whose user has not accepted a gap in the log beforehand.
func (c *changeLog) sourcesThatKeepChanges() (sources []string) {
	for _, s := range c.splits {
		if !s.in.spec.SkipLost {
			sources = append(sources, s.in.name)
		}
	}
	return sources
}

// causeOf classifies the change of one table, or the loss of the log of all tables.
func causeOf(change *connectors.ChangeError) pb.Rejection_Cause {
	switch {
	case change.LosesLog():
		return pb.Rejection_LOST_LOG
	case change.Kind == connectors.Dropped:
		return pb.Rejection_DROPPED_COLUMN
	case change.Kind != connectors.Altered && !change.Kind.ConcernsColumn():
		return pb.Rejection_LOST_INPUT
	case change.Kind == connectors.Retyped && change.Column != "":
		return pb.Rejection_RETYPED_COLUMN
	}
	return pb.Rejection_CHANGED_TABLE
}

// readLog reads one chunk of each table and passes the rows to the operators.
func (l *sourceLane) readLog(ctx context.Context, c *changeLog) (err error) {
	if c.stalled {
		l.stall(c)
		return nil
	}
	if c.pending == nil {
		c.splits[0].probe.begin(l.rounds.open)
		if c.pending, err = c.reader.Read(c.splits[0].monitored(ctx)); errors.Is(err, connectors.ErrReplan) {
			l.request.Log.Info("a mirrored table has changed", "reason", err)
			l.stall(c)
			return nil
		} else if err != nil {
			return c.advise(err)
		}
		if err := l.rejectBadRows(ctx, c); err != nil {
			return err
		}
		pacerOf(c.splits).read(recordsIn(c.pending...))
		for i, s := range c.splits {
			if err := s.attachChanges(&c.pending[i], l.clock); err != nil {
				return err
			}
		}
	}
	// A truncation may retract more rows than fit into memory. It proceeds in steps, between which
	// the lane handles barriers and backpressure. No position moves before the last step.
	for i, s := range c.splits {
		rows := c.pending[i].Rows
		if !s.in.normalized() || rows == nil || opOf(rows.Columns(), 0) != connectors.OpTruncate {
			continue
		}
		l.dirty.Store(true)
		var at []byte
		if !c.isTruncating {
			at = s.in.timeOfTruncation(rows)
		}
		if !s.clearing.isDone.Load() {
			if c.isTruncating, err = s.in.to[0].(shuffleNode).Truncate(at); c.isTruncating || err != nil {
				return err
			}
		}
		s.clearing.reset()
		rows.Release()
		c.pending[i].Rows = nil
	}
	chunks := c.pending
	c.pending = nil
	hasRecords := recordsIn(chunks...) > 0
	for i, s := range c.splits {
		s.drained = false
		if err := l.consume(s, chunks[i]); err != nil {
			return err
		}
		l.takeReaderState(s, chunks[i].State)
		if s.followLog(chunks[i], l.clock.Now()) {
			l.dirty.Store(true)
		}
		s.publishStatus()
	}
	l.noteRead(c.splits, hasRecords)
	for _, s := range c.splits {
		if err := l.clearSome(s, hasRecords); err != nil {
			return err
		}
	}
	return nil
}

// stall stops reading a change log, and asks for a new plan. The other sources continue until the job stops.
func (l *sourceLane) stall(c *changeLog) {
	c.stalled = true
	for _, s := range c.splits {
		s.retry = l.clock.Now().Add(notifyInterval)
	}
	if !l.progress.replan.Swap(true) {
		l.progress.notify()
	}
}

// normalizedTable returns the name of the table that a node normalizes, or "".
func normalizedTable(manifest *pb.Manifest, n *plan.Node) string {
	if n.Normalization() == nil {
		return ""
	}
	return checkpoint.TableReadBy(manifest, n.Normalization().Source)
}

// truncationsOf returns the committed truncations that concern a node.
func truncationsOf(manifest *pb.Manifest, n *plan.Node) connectors.Truncations {
	if n.Normalization() == nil {
		return nil
	}
	return checkpoint.SourceOf(manifest, n.Normalization().Source).GetTruncations()
}

// consumeChanges is consume for a source of change events. The truncations of a chunk come first,
// in steps as in readLog, while the chunk waits in s.truncating.
func (l *sourceLane) consumeChanges(s *activeSplit, chunk connectors.Chunk) error {
	continued := s.truncating != nil
	s.truncating = nil
	for row := 0; chunk.Rows != nil && row < int(chunk.Rows.NumRows()); row++ {
		if opOf(chunk.Rows.Columns(), row) != connectors.OpTruncate {
			continue
		}
		version := versionOf(chunk.Rows, row)
		if s.in.parallel && !version.HasPosition() {
			return base.WithKind(base.Invalid, fmt.Errorf("split %q of source %q has a truncate event without a log "+
				"position, so its order relative to the other splits is unknown: read a topic that has one partition, "+
				"or whose events keep their source field", s.id, s.in.label))
		}
		at := version.Append(nil)
		truncations, isNew := s.in.truncations.With(at)
		if continued {
			at = nil
		}
		if isNew {
			l.dirty.Store(true)
			if more, err := s.in.to[0].(shuffleNode).Truncate(at); more || err != nil {
				s.truncating = &chunk
				return err
			}
		} else {
			s.in.counts.stale++
		}
		s.in.truncations, s.truncations = truncations, truncations
		read := chunk.Rows.NumRows()
		chunk.Rows, row, continued = withoutTruncation(chunk.Rows, row, isNew), -1, false
		s.rows += read - chunk.Rows.NumRows() // or the count would depend on chunk boundaries
	}
	return l.consume(s, chunk)
}

func versionOf(rows arrow.RecordBatch, row int) connectors.ChangeVersion {
	v, _ := connectors.ParseChangeVersion(rows.Column(int(rows.NumCols()) - 2).(*array.Binary).Value(row))
	return v
}

// withoutTruncation removes a truncate event and, if it was applied, the preceding changes that it
// has superseded. It releases rows.
func withoutTruncation(rows arrow.RecordBatch, at int, applied bool) arrow.RecordBatch {
	defer rows.Release()
	truncation, keep := versionOf(rows, at), []int32{}
	for row := range int(rows.NumRows()) {
		if row > at || (row < at && (!applied || versionOf(rows, row).Survives(truncation))) {
			keep = append(keep, int32(row))
		}
	}
	columns := make([]arrow.Array, rows.NumCols())
	for i, c := range rows.Columns() {
		columns[i] = batch.Take(c, keep)
	}
	defer pack.Release(columns)
	return array.NewRecordBatch(rows.Schema(), columns, int64(len(keep)))
}

// openTransaction returns a change log whose transaction would make a barrier partial, or nil.
func (l *sourceLane) openTransaction() *changeLog {
	for _, c := range l.logs {
		isPartial := func(s *activeSplit) bool { return s.holdsAllResults() || l.gate.isPartial(s) }
		if c.inTransaction() && slices.ContainsFunc(c.splits, isPartial) {
			return c
		}
	}
	return nil
}

// finishTransactions delays a barrier until all change logs are at a transaction boundary. It gives
// up after a timeout, under backpressure, which only a checkpoint relieves, and if the barrier delays
// the last checkpoint of a run with a deadline.
func (l *sourceLane) finishTransactions(ctx context.Context) error {
	began, timeout := l.clock.Now(), transactionTimeout
	if l.snapshots.hold.Load() {
		timeout = stoppingTimeout
	}
	for ctx.Err() == nil && !l.blocked() && l.clock.Now().Sub(began) < timeout &&
		(l.overdue == nil || !l.overdue.Load()) {
		c := l.openTransaction()
		if c == nil || c.stalled {
			break
		}
		if d := l.limit.left(); d > 0 {
			l.pause(ctx, forRateLimit, d, nil)
			continue
		}
		if err := l.readLog(ctx, c); err != nil {
			return err
		}
		if c.pending == nil && !slices.ContainsFunc(c.splits, func(s *activeSplit) bool { return s.retry.IsZero() }) {
			l.pause(ctx, forInput, pollInterval, nil)
		}
	}
	return nil
}
