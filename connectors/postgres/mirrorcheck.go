package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
)

var systemColumns = []string{"tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"}

// checkNames refuses the names that a table of the source may have, but one of the sink cannot.
func (s *Sink) checkNames(rows *arrow.Schema) error {
	switch schema, name := splitName(s.Table); {
	case name == outputsTable:
		return invalid("the table name %s is reserved: rename or exclude the table", name)
	case strings.HasPrefix(schema, "pg_"), schema == "information_schema", schema == guardSchema:
		// The source's owner chooses the names, and a row in a system catalog can grant any privilege.
		return invalid("the schema name %s is reserved: rename or exclude the schema", schema)
	}
	for _, f := range rows.Fields() {
		switch {
		case len(f.Name) > longestName:
			return invalid("the name of column %q has over %d bytes: rename or exclude the column", f.Name, longestName)
		case f.Name == numberColumn, slices.Contains(systemColumns, f.Name):
			return invalid("the column name %s is reserved: rename or exclude the column", f.Name)
		}
	}
	return nil
}

// checkMirrored is check for the table of a mirror, and returns the last output. It creates a missing table, unless
// that has had rows of the run.
func (s *Sink) checkMirrored(ctx context.Context, w *writer, req connectors.InspectRequest) (last uint64, err error) {
	if err := s.checkWritable(ctx, w.sinkConn); err != nil {
		return 0, err
	}
	if w.handedOver {
		if err := s.checkHandedTable(ctx, w); err != nil {
			return 0, err
		}
		return lastOutput(ctx, w.sinkConn, statusSchema, sinkID(req))
	}
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	if err != nil {
		return 0, err
	}
	if err := w.checkPrivileges(ctx, t); err != nil {
		return 0, err
	}
	if err := w.admit(ctx, tableUse{tables: []string{w.table.sql(), w.outputs()}, writes: true}); err != nil {
		return 0, err
	}
	dryRun := connectors.IsDryRun(ctx)
	if !dryRun {
		if err := w.createPrerequisites(ctx, hasCaselessKey(req.Schema, s.Key)); err != nil {
			return 0, err
		}
	}
	if err := w.layOut(ctx, req.Schema, s.Key); err != nil {
		return 0, err
	}
	if t == nil {
		if isLost := req.Published && !req.Moved; !dryRun && !isLost {
			_, err = s.createMirrored(ctx, w)
		}
		return 0, err
	}
	for _, wanted := range w.table.columns {
		if stored := t.column(wanted.name); stored != nil && !stored.generated && stored.sqlType != wanted.sqlType {
			if err := checkViews(ctx, w.sinkConn, t, wanted.name, wanted.sqlType); err != nil {
				return 0, err
			}
		}
	}
	if outputs, err := w.oidOfOutputs(ctx); outputs == 0 || err != nil {
		return 0, err
	}
	return lastOutput(ctx, w.sinkConn, w.table.schema, sinkID(req))
}

// checkPrivileges tests that the user may create the table, or alter it if t is not nil.
func (w *writer) checkPrivileges(ctx context.Context, t *table) error {
	var mayCreateSchema, isTable, owns, mayRecord bool
	var mayCreate *bool // nil if the schema is missing
	err := w.QueryRow(ctx, `select has_database_privilege(current_database(), 'create'),
			(select has_schema_privilege(oid, 'create') from pg_namespace where nspname = $1),
			exists (select from pg_class where oid = to_regclass($2) and relkind in ('r', 'p')),
			exists (select from pg_class where oid = to_regclass($2) and pg_has_role(relowner, 'usage')),
			(select coalesce(bool_and(has_table_privilege(to_regclass($3), p)), true)
				from unnest(array['select', 'insert', 'update']) p)`, w.table.schema, w.table.sql(), w.outputs()).
		Scan(&mayCreateSchema, &mayCreate, &isTable, &owns, &mayRecord)
	if err != nil {
		return fmt.Errorf("read the privileges on table %s: %w", w.table.display(), err)
	}
	var f findings
	user, schema := quoteIfNeeded(w.Config().User), quoteIfNeeded(w.table.schema)
	switch {
	case mayCreate == nil && !mayCreateSchema:
		f.add("create schema "+schema+" authorization "+user, "schema %s does not exist", schema)
	case mayCreate != nil && !*mayCreate:
		f.add("grant create on schema "+schema+" to "+user,
			"user %s lacks permission to create tables in %s", user, schema)
	}
	switch {
	case t != nil && !isTable:
		f.add("", "%s is not a table: rename it, or exclude the table of the source", t.display())
	case t != nil && !owns:
		f.add("alter table "+t.display()+" owner to "+user, "user %s must own table %s to alter it", user, t.display())
	}
	if !mayRecord {
		outputs := quoteIfNeeded(w.table.schema, outputsTable)
		f.add("grant select, insert, update on "+outputs+" to "+user,
			"user %s lacks permission to write %s", user, outputs)
	}
	w.checkTemporary(&f)
	return f.err("")
}

func (w *writer) checkTemporary(f *findings) {
	if !w.temporary {
		user := quoteIfNeeded(w.Config().User)
		f.add("grant temporary on database "+quoteIfNeeded(w.Config().Database)+" to "+user,
			"user %s lacks permission to create temporary tables", user)
	}
}

// checkFeedback fails if a mirror of tables would read the sink's table, which could even be its own source.
// For a view, it tells the mirror of such a table instead. input may be nil.
func (s *Sink) checkFeedback(ctx context.Context, w *writer, input *connectors.MirrorInput,
	found *connectors.Inspection) error {
	name := connectors.TableName{Schema: w.table.schema, Table: w.table.name}
	if input == nil || (!input.Matches(name) && !s.copiesView()) {
		return nil
	}
	table := connectors.MirroredTable{Name: name}
	source, ok := input.Database.Mirrored(table).(Source)
	if !ok { // it is another kind of server
		return nil
	}
	same, isKnown := s.connections().isSource.Load(s.URL)
	if !isKnown {
		var err error
		if same, err = hasLogOf(ctx, source.database(), w.sinkConn); err != nil {
			return err
		}
		s.connections().isSource.Store(s.URL, same)
	}
	switch {
	case !same.(bool) && w.handedOver: // It may be in a copy of the database, whose application expects its own rows.
		return invalid("table %s has the constraint %s, but is not in the database that the mirror reads: correct the "+
			"URL, or drop the constraint", w.table.display(), handoverMarker)
	case !same.(bool):
	case s.copiesView():
		found.InSource, found.HandedOver = name, w.handedOver
	default:
		return invalid("the mirror would read its own destination, table %s: write to a schema or a database of its "+
			"own, and keep that out of the mirror with tables or exclude", w.table.display())
	}
	return nil
}

// hasLogOf reports whether the changes of a destination reach a source. A copy of a server has the same
// identifiers, and gets the changes only if it is a standby.
func hasLogOf(ctx context.Context, source database, destination *sinkConn) (bool, error) {
	origin, err := source.connectSink(ctx)
	if err != nil {
		return false, err
	}
	defer release(origin.Conn)
	var servers [2]struct {
		incarnation string
		started     int64
		isStandby   bool
	}
	for i, db := range []*sinkConn{origin, destination} {
		s := &servers[i]
		if s.incarnation, err = incarnationOf(ctx, db); err != nil {
			return false, err
		}
		err = db.QueryRow(ctx, "select "+startedAt+", pg_is_in_recovery()").Scan(&s.started, &s.isStandby)
		if err != nil {
			return false, fmt.Errorf("identify the server: %w", err)
		}
	}
	from, to := servers[0], servers[1]
	return from.incarnation == to.incarnation && (from.started == to.started || from.isStandby), nil
}
