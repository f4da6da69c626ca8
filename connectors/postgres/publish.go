package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
)

// writer is a connection that publishes outputs.
type writer struct {
	*sinkConn
	table    *destination
	database string // as from incarnationOf
	used     bool   // it has published an output before
}

// acquire returns an idle connection from the pool, or opens a new one.
func (s *Sink) acquire(ctx context.Context) (*writer, error) {
	s.mu.Lock()
	if n := len(s.idle); n > 0 {
		w := s.idle[n-1]
		s.idle = s.idle[:n-1]
		s.mu.Unlock()
		return w, nil
	}
	s.mu.Unlock()
	conn, err := s.database().connectSink(ctx)
	if err != nil {
		return nil, err
	}
	w := &writer{sinkConn: conn}
	if w.database, err = incarnationOf(ctx, conn); err == nil {
		w.table, err = s.describe(ctx, conn)
	}
	if err != nil {
		closeNow(conn.Conn)
		return nil, markTransient(err)
	}
	return w, nil
}

// release returns a connection to the pool. After an error it closes the whole pool, because the
// idle connections may have the same fault.
func (s *Sink) release(w *writer, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.idle = append(s.idle, w)
		return
	}
	closeNow(w.Conn)
	for _, w := range s.idle {
		closeNow(w.Conn)
	}
	s.idle = nil
}

// Close closes the idle connections. The sink reconnects if it is used again.
func (s *Sink) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, w := range s.idle {
		_ = w.Conn.Close(ctx) // the server may be gone
	}
	s.idle = nil
	return nil
}

// closeNow closes a connection without waiting for the server.
func closeNow(conn *pgx.Conn) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = conn.Close(ctx) // the connection is discarded either way
}

// Publish implements connectors.Sink. One transaction stores the output's number and rows,
// so the output is atomic and a retry has no effect.
func (s *Sink) Publish(ctx context.Context, out connectors.Output) error {
	w, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	if err = s.publish(ctx, w, out); err == nil {
		w.used = true
		s.conflicts.Store(0)
	}
	return s.finish(w, err)
}

// conflictRetries bounds the retries after a foreign key violation or key collision, to about
// 13 seconds. Another publisher may be about to insert the missing row or delete the colliding
// row.
const conflictRetries = 8

// finish releases a connection, and classifies err as retryable or permanent.
func (s *Sink) finish(w *writer, err error) error {
	s.release(w, err)
	if err == nil {
		return nil
	}
	if _, changed := errors.AsType[*connectors.ChangeError](err); changed {
		return err
	}
	failed := fmt.Errorf("write to table %s: %w", w.table.display(), err)
	if _, isGuarded := errors.AsType[*connectors.ForeignRowsError](err); isGuarded {
		return failed
	}
	conflict := sqlState(err) == foreignKeyViolation || errors.Is(err, errKeyCollision)
	switch {
	case sqlState(err) == readOnlyTransaction:
		// Check has found the server writable, so this is a failover.
		return sabot.WithKind(sabot.Retry, failed)
	case !conflict && !permanent(err):
		return markTransient(failed)
	case w.used:
		// The connection may have cached an outdated table definition. The retry has a new one.
		return sabot.WithKind(sabot.Retry, failed)
	case conflict && s.conflicts.Add(1) <= conflictRetries:
		return sabot.WithKind(sabot.Retry, failed)
	}
	return sabot.Permanent(fmt.Errorf("write to table %s: %w; the rows are kept: "+
		"correct the table and start the job again", w.table.display(), withDetail(err)))
}

func (s *Sink) publish(ctx context.Context, w *writer, out connectors.Output) error {
	columns, op, err := s.bindOutput(ctx, w, out)
	if err != nil {
		return err
	}
	tx, err := w.claim(ctx, out.ID, cmp.Or(s.lockTimeout, 10*time.Second))
	if err != nil || tx == nil {
		return err
	}
	defer tx.Rollback(ctx) // no effect after a commit
	if err := s.write(ctx, w, tx, out, &copyEncoder{rows: out.Rows, columns: columns, op: op}); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

// bindOutput compares the table with its record, and then binds the columns of an output. DDL or a restore
// after this comparison is found by the next one, because the record stays the same.
func (s *Sink) bindOutput(ctx context.Context, w *writer, out connectors.Output) (
	columns []boundColumn, op int, err error) {
	rows := out.Rows.Schema()
	var now connectors.Identity
	if isRecorded(out.Identity) {
		if now, err = s.identify(ctx, w.sinkConn, w.database, out.ID, out.Identity); err != nil {
			return nil, 0, err
		}
		rows = withAcceptedNames(out.Identity, now, rows)
		if err := compareIdentities(out.Identity, now, rows); err != nil {
			return nil, 0, err
		}
	}
	columns, op = s.bind(w.table, rows)
	forgotten := func(c boundColumn) bool { return isForgotten(out.Identity, now, c.name) }
	return slices.DeleteFunc(columns, forgotten), op, nil
}

// write copies rows into the table. With a key, they go through a staging table and a merge.
func (s *Sink) write(ctx context.Context, w *writer, tx pgx.Tx, out connectors.Output, text *copyEncoder) error {
	columns, op := text.columns, text.op
	m := &merge{table: w.table, columns: columns, key: s.Key}
	if err := w.admitWrites(ctx, m.staged()); err != nil {
		return err
	}
	if len(s.Key) == 0 {
		return copyRows(ctx, tx, w.table.sql()+" ("+quoteList(columnNames(columns, nil))+")", text)
	}
	if _, err := tx.Exec(ctx, m.stage()); err != nil {
		return err
	}
	text.merge = m
	if err := copyRows(ctx, tx, m.staged(), text); err != nil {
		return err
	}
	if m.from > 0 {
		if err := w.fenceEarlierOutputs(ctx, tx, out.ID); err != nil {
			return fmt.Errorf("fence earlier publishers: %w", err)
		}
	}
	if out.Guarded {
		if err := s.guard(ctx, w, tx, out.ID); err != nil {
			return err
		}
	}
	if op >= 0 && len(m.spelled()) > 0 {
		if err := m.checkCollisions(ctx, tx); err != nil {
			return err
		}
	}
	if err := w.tally(ctx, tx, out.ID, m); err != nil {
		return fmt.Errorf("count the keys: %w", err)
	}
	return m.apply(ctx, tx)
}

func copyRows(ctx context.Context, tx pgx.Tx, into string, from *copyEncoder) error {
	conn := tx.Conn().PgConn()
	_, err := conn.CopyFrom(ctx, copyInput{from, silence.Of(conn.Conn())}, "copy "+into+" from stdin")
	from.stop()
	if e := from.rows.Err(); e != nil {
		return e // the cause for which the COPY was aborted
	}
	return err
}
