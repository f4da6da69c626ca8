package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/logfeed"
)

const (
	linger            = 10 * time.Millisecond // how long committed rows wait for others to fill their chunk
	statusInterval    = time.Second           // between confirmations of the committed position
	lastStatusTimeout = time.Second           // for the confirmation when a reader is closed
	verifyInterval    = 3 * time.Second       // between comparisons of the catalog with the positions
	maxVerifyInterval = 15 * time.Second
	// quietInterval is how often the position advances while no captured table changes. This
	// heartbeat lets the server discard the log of other tables.
	quietInterval = 10 * time.Second
)

// errCaughtUp ends a stream at the LSN of a snapshot, or when a snapshot can begin.
var errCaughtUp = errors.New("the log has reached the snapshot")

// logStream reads the log from one connection, until it pauses or closes the connection.
type logStream struct {
	*feed
	snapshot  *pendingSnapshot // at which it stops; may be nil
	interrupt func() bool      // may be nil
	backlog   lsn              // the end of the log when the stream began

	// A message must not cost time for each table, so these select the tables that it concerns.
	following map[uint32][]*capture // by OID
	stepped   []*capture            // tables that have counted a change in this transaction
	resyncing []*capture            // tables whose resnapshot ends at verified

	// undescribed has the descriptions that the connection received before its pause. Each applies
	// again at the table's next change, because a copy changes the layouts and adds tables.
	undescribed map[uint32]relation

	open     bool   // between the begin and the commit of a transaction, which commits at feed.lsn
	xid      uint32 // of that transaction
	skipping bool   // within a transaction before the position, which is sent only for the replay
	change   change
	relation uint32 // of the previous message, if it described one

	verified           lsn  // the catalog was read after all transactions before this LSN
	spotChecked        lsn  // likewise for a single table; see verifyRelation
	announced          lsn  // the last LSN that was delivered to the reader
	visible            lsn  // the commit that awaitVisible has seen last
	due                bool // the decoded rows have lingered long enough
	verifyAt, statusAt time.Time
	probe              streamProbe
	verifiedMark       activityMark // as of just before the last verification

	// verifiedTime is the server's time just before the log ended at verified. It is 0 once it has
	// been delivered as a heartbeat, or if no table needs one.
	verifiedTime int64
}

// follow reads the log, up to a snapshot unless that is nil. Once interrupt returns true, it stops
// between two transactions. If it succeeds, it leaves its connection paused.
func (f *feed) follow(ctx context.Context, snapshot *pendingSnapshot, interrupt func() bool) error {
	s := &logStream{feed: f, snapshot: snapshot, interrupt: interrupt}
	for {
		if err := s.run(ctx); !errors.Is(err, errSlotDue) {
			return err
		}
		if err := f.advanceSlot(ctx); err != nil {
			return err
		}
		// If these goals moved with each stream, a feed that lags would never reach them.
		s = &logStream{feed: f, snapshot: snapshot, interrupt: interrupt, backlog: s.backlog, probe: s.probe}
	}
}

// run streams the log from the paused connection, or from a new one.
func (s *logStream) run(ctx context.Context) (err error) {
	f := s.feed
	if err := s.verifyAll(ctx); err != nil {
		return err
	}
	s.indexTables()
	s.backlog = cmp.Or(s.backlog, s.verified)
	conn := f.resume(ctx)
	isNew := conn == nil
	if isNew {
		if conn, err = f.acquireSlot(ctx); err != nil {
			return err
		}
	}
	f.stream = conn
	sieve := sieveOf(conn.PgConn)
	sieve.limit, sieve.needs = f.tables[0].rowLimit, s.needs
	defer func() { f.endStream(ctx, err) }()
	// A context for each message would cost more than decoding it, so deadlines take its place.
	defer context.AfterFunc(ctx, func() { _ = conn.Conn().SetReadDeadline(wall.Now()) })()
	defer f.interruptForProbes(conn.Conn())()
	if isNew {
		if err := f.checkSlot(ctx); err != nil { // again, now that this connection holds the slot
			return err
		}
	} else {
		f.replay = nil // This very connection has sent the log before the position.
		s.undescribed = maps.Clone(conn.relations)
	}
	if err := f.prune(ctx); err != nil {
		return err
	}
	var refusal *pgconn.PgError
	switch err = s.receive(ctx); {
	case conn.isAbandoned && (errors.Is(err, errCaughtUp) || sabot.KindOf(err) == sabot.Internal):
		return retry("the server has ended the stream of replication slot %s", f.slot)
	case errors.Is(err, errCaughtUp):
		return f.sendStatus(ctx) // The stream may have been too short for a periodic status.
	case s.snapshot != nil && s.snapshot.isReady && s.snapshot.err != nil: // the log is not at fault
		return err
	case errors.As(err, &refusal) && permanent(err):
		if err := s.verifyAll(ctx); err != nil { // it explains most refusals
			return err
		}
		return f.tables[0].incomplete("the server cannot decode it: %v; fix the cause, and drop replication slot %s",
			err, f.slot)
	}
	return err
}

// endStream pauses the connection of a stream that has caught up. Otherwise it closes the connection.
func (f *feed) endStream(ctx context.Context, err error) {
	conn := f.stream
	defer func() { f.stream = nil }()
	if err == nil && ctx.Err() == nil {
		f.pause(ctx, conn)
		return
	}
	// A short run ends right after its checkpoint. If this confirmation is lost, the next run repeats it.
	if ctx.Err() != nil && conn.Conn().SetWriteDeadline(wall.Now().Add(lastStatusTimeout)) == nil {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastStatusTimeout)
		defer cancel()
		_ = f.sendStatus(last)
	}
	_ = conn.Close(ctx) // nothing is pending
}

func (s *logStream) indexTables() {
	s.following = map[uint32][]*capture{}
	for _, t := range s.tables {
		if t.takesLog() {
			s.following[t.at.Table.OID] = append(s.following[t.at.Table.OID], t)
		}
		if t.at.Resync && !t.at.Copying {
			s.resyncing = append(s.resyncing, t)
		}
	}
	s.stepped = slices.Clone(s.tables)
}

// receive decodes messages until an error. A read deadline interrupts it for periodic work: soon
// after a message, and otherwise for the next status.
func (s *logStream) receive(ctx context.Context) error {
	// Each status requests a keepalive, so even an idle server responds, and the connection does
	// not count as silent.
	for {
		if err := s.tick(ctx); err != nil {
			return err
		}
		for n := 0; ; n++ {
			// Only the first message moves the deadline. If every message did, a steady stream
			// would starve tick, which confirms positions and verifies the tables.
			if n < 2 {
				timeout := []time.Duration{statusInterval, s.linger()}[n]
				if err := s.stream.Conn().SetReadDeadline(wall.Now().Add(timeout)); err != nil {
					return err
				}
			}
			// A later cancellation moves the deadline, so the read needs no context.
			if n < 2 && ctx.Err() != nil {
				return ctx.Err()
			}
			if n < 2 && s.hasNewProbe() { // so does a later probe
				break
			}
			message, err := s.stream.receive()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			switch m := message.(type) {
			case *pgproto3.ErrorResponse:
				err = pgconn.ErrorResponseToPgError(m)
			case *pgproto3.CopyData:
				err = s.decode(ctx, m.Data)
			}
			if err != nil {
				return err
			}
			if n == 0 {
				s.noteAnswer(ctx)
			}
			if s.passesProbe() || s.mustAdvanceSlot() {
				break
			}
		}
	}
}

func (s *logStream) linger() time.Duration {
	return max(linger, logfeed.Linger(len(s.tables)))
}

// tick does the periodic work.
func (s *logStream) tick(ctx context.Context) error {
	now := wall.Now()
	if !now.Before(s.verifyAt) {
		if err := s.verifyAll(ctx); err != nil {
			return err
		}
		if err := s.prune(ctx); err != nil {
			return err
		}
	}
	if s.hasNewProbe() {
		if err := s.verifyForProbe(ctx); err != nil {
			return err
		}
	}
	// Only a keepalive shows that the server has passed the end of a probe without finding changes.
	awaitsKeepalive := !s.open && s.lsn < s.probe.end
	if !now.Before(s.statusAt) || awaitsKeepalive {
		if err := s.sendStatus(ctx); err != nil {
			return err
		}
		s.statusAt = now.Add(statusInterval)
	}
	if s.replay != nil { // nothing may be delivered in a history that is still in doubt
		return nil
	}
	if s.mustAdvanceSlot() {
		return cmp.Or(s.flush(ctx), errSlotDue)
	}
	if s.lsn >= s.verified {
		s.retries.Reset()
	}
	if err := s.announce(ctx, now); err != nil {
		return err
	}
	s.answerProbe()
	return nil
}

// mustAdvanceSlot reports whether the stream must end now, so that the feed can advance the slot.
func (s *logStream) mustAdvanceSlot() bool {
	return s.confirmation.due != 0 && !s.open && !s.skipping && s.replay == nil
}

// announce delivers the rows that have lingered, a heartbeat, or the progress of the stream.
func (s *logStream) announce(ctx context.Context, now time.Time) error {
	s.due = s.open
	if !s.open && s.lsn >= s.verified && s.verifiedTime != 0 {
		s.through, s.verifiedTime = max(s.through, s.verifiedTime), 0
		s.announced, s.hasHeartbeat = s.lsn, true
		return s.flush(ctx)
	}
	if s.open {
		return nil
	}
	hasAdvanced := s.lsn != s.announced
	s.announced = s.lsn
	// The first position is sent only at the end of the log, so that a short run releases all of
	// it.
	mayReportPosition := s.lsn >= s.verified || !s.flushed.IsZero()
	isPositionDue := mayReportPosition && now.Sub(s.flushed) >= quietInterval
	// The server may write nothing more, so a position that came too early is sent once it is due.
	switch {
	case s.rows > 0 || (isPositionDue && (hasAdvanced || s.owesPosition)):
		return s.flush(ctx)
	case hasAdvanced:
		s.owesPosition = true
		return s.deliver(ctx, nil)
	}
	return nil
}

// verifyAll verifies the definitions of all tables. The end of the log is published afterwards, so
// that a job which has caught up has also noticed all DDL before that point.
func (s *logStream) verifyAll(ctx context.Context) error {
	at, err := s.serverTime(ctx, s.queries)
	if err != nil {
		return err
	}
	findMark := s.readActivity
	if s.hasNewProbe() {
		findMark = s.beginProbe
	}
	mark, err := findMark(ctx)
	if err != nil {
		return err
	}
	began := wall.Now()
	if err := s.verifyUpTo(ctx, mark.end, mark); err != nil {
		return err
	}
	// With thousands of tables, the verifications must not keep the server busy.
	pause := min(max(verifyInterval, 20*wall.Now().Sub(began)), maxVerifyInterval)
	s.verifyAt, s.statusAt, s.verifiedTime = wall.Now().Add(pause), time.Time{}, at
	return nil
}

// verifyUpTo verifies the tables that follow the log, which has been seen to end at end. It does not
// read the catalog if the server has been idle since the previous verification.
func (s *logStream) verifyUpTo(ctx context.Context, end lsn, mark activityMark) error {
	if mark != s.verifiedMark {
		if err := s.verify(ctx, s.queries, s.followingTables()); err != nil {
			return err
		}
	}
	s.verified, s.verifiedMark = end, mark
	s.publishEnd(end)
	return nil
}

// serverTime returns a time before which the server's log has all commits, or 0 if no table needs
// it. A standby knows only the time of the last commit that it has replayed.
func (f *feed) serverTime(ctx context.Context, db *pgx.Conn) (micros int64, err error) {
	if !f.needsTimes {
		return 0, nil
	}
	var at time.Time
	err = db.QueryRow(ctx, `select case when pg_is_in_recovery()
		then coalesce(pg_last_xact_replay_timestamp(), '2000-01-01Z') else clock_timestamp() end`).Scan(&at)
	if err != nil {
		return 0, fmt.Errorf("read the server's clock: %w", err)
	}
	return at.UnixMicro(), nil
}

// decode handles one message of the streaming replication protocol.
func (s *logStream) decode(ctx context.Context, data []byte) error {
	w := wire{b: data}
	switch w.uint8() {
	case 'w':
		w.bytes(24)
		if len(w.b) == 0 { // two LSNs and a time, which pgoutput repeats
			return errMessage
		}
		err := s.message(ctx, w.b)
		if w.b[0] == beginMessage && errors.Is(err, errCaughtUp) { // The next stream begins with it.
			s.stream.unread = slices.Clone(data)
		}
		return err
	case 'k':
		sent, _, reply := lsn(w.uint64()), w.time(), w.uint8() == 1
		if reply {
			s.statusAt = time.Time{}
		}
		if s.open || s.skipping || w.err() != nil {
			return w.err()
		}
		if sent >= s.verified {
			s.since = wall.Now()
		}
		return s.advance(ctx, sent)
	}
	return nil
}

// replayBegin compares a transaction with the history, if it is sent before the position is reached.
func (s *logStream) replayBegin(ctx context.Context, c commit) error {
	switch {
	case s.replay == nil:
	case c == s.history.Last:
		s.replay.awaited = false
	case s.replay.awaited:
		return s.lacksLast(ctx)
	case s.replay.strict && c.LSN < s.lsn:
		return s.skipGap(ctx, connectors.Diverged, fmt.Sprintf("the log has a transaction at %s that the job has "+
			"not seen there, as after a failover or a restore from a backup", c.LSN))
	}
	return nil
}

// replayTo ends the replay if the stream has reached the position.
func (s *logStream) replayTo(ctx context.Context, at lsn) error {
	switch {
	case s.replay == nil:
	case s.replay.awaited && at > s.history.Last.LSN:
		return s.lacksLast(ctx)
	case !s.replay.awaited && at >= s.lsn:
		s.replay, s.history.origin = nil, s.server.origin
		s.statusAt = time.Time{} // The position may be confirmed now, and a short run ends soon.
		s.confirmation.endReplay()
	}
	return nil
}

func (s *logStream) lacksLast(ctx context.Context) error {
	return s.skipGap(ctx, connectors.Diverged, fmt.Sprintf("the log lacks the transaction that the job has read at %s, "+
		"as after a failover or a restore from a backup", s.history.Last.LSN))
}

// advance moves the position to an LSN between two transactions.
func (s *logStream) advance(ctx context.Context, at lsn) error {
	if err := s.replayTo(ctx, at); err != nil || s.replay != nil {
		return err
	}
	stopAt, err := s.limit(ctx, at)
	if err != nil {
		return err
	}
	if stopAt != 0 {
		at = min(at, stopAt)
	}
	if at > s.lsn {
		for _, t := range s.stepped {
			t.step, t.at.Step = 0, 0
		}
		s.stepped = s.stepped[:0]
	}
	// The end of a resnapshot is delivered even without rows. Otherwise, a short run would commit a
	// position that still accepts losses, and the next run would accept new ones.
	endsResync := at >= s.verified && len(s.resyncing) > 0
	if endsResync {
		for _, t := range s.resyncing {
			t.at.Resync = false
		}
		s.resyncing = nil
	}
	if s.lsn = max(s.lsn, at); stopAt != 0 && s.lsn >= stopAt {
		return errCaughtUp
	}
	// The next session would make the server decode the backlog again, such as a table's rewrite.
	if s.interrupt != nil && s.lsn >= s.backlog && s.interrupt() {
		if err := s.flush(ctx); err != nil {
			return err
		}
		s.answerProbe()
		return errCaughtUp
	}
	// Chunks end between transactions where they can, because only there can a checkpoint follow.
	completesTransaction := s.partial && !s.inTransaction()
	halfFull := 2*s.rows >= s.pace.Limit(s.maxRows)
	hasLingered := s.due && s.rows > 0
	if completesTransaction || endsResync || hasLingered || halfFull {
		s.due = false
		return s.flush(ctx)
	}
	return nil
}
