package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
)

// creatorComment is the comment of a table that a job has created. Whoever changes it takes the
// table over.
func creatorComment(job string) string {
	return "Created by the Sabot job " + job + ", which may replace it when it starts with --fresh."
}

// markCreated returns the statement that gives a table its creatorComment.
func markCreated(table, job string) string {
	return fmt.Sprintf("comment on table %s is '%s'", table, strings.ReplaceAll(creatorComment(job), "'", "''"))
}

// Outgrown implements connectors.Recreator.
func (s *Sink) Outgrown(ctx context.Context, req connectors.InspectRequest) (bool, error) {
	if !s.Create || len(s.validate(req.Schema)) > 0 { // Inspect reports the latter
		return false, nil
	}
	db, err := s.database().connectSink(ctx)
	if err != nil {
		return false, err
	}
	defer release(db.Conn)
	t, err := s.ownTable(ctx, db, req)
	if t == nil || err != nil {
		return false, markTransient(err)
	}
	return !s.fits(t, req.Schema), nil
}

// ownTable returns the sink's table if it is the recorded one and the job has created it, and
// otherwise nil.
func (s *Sink) ownTable(ctx context.Context, db *sinkConn, req connectors.InspectRequest) (*table, error) {
	t, err := describe(ctx, db, s.Table)
	if t == nil || err != nil {
		return nil, err
	}
	var comment string
	err = db.QueryRow(ctx, "select coalesce(pg_catalog.obj_description($1::bigint::oid, 'pg_class'), '')",
		int64(t.oid)).Scan(&comment)
	if err != nil {
		return nil, fmt.Errorf("read the comment of table %s: %w", s.Table, err)
	}
	isRecorded := slices.ContainsFunc(req.Identity.Objects, func(o connectors.Object) bool { return o.ID == objectID(t.oid) })
	if !isRecorded || comment != creatorComment(req.Job) {
		return nil, nil
	}
	return t, nil
}

// fits reports whether a table that the sink has created can hold other rows without rejecting or
// rounding them.
func (s *Sink) fits(t *table, rows *arrow.Schema) bool {
	columns, _ := s.columns(rows)
	var problems findings
	s.checkColumns(&problems, t, rows, columns, nil)
	hasOtherKey := len(s.Key) > 0 && !hasIndexOn(t.unique, s.Key)
	if len(problems.problems) > 0 || hasOtherKey {
		return false
	}
	for _, i := range columns {
		c, want := t.column(rows.Field(i).Name), typeFor(rows.Field(i).Type)
		parsesText := want == "text" && slices.Contains([]string{"N", "B", "D"}, c.category) // number, boolean, date
		if parsesText || widened(c.sqlType, want) != "" {
			return false
		}
	}
	return true
}

// Recreate implements connectors.Recreator.
func (s *Sink) Recreate(ctx context.Context, req connectors.InspectRequest) error {
	db, err := s.database().connectSink(ctx)
	if err != nil {
		return err
	}
	defer release(db.Conn)
	t, err := s.ownTable(ctx, db, req)
	if t == nil || err != nil { // someone has replaced it meanwhile, and Inspect judges the result
		return markTransient(err)
	}
	known, err := s.findUserTypes(ctx, db, req, nil)
	if err != nil {
		return markTransient(err)
	}
	columns, _ := s.columns(req.Schema)
	// The statements form one transaction. A waiting DROP blocks all readers, so give up early.
	_, err = db.Exec(ctx, strings.Join([]string{"set local lock_timeout = '5s'", "drop table " + t.sql(),
		createTable(t.sql(), req.Schema, columns, s.Key, known), markCreated(t.sql(), req.Job)}, "; "))
	if sqlState(err) != "" && !transient(err) {
		return invalid("drop and create table %s: %w. Remove the cause, and start with --fresh again", t.display(),
			withDetail(err))
	}
	if err != nil {
		return markTransient(err)
	}
	return s.Close() // its connections know the old table
}
