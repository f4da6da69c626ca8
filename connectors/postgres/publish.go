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
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/connectors/silence"
)

// Publish implements connectors.Sink. One transaction stores the output's number and rows,
// so the output is atomic and a retry has no effect.
func (s *Sink) Publish(ctx context.Context, out connectors.Output) error {
	return s.with(ctx, s.connections().publishers, func(w *writer) error {
		err := s.publish(ctx, w, out)
		if err == nil {
			s.conflicts.Store(0)
		}
		return s.classify(w, err)
	})
}

// conflictRetries bounds the retries after a foreign key violation or key collision, to about
// 13 seconds. Another publisher may be about to insert the missing row or delete the colliding
// row.
const conflictRetries = 8

// classify marks the error of a write as retryable or permanent.
func (s *Sink) classify(w *writer, err error) error {
	if _, changed := errors.AsType[*connectors.ChangeError](err); changed || err == nil || w.table == nil {
		return err
	}
	failed := fmt.Errorf("write to table %s: %w", w.table.display(), err)
	if _, isGuarded := errors.AsType[*connectors.ForeignRowsError](err); isGuarded {
		return failed
	}
	conflict := sqlState(err) == foreignKeyViolation || errors.Is(err, errKeyCollision)
	switch {
	case sqlState(err) == readOnlyTransaction:
		// Inspect has found the server writable, so this is a failover.
		return sabot.WithKind(sabot.Retry, failed)
	case !conflict && !permanent(err):
		return markTransient(failed)
	case w.isCached:
		// The connection may have cached an outdated table definition. The retry has a new one.
		return sabot.WithKind(sabot.Retry, failed)
	case conflict && s.conflicts.Add(1) <= conflictRetries:
		return sabot.WithKind(sabot.Retry, failed)
	case s.mirrored != nil: // the engine adds the remedy
		return sabot.Permanent(withDetail(failed))
	}
	return sabot.Permanent(fmt.Errorf("write to table %s: %w; the rows are kept: "+
		"correct the table and start the job again", w.table.display(), withDetail(err)))
}

func (s *Sink) publish(ctx context.Context, w *writer, out connectors.Output) error {
	var last uint64
	var err error
	if s.mirrored != nil {
		if last, err = s.prepareToFollow(ctx, w, out); err != nil {
			return err
		}
	}
	columns, op, err := s.bindOutput(ctx, w, out)
	if err != nil {
		return err
	}
	tx, err := w.claim(ctx, out.ID, cmp.Or(s.lockTimeout, 10*time.Second))
	if err != nil || tx == nil {
		return err
	}
	defer tx.Rollback(ctx) // no effect after a commit
	if err := s.write(ctx, w, tx, out, &copyEncoder{rows: out.Rows, columns: columns, op: op}, last); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

// bindOutput compares the table with its record, and then binds the columns of an output. DDL or a restore
// after this comparison is found by the next one, because the record stays the same.
func (s *Sink) bindOutput(ctx context.Context, w *writer, out connectors.Output) (
	columns []boundColumn, op int, err error) {
	rows := out.Rows.Schema()
	if err := s.loadTable(ctx, w, rows); err != nil {
		return nil, 0, err
	}
	if s.mirrored != nil { // it has marks instead of a record
		out.Identity = connectors.Identity{}
	}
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

// write copies rows into the table. With a key, they go through a staging table and a merge. Last is as
// for follow.
func (s *Sink) write(ctx context.Context, w *writer, tx pgx.Tx, out connectors.Output, text *copyEncoder,
	last uint64) error {
	if s.copiesView() {
		return s.writeView(ctx, w, tx, out, text, last)
	}
	columns := text.columns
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
	var err error
	if s.mirrored != nil {
		err = s.follow(ctx, w, out, m, last)
	} else {
		err = s.protectOthers(ctx, w, tx, out, m)
	}
	if err != nil {
		return err
	}
	if mirroring.KeepsDeleted(s.mirrored) {
		return s.applyKeeping(ctx, tx, *m, mirroring.MarksIn(out.Rows.Schema(), s.mirrored))
	}
	return m.apply(ctx, tx)
}

// protectOthers precedes the merge into a table that the job may share. It fails if the staged rows would
// destroy others, and records their keys.
func (s *Sink) protectOthers(ctx context.Context, w *writer, tx pgx.Tx, out connectors.Output, m *merge) error {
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
	if out.Rows.Schema().HasField(connectors.OpColumn) && len(m.spelled()) > 0 {
		if err := m.checkCollisions(ctx, tx); err != nil {
			return err
		}
	}
	if err := w.tally(ctx, tx, out.ID, m); err != nil {
		return fmt.Errorf("count the keys: %w", err)
	}
	return nil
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
