package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// outputsTable is the table with the number of the last output of each range.
const outputsTable = "sabot_outputs"

// createOutputs returns the statement that creates it in a schema.
func createOutputs(schema string) string {
	return fmt.Sprintf(`create table %s (
	job text, run text, sink text, range text, number bigint not null,
	primary key (job, run, sink, range)
)`, quoteIfNeeded(schema, outputsTable))
}

// writer is a connection that publishes outputs.
type writer struct {
	*pgx.Conn
	table *destination
	used  bool // it has published an output before
}

// acquire returns a connection without a transaction.
func (s *Sink) acquire(ctx context.Context) (*writer, error) {
	s.mu.Lock()
	if n := len(s.idle); n > 0 {
		w := s.idle[n-1]
		s.idle = s.idle[:n-1]
		s.mu.Unlock()
		return w, nil
	}
	s.mu.Unlock()
	conn, err := s.database().connect(ctx)
	if err != nil {
		return nil, err
	}
	w := &writer{Conn: conn}
	if w.table, err = s.describe(ctx, conn); err != nil {
		closeNow(conn)
		return nil, err
	}
	return w, nil
}

// release keeps the connection for the next output. After an error, it closes the connection and
// all idle ones, which may have the same fault.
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

// Close ends the idle connections. The sink can be used again, and then connects anew.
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
	_ = conn.Close(ctx) // nothing depends on the answer
}

// PublishAll implements connectors.StreamSink. One transaction stores the number of the output and
// its rows, so an output is visible as a whole, and a repetition finds its number and does nothing.
func (s *Sink) PublishAll(ctx context.Context, id connectors.OutputID, rows array.RecordReader) error {
	w, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	if err = s.publish(ctx, w, id, rows); err == nil {
		w.used = true
		s.foreignKeyFailures.Store(0)
	}
	return s.finish(w, err)
}

const (
	foreignKeyViolation = "23503"
	// foreignKeyRetries is how often such a violation is retried, for about 13 seconds in all.
	// Another sink of the job may be about to write the missing row.
	foreignKeyRetries = 8
)

// finish releases a connection, and returns the error of its work with the right kind.
func (s *Sink) finish(w *writer, err error) error {
	s.release(w, err)
	if err == nil {
		return nil
	}
	// A connection that has been used before may know an earlier definition of the table. Its
	// errors are therefore retried, on a new connection.
	name := quoteIfNeeded(w.table.schema, w.table.name)
	if w.used || !permanent(err) || sqlState(err) == foreignKeyViolation && s.foreignKeyFailures.Add(1) <= foreignKeyRetries {
		return fmt.Errorf("write to table %s: %w", name, err)
	}
	return sabot.Permanent(fmt.Errorf("write to table %s: %w; the rows are kept: "+
		"correct the table and start the job again", name, withDetail(err)))
}

func (s *Sink) publish(ctx context.Context, w *writer, id connectors.OutputID, rows array.RecordReader) error {
	tx, err := w.claim(ctx, id, cmp.Or(s.lockTimeout, 10*time.Second))
	if err != nil || tx == nil {
		return err
	}
	defer tx.Rollback(ctx) // no effect after a commit
	if err := s.write(ctx, w, tx, id, rows); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

const (
	// A server may be set to confirm commits before they are durable. The engine forgets an output
	// as soon as it is confirmed, so this transaction has to wait.
	durable = `select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') = 'off'`

	// lockRange excludes all other publishers of a range. The lock ends with the transaction.
	lockRange = `select pg_advisory_xact_lock(hashtextextended($1, 0))`

	// endPublisher ends the connection that holds the lock of a range.
	endPublisher = `
select pg_terminate_backend(pid) from pg_locks
where locktype = 'advisory' and granted and objsubid = 1 and pid <> pg_backend_pid()
	and database = (select oid from pg_database where datname = current_database())
	and classid::bigint << 32 | objid::bigint = hashtextextended($1, 0)`

	// claimNumber affects no row if the output has been published.
	claimNumber = `
insert into %s as o (job, run, sink, range, number) values ($1, $2, $3, $4, $5)
on conflict (job, run, sink, range) do update set number = excluded.number where o.number < excluded.number`
)

// claim begins a transaction that publishes an output, and stores the number of the output in it.
// It returns nil if the output has been published before.
func (w *writer) claim(ctx context.Context, id connectors.OutputID, timeout time.Duration) (pgx.Tx, error) {
	name := strings.Join([]string{id.Job, id.Run, id.Sink, id.Range}, "\x1f")
	for attempt := 1; ; attempt++ {
		tx, err := w.Begin(ctx)
		if err != nil {
			return nil, err
		}
		if _, err = tx.Exec(ctx, fmt.Sprintf("set local lock_timeout = %d", timeout.Milliseconds())); err == nil {
			_, err = tx.Exec(ctx, lockRange, name)
		}
		if sqlState(err) == lockNotAvailable && attempt <= 3 {
			// The range has moved here from a process that has stopped in the middle of a
			// transaction. Its connection may stay open for hours.
			if err := tx.Rollback(ctx); err != nil {
				return nil, err
			}
			if _, err := w.Exec(ctx, endPublisher, name); err != nil {
				return nil, fmt.Errorf("end the connection of an earlier publisher: %w", err)
			}
			continue
		}
		if err == nil {
			_, err = tx.Exec(ctx, "set local lock_timeout = 0; set constraints all deferred")
		}
		if err == nil {
			_, err = tx.Exec(ctx, durable)
		}
		if err == nil {
			sql := fmt.Sprintf(claimNumber, identifier(w.table.schema, outputsTable))
			tag, e := tx.Exec(ctx, sql, id.Job, id.Run, id.Sink, id.Range, int64(id.Number))
			if e == nil && tag.RowsAffected() > 0 {
				return tx, nil
			}
			err = e
		}
		return nil, errors.Join(err, tx.Rollback(ctx))
	}
}

// write writes rows to the table: directly if all are new, or else through a temporary table.
func (s *Sink) write(ctx context.Context, w *writer, tx pgx.Tx, id connectors.OutputID, rows array.RecordReader) error {
	columns, op := s.bind(w.table, rows.Schema())
	text := &copyEncoder{rows: rows, columns: columns, op: op}
	if len(s.Key) == 0 {
		return copyRows(ctx, tx, w.table.sql()+" ("+strings.Join(quoted(columnNames(columns, nil)), ", ")+")", text)
	}
	m := &merge{table: w.table, columns: columns, key: s.Key}
	if _, err := tx.Exec(ctx, m.stage()); err != nil {
		return err
	}
	text.merge = m
	if err := copyRows(ctx, tx, m.staged(), text); err != nil {
		return err
	}
	if m.from > 0 {
		if err := w.fence(ctx, tx, id); err != nil {
			return fmt.Errorf("fence earlier publishers: %w", err)
		}
	}
	return m.apply(ctx, tx)
}

// fence marks all earlier outputs of a sink as published, in every run and range that has published
// before. Otherwise a frozen process could bring back rows after a truncate.
func (w *writer) fence(ctx context.Context, tx pgx.Tx, id connectors.OutputID) error {
	const earlier = " where job = $1 and sink = $2 and number < $3"
	table, args := identifier(w.table.schema, outputsTable), []any{id.Job, id.Sink, int64(id.Number)}
	rows, _ := tx.Query(ctx, "select concat_ws(chr(31), job, run, sink, range) from "+table+earlier, args...)
	locks, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	for _, lock := range locks {
		if _, err := tx.Exec(ctx, endPublisher, lock); err != nil {
			return err
		}
	}
	_, err = tx.Exec(ctx, "update "+table+" set number = $3"+earlier, args...)
	return err
}

func quoted(names []string) []string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = identifier(n)
	}
	return out
}

func copyRows(ctx context.Context, tx pgx.Tx, into string, from *copyEncoder) error {
	_, err := tx.Conn().PgConn().CopyFrom(ctx, from, "copy "+into+" from stdin")
	from.stop()
	if e := from.rows.Err(); e != nil {
		return e // the rows could not be read; the server was told to give up
	}
	return err
}
