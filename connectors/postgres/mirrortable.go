package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
)

// The table of a mirror follows its outputs, in the transaction that publishes them:
//
//	COPY the rows into a staging table with their own types    layOut
//	check that the table is the one that the run has written   mirrormarks.go
//	after a truncation, delete all rows, or keep them          softdelete.go
//	create or alter the table
//
// The rows are staged first, because ALTER TABLE blocks readers until the commit.

// prepareToFollow does what must precede that transaction, and returns the number of the sink's previous output.
func (s *Sink) prepareToFollow(ctx context.Context, w *writer, out connectors.Output) (last uint64, err error) {
	rows := out.Rows.Schema()
	if wrong := s.validate(rows); len(wrong) > 0 {
		return 0, invalid("%s", wrong[0])
	}
	switch {
	case w.handedOver != s.mirrored.HandedOver:
		err = w.errChangedHands()
	case w.handedOver:
		err = s.fitHandedTable(ctx, w)
	default:
		err = w.createPrerequisites(ctx, hasCaselessKey(rows, s.Key))
	}
	if err != nil {
		return 0, err
	}
	return lastOutput(ctx, w.sinkConn, w.outputsName().schema, out.ID)
}

// follow gives the table the columns from layOut, and points the merge at it. If the output truncates, it also
// deletes all rows, unless the mirror keeps them, or the merge of a view can compare them. Last is the number of the sink's previous output.
func (s *Sink) follow(ctx context.Context, w *writer, out connectors.Output, m *merge, last uint64) error {
	truncates := m.from > 0
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	switch {
	case err != nil:
		return err
	case t == nil && !truncates:
		return s.errNoTable()
	case t == nil:
		if t, err = s.createMirrored(ctx, w); err != nil {
			return err
		}
	}
	if err := w.admit(ctx, tableUse{writes: true}, t.sql()); err != nil {
		return err
	}
	marks, err := w.readMarks(ctx, t, out.ID)
	if err != nil {
		return err
	}
	if !truncates {
		if err := out.Identity.Compare(connectors.Identity{LastOutput: &last}, nil); err != nil {
			return err
		}
	}
	replaces := truncates
	switch {
	case truncates && (w.handedOver || (s.copiesView() && w.hasLayout(t, s.Key))):
		replaces = false
	case truncates && s.mirrored.KeepsRows() && last > 0 && marks.check(t, nil) == nil && w.hasSameKey(t, s.Key):
		replaces, err = false, w.clearUnwritten(ctx, t, marks)
	case truncates: // TRUNCATE would show an empty table to the transactions that began earlier
		_, err = w.Exec(ctx, "delete from "+t.sql())
	case w.handedOver: // It need not store connectors.RowID, and the merge notices any other missing column.
		err = marks.check(t, nil)
	case last == 0: // a first copy need not truncate an empty table
		replaces, err = w.isEmpty(ctx, t.tableName)
	default:
		err = marks.check(t, w.table.columns)
	}
	if err != nil {
		return err
	}
	if !w.handedOver {
		if err := s.alter(ctx, w, t, replaces, truncates); err != nil {
			return err
		}
	}
	if err := w.writeMarks(ctx, marks); err != nil {
		return err
	}
	w.table = &destination{tableName: t.tableName}
	if err := w.table.read(ctx, w.sinkConn, int64(t.oid)); err != nil {
		return err
	}
	m.staging = m.staged()
	m.table, m.emptied = w.table, replaces
	m.columns, _ = s.bind(w.table, out.Rows.Schema())
	return nil
}

// layOut sets the definition in w.table to the one that a new table would have for the rows.
func (w *writer) layOut(ctx context.Context, rows *arrow.Schema, key []string) error {
	d := &destination{tableName: w.table.tableName, indexes: [][]string{key}, utf8: w.utf8, planned: true}
	for _, f := range rows.Fields() {
		if f.Name == connectors.OpColumn {
			continue
		}
		c, err := w.columnFor(ctx, f.Type)
		if err != nil {
			return err
		}
		c.name, c.notNull = f.Name, slices.Contains(key, f.Name)
		d.columns = append(d.columns, c)
	}
	w.table = d
	return nil
}

// columnFor returns a column that holds all values of a type, whatever DDL the source runs. Enums and
// composite types therefore become text, even if the destination has a type of that name.
func (w *writer) columnFor(ctx context.Context, t arrow.DataType) (targetColumn, error) {
	element, brackets := t, ""
	if list, ok := t.(*arrow.ListType); ok {
		element, brackets = list.Elem(), "[]"
	}
	if name := userTypeName(element); name != "" && !types.IsEnum(element) {
		if c, err := w.lookUpType(ctx, name+brackets); c.sqlType != "" || err != nil {
			return c, err
		}
	}
	name := typeFor(t)
	c, err := w.lookUpType(ctx, name)
	if strings.Contains(name, "(") {
		c.sqlType = strings.ReplaceAll(name, ", ", ",")
		c.baseType = c.sqlType
	}
	return c, err
}

// findPortableType describes a type of the server or of an extension. It leaves out those whose text has
// another meaning in another database.
const findPortableType = `
select format_type(t.oid, -1), (select proname::text from pg_proc where oid = t.typoutput),
	coalesce((select proname::text from pg_proc where oid = e.typoutput), ''), t.typdelim::text
from pg_type t left join pg_type e on e.typarray = t.oid join pg_type b on b.oid = coalesce(e.oid, t.oid)
where t.oid = to_regtype(coalesce((select extnamespace::regnamespace || '.' from pg_extension
		where extname = 'citext' and $1::text in ('citext', 'citext[]')), '') || $1)
	and b.typtype in ('b', 'r', 'm') and b.typname !~ '^(reg|pg_|money$|aclitem$)'
	and (b.typnamespace = 'pg_catalog'::regnamespace
		or exists (select from pg_depend where classid = 'pg_type'::regclass and objid = b.oid and deptype = 'e'))`

// lookUpType returns a column with the named type, without its modifier. If there is no such type, its sqlType
// is empty. It must not be called in a transaction.
func (w *writer) lookUpType(ctx context.Context, name string) (c targetColumn, err error) {
	if c, ok := w.types[name]; ok {
		return c, nil
	}
	err = w.QueryRow(ctx, findPortableType, name).Scan(&c.sqlType, &c.output, &c.elementOutput, &c.delimiter)
	switch {
	// Before version 16, to_regtype fails for a name that is not valid SQL.
	case errors.Is(err, pgx.ErrNoRows), permanent(err):
		return targetColumn{}, nil
	case err != nil:
		return c, fmt.Errorf("look up the type %s: %w", name, err)
	}
	c.baseType = c.sqlType
	w.types[name] = c
	return c, nil
}

// hasCaselessKey reports whether the table needs citext. In a column of text, an update from ann to ANN would
// leave both rows.
func hasCaselessKey(rows *arrow.Schema, key []string) bool {
	return slices.ContainsFunc(rows.Fields(), func(f arrow.Field) bool {
		return slices.Contains(key, f.Name) && types.Is(leafType(f.Type), types.CIText)
	})
}

func columnDefinitions(columns []targetColumn) string {
	definitions := make([]string, len(columns))
	for i, c := range columns {
		definitions[i] = identifier(c.name) + " " + c.sqlType
	}
	return strings.Join(definitions, ", ")
}

// missingPrerequisites returns the statements that create the table's schema, its outputsTable and, if asked
// for, the type citext.
func (w *writer) missingPrerequisites(ctx context.Context, citext bool) (sql []string, err error) {
	var hasSchema, hasOutputs, hasCIText bool
	// Unlike to_regclass, a query sees objects that another session created while this one waited
	// for a lock.
	err = w.QueryRow(ctx, `select n.oid is not null,
			exists (select from pg_class where relnamespace = n.oid and relname = $2),
			exists (select from pg_extension where extname = 'citext')
		from (select (select oid from pg_namespace where nspname = $1)) n(oid)`, w.table.schema, outputsTable).
		Scan(&hasSchema, &hasOutputs, &hasCIText)
	if !hasSchema {
		sql = append(sql, "create schema "+quoteIfNeeded(w.table.schema))
	}
	if !hasOutputs {
		sql = append(sql, createOutputs(w.table.schema))
	}
	if citext && !hasCIText {
		sql = append(sql, "create extension if not exists citext schema "+quoteIfNeeded(w.path.creationSchema()))
	}
	return sql, err
}

// createPrerequisites runs the statements of missingPrerequisites.
func (w *writer) createPrerequisites(ctx context.Context, citext bool) error {
	if missing, err := w.missingPrerequisites(ctx, citext); missing == nil || err != nil {
		return err
	}
	return pgx.BeginTxFunc(ctx, w, writeOptions, func(tx pgx.Tx) error {
		// Of two sessions that create the same object, one would fail.
		if err := seizeLock(ctx, tx, lockName("", "", "", ""), lockTimeout); err != nil {
			return err
		}
		missing, err := w.missingPrerequisites(ctx, citext)
		if err != nil {
			return err
		}
		return w.define(ctx, missing...)
	})
}

// define runs DDL statements.
func (w *writer) define(ctx context.Context, statements ...string) error {
	for _, sql := range statements {
		_, err := w.Exec(ctx, sql)
		switch code := sqlState(err); {
		case err == nil:
		case code == "", code == readOnlyTransaction, transient(err):
			return fmt.Errorf("%s: %w", sql, err)
		default:
			return invalid("%w. Remove the cause, so that the job can run this SQL as user %s. Do not run it yourself, "+
				"because it may clear columns that the job fills in the same transaction:\n\n%s;\n", withDetail(err),
				w.Config().User, sql)
		}
	}
	return nil
}

// createMirrored creates the table with the columns from layOut, and returns its definition.
func (s *Sink) createMirrored(ctx context.Context, w *writer) (*table, error) {
	key, _ := s.keyConstraint(w.table.tableName)
	err := w.define(ctx, fmt.Sprintf("create table if not exists %s (%s, %s)", w.table.display(),
		columnDefinitions(w.table.columns), key))
	if err != nil {
		return nil, err
	}
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	if t == nil && err == nil {
		err = invalid("the name %s is taken by something other than a table: rename that, or exclude the table",
			w.table.display())
	}
	return t, err
}

// alter gives a table the columns from layOut, and the key. If replaces is set, the table has no rows, so its
// columns get exactly those types. Otherwise a column that cannot be converted is cleared if the output truncates,
// and else the error is from connectors.Changed.
func (s *Sink) alter(ctx context.Context, w *writer, t *table, replaces, truncates bool) error {
	var actions []string
	key := s.Key
	constraint, isKey := s.keyConstraint(t.tableName)
	hasKey := hasIndexOn([][]string{t.primary}, key)
	if s.copiesView() {
		hasKey = t.primary == nil && hasIndexOn(t.unique, key)
	}
	switch {
	case !replaces && !hasIndexOn(t.unique, key):
		return mirroring.ErrNewKey
	case replaces && !hasKey:
		var names []string
		err := w.QueryRow(ctx, `select array(select conname::text from pg_constraint
			where conrelid = $1::bigint::oid and `+isKey+")", int64(t.oid)).Scan(&names)
		if err != nil {
			return err
		}
		for _, name := range names {
			actions = append(actions, "drop constraint "+quoteIfNeeded(name))
		}
	}
	for _, c := range t.columns {
		isInKey := (slices.Contains(key, c.name) && !s.copiesView()) || (!replaces && slices.Contains(t.primary, c.name))
		if c.notNull && !c.hasDefault && !isInKey {
			actions = append(actions, "alter column "+quoteIfNeeded(c.name)+" drop not null")
		}
	}
	for _, wanted := range w.table.columns {
		action, err := columnAction(t.column(wanted.name), wanted, replaces)
		if err != nil && truncates {
			action, err = columnAction(t.column(wanted.name), wanted, true)
		}
		if err != nil {
			return err
		}
		if action != "" {
			actions = append(actions, action)
		}
	}
	if replaces && !hasKey {
		actions = append(actions, "add "+constraint)
	}
	if actions == nil {
		return nil
	}
	// With the shorter timeout, a table that always has some reader could never be altered.
	return w.define(ctx, setLockTimeout(lockTimeout), "alter table "+t.display()+" "+strings.Join(actions, ", "))
}

// columnAction returns the action of ALTER TABLE after which a stored column, which may be nil, holds the values
// of the wanted one. It returns "" if there is nothing to do.
func columnAction(stored *column, wanted targetColumn, replaces bool) (string, error) {
	name := quoteIfNeeded(wanted.name)
	switch {
	case stored == nil:
		return "add column " + name + " " + wanted.sqlType, nil
	case stored.sqlType == wanted.sqlType, stored.generated:
		return "", nil
	case replaces:
		return "alter column " + name + " type " + wanted.sqlType + " using null", nil
	case holdsType(wanted.sqlType, stored.sqlType):
		return "alter column " + name + " type " + wanted.sqlType, nil
	case holdsType(stored.sqlType, wanted.sqlType):
		return "", nil
	}
	return "", connectors.Changed(connectors.Retyped, fmt.Sprintf("column %q", wanted.name),
		fmt.Sprintf("%s cannot be converted to %s without a new copy", stored.sqlType, wanted.sqlType))
}

// holdsType reports whether all values of one SQL type stay the same in another.
func holdsType(wide, narrow string) bool {
	wideElement, isWideArray := strings.CutSuffix(wide, "[]")
	narrowElement, isNarrowArray := strings.CutSuffix(narrow, "[]")
	if isWideArray && isNarrowArray {
		return holdsType(wideElement, narrowElement)
	}
	// The schema of the extension is named unless it is on the search path.
	if strings.HasSuffix(wide, ".citext") {
		wide = "citext"
	}
	if strings.HasSuffix(narrow, ".citext") {
		narrow = "citext"
	}
	digits, scale := digitsOf(narrow)
	wideDigits, wideScale := digitsOf(wide)
	switch wide {
	case "text", "citext":
		isVarchar := strings.HasPrefix(narrow, "character varying") && !isNarrowArray
		return narrow == "text" || narrow == "citext" || isVarchar
	case "double precision":
		return narrow == "real"
	case "numeric":
		return digits+scale > 0
	case "smallint", "integer", "bigint": // a numeric with as many digits has larger values
		return digits > 0 && scale == 0 && digits < wideDigits
	}
	return digits+scale > 0 && scale == wideScale && digits <= wideDigits
}
