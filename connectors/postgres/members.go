package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// Adding a table to a publication, or removing it, takes a lock that conflicts with DDL and VACUUM,
// but not with reads and writes. Each table has its own transaction, so that the job cannot
// deadlock with a migration.
const (
	// vacuumWait exceeds the default deadlock_timeout, after which the server cancels an
	// autovacuum.
	vacuumWait = 1500 * time.Millisecond
	briefWait  = 20 * time.Millisecond
)

func setLockTimeout(d time.Duration) string {
	return fmt.Sprintf("set local lock_timeout = %d", d.Milliseconds())
}

// publishingWait returns how long the log may wait for the lock that publishes a table. A longer
// wait helps only against an autovacuum, which is the one holder without a user.
func (f *feed) publishingWait(ctx context.Context, table uint32) time.Duration {
	var isVacuumed bool
	err := f.queries.QueryRow(ctx, `select exists (select from pg_locks join pg_stat_activity using (pid)
		where relation = $1::bigint::oid and usesysid is null)`, int64(table)).Scan(&isVacuumed)
	if err != nil || isVacuumed { // the user may lack access to these views
		return vacuumWait
	}
	return maxBlocking
}

// publishMirrored adds the tables of mirrors to their publications. It postpones locked tables.
func (f *feed) publishMirrored(ctx context.Context, tables []*capture) error {
	catalogs, err := f.checkPlans(ctx, f.queries, tables)
	if err != nil {
		return err
	}
	type member struct {
		publication string
		table       uint32
	}
	prepared, outcomes, wait := map[string]bool{}, map[member]error{}, vacuumWait
	for i, t := range tables {
		c, s := catalogs[i], t.source
		if !prepared[s.publication()] {
			if err := f.preparePublication(ctx, s, c); err != nil {
				return err
			}
			prepared[s.publication()] = true
		}
		if c.Published != nil {
			continue
		}
		// Several sources may read one table.
		m := member{s.publication(), c.OID}
		err, tried := outcomes[m]
		if !tried {
			wait := wait
			if f.lsn != 0 { // other tables are waiting
				wait = min(wait, f.publishingWait(ctx, c.OID))
			}
			f.dropRenewal()
			err = publishSafely(ctx, f.queries, c.table, fmt.Sprintf("%s; alter publication %s add table only %s; %s",
				setLockTimeout(wait), identifier(m.publication), c.table.sql(), setLockTimeout(briefWait)))
			outcomes[m] = err
		}
		if err == nil {
			continue
		}
		wait = briefWait // a migration may hold many locks
		err = fmt.Errorf("add table %s to publication %s: %w", s.Table, m.publication, err)
		if err := f.postpone(t, err); err != nil {
			return err
		}
	}
	return nil
}

// preparePublication creates the publication of a mirror and its guard, if they are missing.
func (f *feed) preparePublication(ctx context.Context, s Source, c *catalog) error {
	if s.mirror.managed {
		if err := f.guard(ctx, s.publication()); err != nil {
			return err
		}
	}
	if c.Publication.Version != "" {
		return nil
	}
	_, err := f.queries.Exec(ctx, s.createPublication(c.Server))
	if sqlState(err) == uniqueViolation || sqlState(err) == duplicateObject {
		return errRestart // another process was faster
	} else if err != nil {
		return fmt.Errorf("create publication %s: %w", s.publication(), err)
	}
	return nil
}

// prune removes the tables that have lost their key from the publications that the job manages. If
// the feed holds the slot, and so has the current plan, it also removes tables that are not
// mirrored.
func (f *feed) prune(ctx context.Context) error {
	mirrored, sources := map[string]map[tableName]bool{}, []Source{}
	for _, t := range f.tables {
		s := t.source
		if s.mirror == nil || !s.mirror.managed || f.server.Standby {
			continue
		}
		if mirrored[s.publication()] == nil {
			mirrored[s.publication()] = map[tableName]bool{}
			sources = append(sources, s)
		}
		mirrored[s.publication()][tableName{s.mirror.Name.Schema, s.mirror.Name.Table}] = true
	}
	for _, s := range sources {
		var name tableName
		var keyless bool
		var unwanted []tableName
		rows, _ := f.queries.Query(ctx, membersQuery(s.publication())) // rows carries the error
		_, err := pgx.ForEachRow(rows, []any{&name.schema, &name.name, nil, &keyless}, func() error {
			if keyless || (f.stream != nil && !mirrored[s.publication()][name]) {
				unwanted = append(unwanted, name)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("list the tables of publication %s: %w", s.publication(), err)
		}
		for _, name := range unwanted {
			// The next verification tries again.
			if _, err := f.queries.Exec(ctx, setLockTimeout(briefWait)+"; "+s.unpublishTable(name)); err != nil {
				f.log.Debug("removing a table from the publication failed", "table", name.display(), "error", err)
			}
		}
	}
	return nil
}
