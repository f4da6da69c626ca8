package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// outputsTable stores the number of the last published output of each range.
//
// A row with an empty range is a fence: it rejects lower numbers in all ranges of its sink, even in
// ranges that have no row yet. If the sink is empty too, the fence rejects the whole run. An
// advisory lock guards each row. Publishers lock their range exclusively, and both fences in shared
// mode. The other rows with an empty sink are tallies; see tally.go. Those with an empty job are the
// marks of mirrored tables and the owners of other tables; see mirrormarks.go and owners.go.
const outputsTable = "sabot_outputs"

func createOutputs(schema string) string {
	return fmt.Sprintf(`create table %s (
	job text, run text, sink text, range text, number bigint not null,
	primary key (job, run, sink, range)
)`, quoteIfNeeded(schema, outputsTable))
}

const (
	retired      = math.MaxInt64 // the number in the fence of a whole run
	fenceTimeout = time.Second   // how long a new fence waits for transactions in progress

	// lockTimeout bounds the wait for a lock that another session holds. The output or read is retried
	// without limit, but as an outage, which the status shows and which ends a run with --until-idle.
	lockTimeout = 10 * time.Second

	// terminateHolders terminates the other sessions that hold an advisory lock.
	terminateHolders = `
select pg_terminate_backend(pid) from pg_locks
where locktype = 'advisory' and granted and objsubid = 1 and pid <> pg_backend_pid()
	and database = (select oid from pg_database where datname = current_database())
	and classid::bigint << 32 | objid::bigint = hashtextextended($1, 0)`
)

func lockName(job, run, sink, keyRange string) string {
	return strings.Join([]string{job, run, sink, keyRange}, "\x1f")
}

// outputsName returns the outputsTable that has the records of the writer's table.
func (w *writer) outputsName() tableName {
	if w.handedOver {
		return tableName{statusSchema, outputsTable}
	}
	return tableName{w.table.schema, outputsTable}
}

func (w *writer) outputs() string { return w.outputsName().sql() }

// writeOptions overrides some defaults that a server may have. Reads must see everything that was
// committed before a lock was granted. Commits must be durable, because the engine discards an
// output once it is acknowledged. And an output cannot be divided, so a timeout would fail every retry.
var writeOptions = pgx.TxOptions{BeginQuery: `begin isolation level read committed; set constraints all deferred;
	select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') = 'off';
	select set_config('transaction_timeout', '0', true) where current_setting('transaction_timeout', true) <> '0'`}

// seizeLock takes an exclusive advisory lock until the end of the transaction. After the timeout it
// terminates the holders, because the connection of a frozen process may stay open for hours.
func seizeLock(ctx context.Context, tx pgx.Tx, name string, timeout time.Duration) error {
	_, err := tx.Exec(ctx, fmt.Sprintf("set local lock_timeout = %d; savepoint seize", timeout.Milliseconds()))
	for attempt := 1; err == nil; attempt++ {
		_, err = tx.Exec(ctx, "select pg_advisory_xact_lock(hashtextextended($1, 0))", name)
		if sqlState(err) != lockNotAvailable || attempt > 3 {
			break
		}
		if _, err = tx.Exec(ctx, "rollback to seize"); err == nil {
			_, err = tx.Exec(ctx, terminateHolders, name)
		}
	}
	if err != nil {
		return fmt.Errorf("take over from an earlier publisher: %w", err)
	}
	_, err = tx.Exec(ctx, fmt.Sprintf("release seize; set local lock_timeout = %d", lockTimeout.Milliseconds()))
	return err
}

// advance locks the row of id in outputsTable and raises its number. It reports whether the stored
// number was lower.
func (w *writer) advance(ctx context.Context, tx pgx.Tx, id connectors.OutputID, timeout time.Duration) (bool, error) {
	if err := seizeLock(ctx, tx, lockName(id.Job, id.Run, id.Sink, id.Range), timeout); err != nil {
		return false, err
	}
	if err := w.admit(ctx, tableUse{writes: true}, w.outputs()); err != nil {
		return false, err
	}
	tag, err := tx.Exec(ctx, "insert into "+w.outputs()+` as o (job, run, sink, range, number)
		values ($1, $2, $3, $4, $5) on conflict (job, run, sink, range)
		do update set number = excluded.number where o.number < excluded.number`,
		id.Job, id.Run, id.Sink, id.Range, int64(id.Number))
	return tag.RowsAffected() > 0, err
}

// claim begins the transaction that publishes an output, and records the output's number in it. It
// returns nil if the output has already been published, or has been superseded by a truncate.
func (w *writer) claim(ctx context.Context, id connectors.OutputID, timeout time.Duration) (pgx.Tx, error) {
	tx, err := w.BeginTx(ctx, writeOptions)
	if err != nil {
		return nil, err
	}
	isNew, err := w.advance(ctx, tx, id, timeout)
	if err == nil {
		_, err = tx.Exec(ctx, "select pg_advisory_xact_lock_shared(hashtextextended(unnest($1::text[]), 0))",
			[]string{lockName(id.Job, id.Run, "", ""), lockName(id.Job, id.Run, id.Sink, "")})
	}
	var fence uint64
	if err == nil {
		err = tx.QueryRow(ctx, "select coalesce(max(number), 0) from "+w.outputs()+
			" where job = $1 and run = $2 and sink in ('', $3) and range = ''", id.Job, id.Run, id.Sink).Scan(&fence)
	}
	if fence == retired {
		err = invalid("run %s of job %s was replaced with --fresh, and may no longer write", id.Run, id.Job)
	}
	if err != nil || !isNew || id.Number < fence {
		return nil, errors.Join(err, tx.Rollback(ctx))
	}
	return tx, nil
}

// Fence implements connectors.Fencer.
func (s *Sink) Fence(ctx context.Context, job, _ string, runs []string) error {
	return s.with(ctx, s.connections().others, func(w *writer) (err error) {
		switch {
		case s.mirrored == nil:
			err = s.loadTable(ctx, w, nil)
		case !w.handedOver: // Otherwise a migration has created them.
			err = w.createPrerequisites(ctx, false)
		}
		if err == nil {
			err = w.retire(ctx, job, runs)
		}
		return s.classify(w, err)
	})
}

// retire adds the fence of each run.
func (w *writer) retire(ctx context.Context, job string, runs []string) error {
	return pgx.BeginTxFunc(ctx, w, writeOptions, func(tx pgx.Tx) error {
		for _, run := range runs {
			fence := connectors.OutputID{Job: job, Run: run, Number: retired}
			if _, err := w.advance(ctx, tx, fence, fenceTimeout); err != nil {
				return err
			}
		}
		return nil
	})
}

// fenceEarlierOutputs supersedes a sink's outputs before id, in every run that has published.
// Otherwise a frozen process could resurrect rows after a truncate.
func (w *writer) fenceEarlierOutputs(ctx context.Context, tx pgx.Tx, id connectors.OutputID) error {
	rows, _ := tx.Query(ctx, "select distinct run from "+w.outputs()+
		" where job = $1 and sink = $2 and number <= $3 order by run", id.Job, id.Sink, int64(id.Number))
	runs, err := pgx.CollectRows(rows, pgx.RowTo[string]) // also returns the error of Query
	for i := 0; i < len(runs) && err == nil; i++ {
		id.Run, id.Range = runs[i], ""
		_, err = w.advance(ctx, tx, id, fenceTimeout)
	}
	return err
}
