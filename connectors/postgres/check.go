package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// withDetail adds the server's error context, such as the row and column of a bad value.
func withDetail(err error) error {
	var e *pgconn.PgError
	if !errors.As(err, &e) {
		return err
	}
	more := e.Detail
	if strings.HasPrefix(e.Where, "COPY ") {
		more, _, _ = strings.Cut(e.Where, "\n")
	}
	if more == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, more)
}

// findings collects setup problems and the SQL that fixes them, so that one error can report them
// all.
type findings struct {
	problems []string
	sql      []string
}

func (f *findings) add(sql, format string, args ...any) {
	f.problems = append(f.problems, fmt.Sprintf(format, args...))
	if sql != "" {
		f.sql = append(f.sql, sql)
	}
}

// err returns an error with all findings, or nil. Hint completes "run this SQL".
func (f *findings) err(hint string) error {
	if len(f.problems) == 0 {
		return nil
	}
	text := strings.Join(f.problems, "; ")
	if len(f.sql) > 0 {
		text += ". Run this SQL" + hint + ":\n\n" + strings.Join(f.sql, ";\n") + ";\n"
	}
	return invalid("%s", text)
}

// check tests that the table can hold the rows, and returns its identity. It creates tables only if Create is set,
// and only if nothing else is wrong.
func (s *Sink) check(ctx context.Context, w *writer, req connectors.InspectRequest) (_ connectors.Identity, err error) {
	db, id := w.sinkConn, sinkID(req)
	if !dryrun.Active(ctx) { // a dry run calls Probe
		if err := s.checkWritable(ctx, db); err != nil {
			return connectors.Identity{}, err
		}
	}
	// Compare first, so that a lost table is not silently created again.
	var now connectors.Identity
	if isRecorded(req.Identity) {
		now, err = s.identify(ctx, db, w.database, id, req.Identity)
		if err == nil {
			err = compareIdentities(req.Identity, now, req.Schema)
		}
		if err != nil {
			return connectors.Identity{}, err
		}
		// The engine leaves out the record's fields if it asks about waiting rows with a dropped column.
		if len(req.Identity.Fields) == 0 {
			req.Schema = arrow.NewSchema(slices.DeleteFunc(req.Schema.Fields(), func(f arrow.Field) bool {
				return f.Name != connectors.OpColumn && isForgotten(req.Identity, now, f.Name)
			}), nil)
		}
	}
	if err := s.prepareTables(ctx, db, req); err != nil {
		return connectors.Identity{}, err
	}
	if dryrun.Active(ctx) { // it has changed nothing, and a table without a record may not exist yet
		return now, nil
	}
	return s.identify(ctx, db, w.database, id, req.Identity)
}

// prepareTables checks the sink's table and outputsTable, and creates or alters them if it may.
func (s *Sink) prepareTables(ctx context.Context, db *sinkConn, req connectors.InspectRequest) error {
	// Collect missing tables separately from other problems, because Create resolves them.
	var missing, f findings
	t, err := describe(ctx, db, s.Table)
	if err != nil {
		return err
	}
	columns, op := s.columns(req.Schema)
	known, err := s.findUserTypes(ctx, db, req, t)
	if err != nil {
		return err
	}
	schema, alter := "", ""
	if t == nil {
		given, name := splitName(s.Table)
		schema = cmp.Or(given, db.path.creationSchema())
		if err := db.admit(ctx, tableUse{tables: []string{identifier(schema, name)}}); err != nil {
			return err
		}
		missing.add(createTable(quoteIfNeeded(schema, name), req.Schema, columns, s.Key, known),
			"table %s does not exist in %s", s.Table, s.database())
		s.checkNewKey(&f, req.Schema, known)
	} else {
		schema = t.schema
		if err := db.admit(ctx, tableUse{tables: []string{t.sql()}, writes: true}); err != nil {
			return err
		}
		if alter, err = s.alterTable(ctx, db, &f, t, req.Schema, req.ChangedColumns, known); err != nil {
			return err
		}
		s.checkColumns(&f, t, req.Schema, columns, known)
		d, err := s.describe(ctx, db)
		if err != nil {
			return err
		}
		s.checkKey(&f, t, d)
		s.checkKeyEquality(&f, d, req.Schema)
		if alter == "" {
			s.warnRounding(req.Env, d, req.Schema)
		}
		if err := s.checkPrivileges(ctx, db, &f, t, d, op >= 0); err != nil {
			return err
		}
	}
	// The table of published outputs lives in the destination's schema.
	outputs, err := describe(ctx, db, schema+"."+outputsTable)
	if err != nil {
		return err
	}
	if outputs == nil {
		missing.add(createOutputs(schema), "table %s, which records the published outputs, does not exist",
			quoteIfNeeded(schema, outputsTable))
	} else if err := requirePrivileges(ctx, db, &f, outputs, "select", "insert", "update"); err != nil {
		return err
	} else if err := db.admit(ctx, tableUse{tables: []string{outputs.sql()}, writes: true}); err != nil {
		return err
	}
	if len(f.problems) > 0 || (len(missing.problems) > 0 && !s.Create) {
		hint := ""
		if len(missing.sql) > 0 && !s.Create {
			hint = ", or set create = true to have missing tables created"
		}
		f.problems, f.sql = slices.Concat(missing.problems, f.problems), slices.Concat(missing.sql, f.sql)
		return f.err(hint)
	}
	if dryrun.Active(ctx) && len(missing.sql) > 0 {
		return checkCreate(ctx, db, schema, missing)
	}
	// Create tables last, so that a failed check leaves the database unchanged.
	for _, sql := range missing.sql {
		if _, err := db.Exec(ctx, sql); transient(err) {
			return fmt.Errorf("create a table in %s: %w", s.database(), err)
		} else if err != nil {
			return invalid("create a table in %s: %w. If a schema or a privilege is missing, run sabot check, which "+
				"prints the SQL that adds it. This statement has failed:\n\n%s;\n", s.database(), err, sql)
		}
	}
	if t == nil {
		_, name := splitName(s.Table)
		if _, err := db.Exec(ctx, markCreated(identifier(schema, name), req.Job)); err != nil {
			return fmt.Errorf("comment on table %s: %w", s.Table, err)
		}
	}
	if alter != "" && !dryrun.Active(ctx) {
		// A waiting ALTER blocks all readers, so give up early. The start is retried.
		err := db.transact(ctx, func() error {
			if _, err := db.Exec(ctx, "set local lock_timeout = '5s'"); err != nil {
				return err
			}
			if err := db.admit(ctx, tableUse{writes: true}, t.sql()); err != nil {
				return err
			}
			_, err := db.Exec(ctx, alter)
			return err
		})
		if err != nil {
			return alterError(alter, err)
		}
	}
	if err := s.warnMissingRows(ctx, db, req, schema, t == nil); err != nil {
		return err
	}
	if outputs != nil {
		return s.warnEarlierRuns(ctx, db, req, outputs)
	}
	return nil
}

// checkCreate tests that the user could create the missing tables.
func checkCreate(ctx context.Context, db *sinkConn, schema string, missing findings) error {
	var allowed *bool
	err := db.QueryRow(ctx, "select (select has_schema_privilege(oid, 'create') from pg_namespace where nspname = $1)",
		schema).Scan(&allowed)
	var f findings
	name, user := quoteIfNeeded(schema), quoteIfNeeded(db.Config().User)
	switch {
	case err != nil:
		return fmt.Errorf("read the privileges on schema %s: %w", schema, err)
	case allowed == nil:
		f.add("create schema "+name+" authorization "+user, "schema %s does not exist", name)
	case !*allowed:
		f.add("grant create on schema "+name+" to "+user, "user %s lacks permission to create tables in %s", user, name)
	default:
		for _, text := range missing.problems {
			dryrun.Note(ctx, "%s, so the job will create it", text)
		}
	}
	return f.err("")
}

func (s *Sink) checkColumns(f *findings, t *table, rows *arrow.Schema, columns []int, known userTypes) {
	written := map[string]bool{}
	for _, i := range columns {
		field := rows.Field(i)
		written[field.Name] = true
		switch c := t.column(field.Name); {
		case c == nil:
			f.add(fmt.Sprintf("alter table %s add column %s %s", t.display(), quoteIfNeeded(field.Name),
				known.typeFor(field.Type)), "table %s has no column %q", s.Table, field.Name)
		case c.generated: // the table computes the value itself
		case !c.accepts(field.Type):
			f.add("", "column %q of table %s is %s, which cannot hold the rows' %s: convert it in a select",
				field.Name, s.Table, c.sqlType, types.Name(field.Type))
		}
	}
	for _, c := range t.columns {
		if c.notNull && !c.hasDefault && !written[c.name] {
			f.add(fmt.Sprintf("alter table %s alter column %s drop not null", t.display(), quoteIfNeeded(c.name)),
				"column %q of table %s is NOT NULL without a default, but the job does not write it", c.name, s.Table)
		}
	}
}

// checkKey checks that the database enforces the key, which "on conflict" requires.
func (s *Sink) checkKey(f *findings, t *table, d *destination) {
	if len(s.Key) == 0 {
		return
	}
	if !hasIndexOn(d.deferrable, s.Key) && !hasIndexOn(t.unique, s.Key) {
		f.add(fmt.Sprintf("create unique index on %s (%s)", t.display(), nameList(s.Key)),
			"table %s has no unique index on the key (%s)", s.Table, strings.Join(s.Key, ", "))
	}
	for _, k := range s.Key {
		if c := t.column(k); c != nil && !c.notNull {
			f.add(fmt.Sprintf("alter table %s alter column %s set not null", t.display(), quoteIfNeeded(k)),
				"key column %q of table %s must be NOT NULL", k, s.Table)
		}
	}
}

func (s *Sink) checkPrivileges(ctx context.Context, db *sinkConn, f *findings, t *table, d *destination,
	deletes bool) error {
	privileges := []string{"insert"}
	if len(s.Key) > 0 {
		privileges = append(privileges, "select", "update")
		if deletes {
			privileges = append(privileges, "delete")
		}
	}
	user := db.Config().User
	if !d.temporary { // needed for the staging and probe tables
		name := cmp.Or(db.Config().Database, user)
		f.add(fmt.Sprintf("grant temporary on database %s to %s", quoteIfNeeded(name), quoteIfNeeded(user)),
			"user %s lacks permission to create temporary tables", user)
	}
	return requirePrivileges(ctx, db, f, t, privileges...)
}

// configured is the connection of a source or a sink.
type configured interface {
	querier
	Config() *pgx.ConnConfig
}

// requirePrivileges adds a finding if the user lacks any of the privileges on a table.
func requirePrivileges(ctx context.Context, db configured, f *findings, t *table, privileges ...string) error {
	var lacks []string
	err := db.QueryRow(ctx, `select array(select p from unnest($2::text[]) p
		where not has_table_privilege($1::bigint::oid, p))`, int64(t.oid), privileges).Scan(&lacks)
	if err != nil {
		return fmt.Errorf("read the privileges on table %s: %w", t.name, err)
	}
	if len(lacks) > 0 {
		f.add(fmt.Sprintf("grant %s on %s to %s", strings.Join(lacks, ", "), t.display(),
			quoteIfNeeded(db.Config().User)), "user %s lacks permission to %s on table %s", db.Config().User,
			strings.Join(lacks, ", "), t.display())
	}
	return nil
}

// warnEarlierRuns warns at a run's first start if a table without a key may contain rows from
// earlier runs.
func (s *Sink) warnEarlierRuns(ctx context.Context, db *sinkConn, req connectors.InspectRequest, outputs *table) error {
	if len(s.Key) > 0 || req.Published || req.Notice == nil {
		return nil
	}
	var earlier, started bool
	err := db.queryTable(ctx, outputs.tableName, `select coalesce(bool_or(run <> $2), false),
		coalesce(bool_or(run = $2), false) from `+outputs.sql()+" where job = $1", req.Job, req.Run).
		Scan(&earlier, &started)
	if err != nil {
		return fmt.Errorf("read %s: %w", outputsTable, err)
	}
	if !earlier || started {
		return nil
	}
	_, name := splitName(s.Table)
	req.Notice(fmt.Sprintf("Table %s has no key and may have rows of earlier runs of this job, which stay there. "+
		"To start over without them, empty it first: truncate %s;", s.Table,
		quoteIfNeeded(outputs.schema, name)))
	return nil
}

func (s *Sink) checkWritable(ctx context.Context, db *sinkConn) error {
	var readOnly bool
	if err := db.QueryRow(ctx, "select current_setting('transaction_read_only')::bool").Scan(&readOnly); err != nil {
		return fmt.Errorf("read the settings of %s: %w", s.database(), err)
	}
	if readOnly {
		return invalid("%s is read-only: connect to the primary, or turn default_transaction_read_only off", s.database())
	}
	return nil
}
