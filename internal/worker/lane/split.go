package lane

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/internal/worker/pushdown"
	"github.com/sabot-stream/sabot/internal/worker/readerstate"
	"github.com/sabot-stream/sabot/timers"
)

// sourceInput is one source as read by one lane.
type sourceInput struct {
	name         string
	table        string // see plan.SourceSpec.Table
	label        string // for messages; see plan.UserNames
	hidden       bool   // readers see none of its results before it has caught up
	component    int    // see componentsOf
	isSkipped    bool   // the open round does not wait for it
	hasCaughtUp  bool   // at some barrier; see hasWaitingInput
	lastRead     uint64 // the latest activeSplit.lastRead of its splits
	catchUp      catchUp
	downstream   func() []*plan.Node // the source and the nodes that it feeds; nil for a mirrored table
	index        int                 // among the sources of the job
	spec         *plan.SourceSpec
	impl         connectors.Source
	schema       *arrow.Schema // of the columns that are read
	columns      []string      // all columns of the source
	described    *arrow.Schema // their types, before field pruning
	unpruned     *arrow.Schema // requested in place of schema, or nil; see connectors.SourceCapabilities.Prunes
	sharedClient connectors.SharedClientFunc
	live         bool                      // splits may be added, so the source does not end
	high         base.Time                 // the watermark that the manifest records
	time         *stateless.TimeAssigner   // nil if the source itself assigns no event time
	assigners    []*stateless.TimeAssigner // as in plan.Watermarks
	idle         time.Duration             // idle timeout
	watermarks   plan.Watermarks
	backlog      connectors.Backlog // NoBacklog unless the order of its rows could make some late
	where        *plan.Expr         // pushed-down predicate; may be nil
	recorder     *recorder
	router       *router
	pacer        *callPacer // nil if its rows wait for no calls
	flow         *Counter
	to           []target
	sent         base.Time // watermark sent last
	peers        *sourcePeers
	counts       counts
	schemas      schemaUses
	unknown      []*pb.UnknownField     // since the lane started
	removed      []*pb.UnknownField     // since the lane started
	truncations  connectors.Truncations // committed, or completed by this lane

	truncated bool // as in pb.Source
	front     committedFront
	// hasWarnedOfClock is set once the lane has said that the source's rows are ahead of the clock.
	hasWarnedOfClock bool

	mirror  *plan.MirrorSpec               // may be nil
	capture *connectors.Capture            // nil unless the source is a captured table that no mirror copies
	copying func(connectors.Position) bool // nil unless a mirror copies the table; see connectors.Capture

	twins       string      // as in pb.Source
	twinsDiffer bool        // likewise, as of the splits that the lane has adopted
	shared      *sharedRead // nil unless it can share readers with a twin

	gated  bool // it waits for a table; see gate
	loaded bool // it is such a table, and has caught up in this lane

	parallel     bool // it has several splits, and is not sequential
	positioned   bool // its rows need positions
	sequential   bool // as in pb.Source
	dictionaries bool // readers may return dictionary-encoded strings
}

// request completes a lane's request for one split of the source.
func (in *sourceInput) request(req connectors.OpenRequest, split connectors.Split) connectors.OpenRequest {
	req.Schema, req.Split = in.requested(), split
	req.Columns, req.Described, req.SharedClient = in.columns, in.described, in.sharedClient
	req.SkipLost = in.spec.SkipLost && !in.normalized()
	req.EventTime, req.TimeZone = len(in.assigners) > 0, in.spec.TimeZone
	return req
}

// timeColumn returns the column that alone determines the source's watermark, or "".
func (in *sourceInput) timeColumn() string {
	if len(in.assigners) != 1 || in.assigners[0] != in.time {
		return ""
	}
	e, _ := in.spec.EventTime()
	for e.Op == plan.OpCast && e.KeepsTime {
		e = e.Args[0]
	}
	return e.Column
}

// setColumns adopts the source's columns from the schema in the manifest.
func (in *sourceInput) setColumns(schema []byte) error {
	if len(schema) == 0 {
		return nil
	}
	all, err := schemacodec.Decode(schema)
	if err != nil {
		return fmt.Errorf("source %q: %w", in.label, err)
	}
	in.described, in.columns = all, make([]string, all.NumFields())
	for i, f := range all.Fields() {
		in.columns[i] = f.Name
	}
	if in.spec.Capture != nil || in.impl.Capabilities().Prunes {
		return nil
	}
	fields := slices.DeleteFunc(all.Fields(), func(f arrow.Field) bool { return !batch.Supported(f.Type) })
	whole := batch.NormalizeSchema(arrow.NewSchema(fields, nil))
	if !slices.EqualFunc(whole.Fields(), in.schema.Fields(), pack.SameField) {
		in.unpruned = whole
		in.where = nil // It is compiled for the pruned types.
	}
	return nil
}

// activeSplit is a split that a lane is reading.
type activeSplit struct {
	in       *sourceInput
	split    connectors.Split
	ordinal  uint64 // as in pb.Split
	reader   connectors.Reader
	log      *changeLog         // reads a captured table in place of reader
	state    *readerstate.Store // of that table
	clearing clearing           // likewise
	bulk     bulkShare          // likewise
	assigned []assignedTimes    // by assigner
	splitState
	awaitsCopy bool // it owed rows when it last reached the end of its log
	// skipsRounds means that a round has ended during its snapshot, before its reader has answered. Its
	// results stay held until then.
	skipsRounds bool

	hasUnknownEnd bool // it is unbounded, and its reader does not implement connectors.EndProber

	waits    bool                // blocked until its predecessors end
	settled  bool                // it has ended, and its successors are known
	reached  uint64              // the latest round whose end it has reached; 0: none
	probe    probe               // of its reader, or of its log if it is the first split of that
	from     int64               // rows before this event time are ignored
	until    int64               // and so are rows from this one on
	lastRead uint64              // value of sourceLane.reads at the last read
	silence  timers.IdleDetector // how long the reader has had no rows
	trail    timers.Trail
	openedAt base.Time // of its reader
	retry    time.Time // time of the next poll
	parked   bool      // closed by the scheduler; reopens at its position
	notifies bool      // the reader is a connectors.Notifier
	notified atomic.Bool
	listener atomic.Pointer[connectors.CommitListener]
	lagger   atomic.Pointer[connectors.Lagger]
	monitor  silence.Monitor
	status   atomic.Pointer[splitStatus] // nil: not read since the group started

	unordered  bool // the last chunk had connectors.Chunk.Unordered, and it counts
	hasTrailed bool // its trail has changed since the lane started
	overflows  bool // it has rows for a congested sink
	paused     bool // it is not read, because of a congested sink or the gate; see sourceLane.pauseSplits

	twins   []*activeSplit // the same split of all twin sources, including this one
	drained bool           // the last poll has found that no rows are left
	stale   bool           // a twin has read records since its reader was opened
	alone   bool           // it no longer shares a reader; see mayConcernOneTwin

	truncating *connectors.Chunk // read, but waiting for the end of its truncation
}

// idle reports whether polls have been empty for the source's idle timeout.
func (s *activeSplit) idle() bool {
	return s.silence.Idle(s.in.idle) || (s.in.idle > 0 && s.trail.Waited >= s.in.idle)
}

// isBehind reports whether the split has yet to catch up with its input since the lane started.
func (s *activeSplit) isBehind() bool { return s.isBefore(1) || s.awaitsCopy }

// isHidden reports whether only builds read the split, and cannot end before it has caught up.
func (s *activeSplit) isHidden() bool { return s.in.hidden && s.isBehind() }

// inTransaction reports whether the rows so far end inside a source transaction.
func (s *activeSplit) inTransaction() bool {
	return s.truncating != nil || (s.log != nil && s.log.inTransaction())
}

// holdsAllResults reports whether the split is inside a transaction that visible results read.
func (s *activeSplit) holdsAllResults() bool { return s.inTransaction() && !s.isHidden() }

// isBefore reports whether the split has yet to reach the end of a round.
func (s *activeSplit) isBefore(round uint64) bool {
	return (!s.ended && s.reached < round) || (s.interrupted && !s.settled)
}

// readable reports whether the lane may read the split now.
func (s *activeSplit) readable() bool { return !s.ended && !s.waits && !s.paused }

func (s *activeSplit) key() splitKey { return splitKey{s.source, string(s.id), s.added} }

// positions returns batch.Rows.Positions for n rows, starting at row number first. Numbers that
// exceed their bits saturate, which leaves the rows in their order of arrival.
func (s *activeSplit) positions(first int64, n int) []int64 {
	const sourceBits, splitBits, rowBits = 4, 24, 35
	if s.ordinal >= 1<<splitBits-1 {
		first = 1 << rowBits
	}
	split := int64(min(s.in.index, 1<<sourceBits-1))<<splitBits | int64(min(s.ordinal, 1<<splitBits-1))
	positions := make([]int64, n)
	for i := range positions {
		positions[i] = split<<rowBits | min(first+int64(i), 1<<rowBits-1)
	}
	return positions
}

// noteRecords records a poll that returned records. They restart the idle timeout only if they are
// timed: records that are filtered out before their event time is assigned cannot advance the
// watermark, so they must not hold it back either.
func (s *activeSplit) noteRecords(now time.Time, timed bool) {
	if timed && s.in.idle > 0 {
		s.readUs = now.UnixMicro()
	}
	s.silence = timers.ResumeIdleDetector(time.Duration(now.UnixMicro()-s.readUs) * time.Microsecond)
}

// lag returns the reader's lag, or false if the reader is not a Lagger. Any goroutine may call it.
func (s *activeSplit) lag() (lag connectors.Lag, ok bool) {
	lagger := s.lagger.Load()
	if lagger != nil {
		lag = (*lagger).Lag().At(clock.Real().Now())
	}
	since, err := s.monitor.Longest()
	if err != nil && (lag.Outage == nil || lag.Outage.OfCopy || since.Before(lag.Outage.Since)) {
		lag.Outage = &connectors.Outage{Since: since, Err: err}
	}
	return lag, lagger != nil
}

// monitored returns the context for the calls of the split's reader.
func (s *activeSplit) monitored(ctx context.Context) context.Context {
	return silence.WithMonitor(ctx, &s.monitor)
}

// noteEmpty records an empty poll and schedules the next. It reports whether the lag is known to be
// 0.
func (s *activeSplit) noteEmpty(now time.Time) (nothing bool) {
	idle := s.in.idle
	lag, _ := s.lag()
	if nothing = lag.Empty(); nothing && !lag.Uncommitted && !s.defersWatermark() {
		s.silence.RecordEmpty(now, idle)
	} else {
		s.silence.RecordUnknown(now)
	}
	if lag.Uncommitted || lag.Outage != nil { // rows may be waiting that the reader cannot see
		s.trail = timers.Trail{}
	}
	wait := pollInterval
	if s.notifies {
		wait = notifyInterval
	}
	if idle > 0 { // often enough to become idle in time
		wait = min(wait, max(time.Millisecond, idle/timers.IdlePolls))
	}
	s.retry = now.Add(wait)
	return nothing
}

// pacer returns the pacer of the split's reader, which its twins may share, or nil.
func (s *activeSplit) pacer() *callPacer { return cmp.Or(s.in.pacer, pacerOf(s.twins)) }

// open opens the split at its position.
func (s *activeSplit) open(ctx context.Context, req connectors.OpenRequest, wake chan struct{}) error {
	req = s.in.request(req, s.split)
	predicate, err := pushdown.Predicate(s.in.where, s.in.spec, s.in.schema, req.Now(), nil)
	if err != nil {
		return fmt.Errorf("open split %q of source %q: %w", s.id, s.in.label, err)
	}
	req.Position, req.Predicate, req.Dictionaries = s.position, predicate, s.in.dictionaries
	req.Excludes, req.TimeColumn = pushdown.Excludes(s.in.where, s.in.spec, s.in.schema), s.in.timeColumn()
	if s.sharesReads() { // a twin may share this reader later
		req = s.in.shared.widen(req)
	}
	req.MaxRows, req.Pace = s.pacer().limits(req.MaxRows)
	r, err := s.in.impl.Open(s.monitored(ctx), req)
	if err != nil {
		return fmt.Errorf("open split %q of source %q: %w", s.id, s.in.label, err)
	}
	s.reader, s.stale = r, false
	s.attach(r, wake)
	return nil
}

// attach connects the split to the optional interfaces of its reader.
func (s *activeSplit) attach(r any, wake chan struct{}) {
	if c, ok := r.(connectors.CommitListener); ok {
		s.listener.Store(&c)
		c.Committed(s.position)
	}
	s.probe = probe{}
	s.probe.reader, _ = r.(connectors.EndProber)
	if l, ok := r.(connectors.Lagger); ok {
		s.lagger.Store(&l)
	}
	if n, ok := r.(connectors.Notifier); ok {
		s.notifies = true
		n.Notify(func() {
			s.notified.Store(true)
			base.Signal(wake)
		})
	}
}

// close closes the split's reader, if any.
func (s *activeSplit) close() error {
	if s.reader == nil {
		return nil
	}
	err := s.reader.Close()
	s.reader, s.probe = nil, probe{}
	return err
}

// splitStatus is an immutable copy of a split's progress for other goroutines.
type splitStatus struct {
	rows      int64
	watermark base.Time
	done      float64
	ended     bool
	quiet     bool // the last read returned no rows
	idle      bool
}

func (s *activeSplit) publishStatus() {
	s.status.Store(&splitStatus{s.rows, s.watermark, s.done, s.ended, s.silence.Quiet(), s.idle()})
}

// parkable reports whether the reader can be closed and reopened without missing callbacks.
func (s *activeSplit) parkable() bool {
	return s.reader != nil && s.split.Bounded && !s.notifies && s.listener.Load() == nil
}

// resumed returns a split with its committed position and watermark.
func resumed(in *sourceInput, s *pb.Split) *activeSplit {
	r := &activeSplit{
		in:      in,
		ordinal: s.Ordinal,
		waits:   len(s.After) > 0,
		settled: s.Settled,
		split: connectors.Split{
			ID:      connectors.SplitID(s.Id),
			Version: s.Version,
			Bytes:   s.Bytes,
			Bounded: s.Bounded,
		},
	}
	r.from, r.until = timeBounds(in.impl, r.split.ID)
	r.splitState = splitState{
		source:    in.name,
		id:        r.split.ID,
		added:     s.Added,
		position:  connectors.Position(s.Position),
		rows:      s.Rows,
		dead:      s.Dead,
		watermark: checkpoint.WatermarkOf(s),
		done:      s.Done,
		ended:     s.Ended,
		readUs:    s.ReadUs,
	}
	r.problem, r.interrupted = s.Problem, s.Interrupted
	r.resumeTimes(s)
	r.silence = timers.ResumeIdleDetector(time.Duration(s.SilentUs) * time.Microsecond)
	return r
}

// timeBounds returns the event times that a split provides, see connectors.SourceCapabilities.
func timeBounds(impl connectors.Source, id connectors.SplitID) (from, until int64) {
	from, until = stateless.Earliest, math.MaxInt64
	if bounds := impl.Capabilities().TimeBounds; bounds != nil {
		a, b := bounds(id)
		if !a.IsZero() {
			from = int64(base.TimeOf(a))
		}
		if !b.IsZero() {
			until = int64(base.TimeOf(b))
		}
	}
	return from, until
}

// changeLog is the captured tables of a lane that share a change log, and therefore a reader.
type changeLog struct {
	splits  []*activeSplit // one for each table
	reader  connectors.LogReader
	pending []connectors.Chunk // read, but waiting for the end of their truncation
	stalled bool               // it is read no further, because a mirror needs a new plan

	isTruncating bool // the first truncation in pending has begun
}

func (c *changeLog) inTransaction() bool { return c.pending != nil || c.reader.InTransaction() }

// splitKey identifies a split. A later split with the same id differs in added.
type splitKey struct {
	source, id string
	added      uint64
}

// Poll intervals of an empty split. Readers that send notifications are polled only as a fallback.
const (
	pollInterval   = 20 * time.Millisecond
	notifyInterval = time.Second
)

// sourcePeers holds each lane's summary of its splits of one source. The source lanes share it.
type sourcePeers struct {
	mu    sync.Mutex
	lanes []timers.Source // Version is 0 until the lane has started
	moved []chan struct{} // by lane: sourceLane.peerMoved; nil until it has started
}

// dropped credits rows that the reader filtered out to the input counts of the filters.
func (in *sourceInput) dropped(rows int) {
	for _, t := range in.to {
		if filter, ok := t.(*node); ok {
			filter.counts.in += int64(rows)
		}
	}
}

// requested returns the columns that the source's reader returns.
func (in *sourceInput) requested() *arrow.Schema {
	if in.spec.Capture == nil {
		return cmp.Or(in.unpruned, in.schema)
	}
	return changecodec.WithoutMarks(changecodec.WithoutColumns(in.schema), in.changes())
}

// changes returns the options of a mirrored table, and the zero value for any other source.
func (in *sourceInput) changes() connectors.MirrorChanges {
	if in.mirror == nil {
		return connectors.MirrorChanges{}
	}
	return connectors.MirrorChanges(in.mirror.Changes)
}

// isMirrored is as for plan.Node.
func (in *sourceInput) isMirrored() bool { return in.copying != nil }

// normalized reports whether the source's only target is the shuffle to a normalize operator.
func (in *sourceInput) normalized() bool { return in.spec.Capture != nil && in.spec.Capture.Normalized }
