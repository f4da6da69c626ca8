package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Refused implements connectors.Refuser. It refuses rows that the table cannot hold regardless of
// its other rows: because of a column's type, a not-null or check constraint, the database's
// encoding, the size of an index entry, or a null key. For a changing result, it also refuses keys
// that the table would alter. Only the key of a delete is checked.
//
// Only the server knows all types, so rows are tried in a temporary table unless their Arrow types
// guarantee that they fit.
func (s *Sink) Refused(ctx context.Context, rows arrow.RecordBatch) (refused []connectors.Refusal, err error) {
	if s.copiesView() { // Its values come from PostgreSQL, and any row that the table rejects sets the view aside.
		return refuseAlteredText(rows, nil), nil
	}
	err = s.with(ctx, s.connections().others, func(w *writer) (err error) {
		if err := s.loadTable(ctx, w, rows.Schema()); err != nil {
			return err
		}
		refused, err = s.refused(ctx, w, rows)
		switch {
		case err != nil: // it is classified below
		case s.mirrored != nil:
			refused = refuseAlteredText(rows, refused)
			// The session would collect a temporary table for each table of the mirror.
			if columns, _ := s.bind(w.table, rows.Schema()); !w.table.holds(columns, rows) {
				_, err = w.Exec(ctx, "discard temp")
			}
		case len(refused) > 0: // the table may have been altered to accept these rows
			var now *destination
			if now, err = s.describe(ctx, w.sinkConn); err == nil && !reflect.DeepEqual(now, w.table) {
				w.table = now
				_ = s.Close() // the other connections have cached the earlier definition
				refused, err = s.refused(ctx, w, rows)
			}
		}
		return s.classify(w, err)
	})
	return refused, err
}

// refuseAlteredText adds the rows with text that PostgreSQL cannot store to refused, which is ordered by row. An
// ordinary sink replaces such characters, but a mirror promises the values of its source.
func refuseAlteredText(rows arrow.RecordBatch, refused []connectors.Refusal) []connectors.Refusal {
	op := slices.IndexFunc(rows.Schema().Fields(), func(f arrow.Field) bool { return f.Name == connectors.OpColumn })
	for c, values := range rows.Columns() {
		if c == op || !isWrittenAsText(leafType(values.DataType())) {
			continue
		}
		for row := range values.Len() {
			if values.IsNull(row) || !replacesCharacters(values, row) ||
				connectors.OpAt(rows, op, row) == connectors.OpDelete { // it writes only its key
				continue
			}
			refused = append(refused, connectors.Refusal{
				Row:    row,
				Column: rows.ColumnName(c),
				Reason: fmt.Sprintf("column %q has a NUL character, which PostgreSQL cannot store", rows.ColumnName(c)),
				Remedy: "correct the row, or add the column to the mirror's exclude option",
			})
		}
	}
	slices.SortStableFunc(refused, func(a, b connectors.Refusal) int { return a.Row - b.Row })
	return slices.CompactFunc(refused, func(a, b connectors.Refusal) bool { return a.Row == b.Row })
}

func (s *Sink) refused(ctx context.Context, w *writer, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	columns, op := s.bind(w.table, rows.Schema())
	refused := map[int]connectors.Refusal{}
	if !w.table.holds(columns, rows) {
		if err := s.probeRows(ctx, w, rows, refused); err != nil {
			return nil, err
		}
	}
	for _, c := range columns {
		if c.key && op >= 0 {
			if err := w.refuseAlteredKeys(ctx, c, columns, rows, refused); err != nil {
				return nil, err
			}
		}
	}
	return slices.SortedFunc(maps.Values(refused), func(a, b connectors.Refusal) int { return a.Row - b.Row }), nil
}

// probeRows adds the rows that the server rejects to refused.
func (s *Sink) probeRows(ctx context.Context, w *writer, rows arrow.RecordBatch,
	refused map[int]connectors.Refusal) error {
	columns, op := s.bind(w.table, rows.Schema())
	writes := probe{table: w.table, columns: columns}
	// A delete uses only its key, so its other columns must not cause a refusal.
	deletes := probe{table: &destination{tableName: w.table.tableName}}
	deletes.columns = slices.DeleteFunc(slices.Clone(columns), func(c boundColumn) bool { return !c.key })
	for row := range int(rows.NumRows()) {
		switch kind, null := connectors.OpAt(rows, op, row), nullKey(columns, rows, row); {
		// A truncation has no values to check, and a delete with a null key matches no row.
		case kind == connectors.OpTruncate, kind == connectors.OpDelete && null != "":
		case kind == connectors.OpDelete:
			deletes.rows = append(deletes.rows, row)
		case null != "": // nulls never compare equal, so the row could never be replaced
			refused[row] = connectors.Refusal{
				Row:    row,
				Reason: fmt.Sprintf("column %q of its key for table %s is null", null, s.Table),
				Column: null,
				Remedy: fmt.Sprintf("filter out rows without %s, or give them a value with coalesce", null),
			}
		default:
			writes.rows = append(writes.rows, row)
		}
	}
	for _, p := range []probe{writes, deletes} {
		found, err := p.run(ctx, w, rows)
		if err != nil {
			return err
		}
		for _, r := range found {
			refused[r.Row] = r
		}
	}
	return nil
}

// longValue is the size in bytes above which a value may overflow a B-tree entry, which has at most
// 32 columns and about 2,700 bytes.
const longValue = 80

// holds reports whether the table is certain to accept all rows.
func (d *destination) holds(columns []boundColumn, rows arrow.RecordBatch) bool {
	if len(d.checks) > 0 || slices.ContainsFunc(d.columns, func(c targetColumn) bool { return c.generated != "" }) {
		return false
	}
	return !slices.ContainsFunc(columns, func(c boundColumn) bool { return !d.holdsValues(c, rows.Column(c.index)) })
}

func (d *destination) holdsValues(c boundColumn, values arrow.Array) bool {
	const firstDay, lastDay, dayUs = -2_400_000, 100_000_000, 86_400_000_000 // within the server's range
	hasForbiddenNull := (c.notNull || c.key) && values.NullN() > 0
	t := values.DataType()
	if hasForbiddenNull || nestedOrJSON(t) || types.IsRange(t) {
		return false
	}
	if e, ok := values.(array.ExtensionArray); ok {
		values = e.Storage()
	}
	switch v := values.(type) {
	case *array.Timestamp:
		return !c.domain && strings.HasPrefix(c.output, "timestamp") &&
			!slices.ContainsFunc(v.Values(), func(t arrow.Timestamp) bool { return t < firstDay*dayUs })
	case *array.Time64:
		if slices.ContainsFunc(v.Values(), func(t arrow.Time64) bool { return !types.TimeOfDay(t).Valid() }) {
			return false
		}
	case *array.Date32:
		return c.sqlType == "date" &&
			!slices.ContainsFunc(v.Values(), func(t arrow.Date32) bool { return t < firstDay || t > lastDay })
	case interface{ ValueLen(int) int }:
		indexed := slices.ContainsFunc(d.indexes, func(index []string) bool { return slices.Contains(index, c.name) })
		for i := 0; indexed && i < values.Len(); i++ {
			if v.ValueLen(i) > longValue {
				return false
			}
		}
	}
	return d.utf8 && c.sqlType == strings.ReplaceAll(typeFor(t), ", ", ",")
}

// probe tries rows in a temporary table with the types and row-level constraints of a destination.
// Such rows are therefore sent to the server twice.
type probe struct {
	table   *destination
	columns []boundColumn
	rows    []int // indexes of the rows to try
}

// create returns the name of the temporary table, and statements that create it unless it exists.
// Constraints on columns that the rows do not provide are left out, so no default is evaluated.
func (p probe) create() (name, sql string) {
	d, have := p.table, columnNames(p.columns, nil)
	// Generated columns can only be evaluated if the rows provide all other columns. No constraint
	// can be evaluated if a trigger may rewrite the rows first.
	complete := !d.rewritten && !slices.ContainsFunc(d.columns, func(c targetColumn) bool {
		return c.generated == "" && !slices.Contains(have, c.name)
	})
	var parts []string
	define := func(c targetColumn, more string) {
		if c.notNull && !d.rewritten {
			more += " not null"
		}
		parts = append(parts, identifier(c.name)+" "+c.sqlType+more)
	}
	for _, c := range p.columns {
		define(c.targetColumn, "")
	}
	for _, c := range d.columns {
		if complete && !slices.Contains(have, c.name) {
			define(c, " generated always as ("+c.generated+") stored")
			have = append(have, c.name)
		}
	}
	lacks := func(name string) bool { return !slices.Contains(have, name) }
	for _, c := range d.checks {
		if !d.rewritten && !slices.ContainsFunc(c.columns, lacks) {
			parts = append(parts, fmt.Sprintf("constraint %s check (%s)", identifier(c.name), c.expr))
		}
	}
	name = tempTable("probe", parts, d.indexes)
	sql = fmt.Sprintf("create temporary table if not exists %s (%s) on commit delete rows;", name,
		strings.Join(parts, ", "))
	// Partial indexes detect oversized entries without the cost of indexing short values.
	for i, index := range d.indexes {
		long := columnNames(p.columns, func(c boundColumn) bool {
			return slices.Contains(index, c.name) && (c.isString() || c.output == "byteaout")
		})
		where := fmt.Sprintf("%s > %d", sqlList("coalesce(octet_length(%s), 0)", " + ", long), longValue)
		unsized := slices.ContainsFunc(p.columns, func(c boundColumn) bool {
			return slices.Contains(index, c.name) && (c.isArray() || c.isJSON())
		})
		if unsized {
			where = "true"
		}
		if (len(long) > 0 || unsized) && !d.rewritten && !slices.ContainsFunc(index, lacks) {
			sql += fmt.Sprintf("create index if not exists %s_%d on %s (%s) where %s;",
				strings.TrimPrefix(name, "pg_temp."), i, name, quoteList(index), where)
		}
	}
	return name, sql
}

// run returns the rows that the server rejects. It needs one COPY, and about one more per bad row.
func (p probe) run(ctx context.Context, w *writer, rec arrow.RecordBatch) ([]connectors.Refusal, error) {
	if len(p.rows) == 0 {
		return nil, nil
	}
	name, create := p.create()
	tx, err := w.Begin(ctx)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback(ctx) // no effect after a commit
	if err := w.admitWrites(ctx, name); err != nil {
		return nil, err
	}
	if _, err := tx.Exec(ctx, create+" savepoint probe"); err != nil {
		return nil, err
	}
	// COPY buffers rows before it indexes them, so an error may hide one in an earlier row. The
	// remaining rows are therefore tried again, until they pass together.
	var refused []connectors.Refusal
	for {
		found, err := p.pass(ctx, w.PgConn(), name, rec)
		if err != nil {
			return nil, err
		}
		refused = append(refused, found...)
		if len(found) == 0 {
			if _, err := tx.Exec(ctx, "rollback to probe"); err != nil {
				return nil, err
			}
			return refused, tx.Commit(ctx)
		}
	}
}

// pass copies the rows into a temporary table, and removes the rejected rows from p. After an error
// it continues with a chunk of about twice the rows that had passed.
func (p *probe) pass(ctx context.Context, conn *pgconn.PgConn, temp string, rec arrow.RecordBatch) (
	refused []connectors.Refusal, err error) {
	sql := fmt.Sprintf("rollback to probe; copy %s (%s) from stdin", temp,
		quoteList(columnNames(p.columns, nil)))
	var good []int
	var text []byte
	for left, n := p.rows, len(p.rows); len(left) > 0; n = min(n, len(left)) {
		text = text[:0]
		for _, row := range left[:n] {
			text = append(appendRow(text, p.columns, rec, row, false), '\n')
		}
		if _, err = conn.CopyFrom(ctx, bytes.NewReader(text), sql); err == nil {
			good, left, n = append(good, left[:n]...), left[n:], 2*n
			continue
		}
		bad := rowError(err)
		if bad == nil {
			return nil, err
		}
		// The error context usually names the line of the bad row.
		line := 0
		m := copyLine.FindStringSubmatch(bad.Where)
		if n == 1 {
			line = 1
		} else if m != nil {
			line, _ = strconv.Atoi(m[1]) // the range is checked below
		}
		if line < 1 || line > n { // the server has not named the row: bisect
			n /= 2
			continue
		}
		refused = append(refused, p.refusal(left[line-1], temp, bad))
		good, left, n = append(good, left[:line-1]...), left[line:], 2*line+32
	}
	p.rows = good
	return refused, nil
}

// copyLine finds the line number in the context of an error, in any language of the server.
var copyLine = regexp.MustCompile(`sabot_probe_[0-9a-f]{16}\D{1,20}(\d+)`)

// rowError returns the server's error if a row of a COPY has caused it, and otherwise nil. Besides
// the classes for data, constraints and limits, the input functions of types report syntax errors
// (tsquery), internal errors (extensions) and raised exceptions (domains).
func rowError(err error) *pgconn.PgError {
	var e *pgconn.PgError
	if !errors.As(err, &e) || e.Where == "" || len(e.Code) != 5 || e.Code == insufficientPrivilege {
		return nil
	}
	if e.Code == "XX000" || slices.Contains([]string{"0A", "22", "23", "42", "54", "P0"}, e.Code[:2]) {
		return e
	}
	return nil
}

func (p probe) refusal(row int, temp string, e *pgconn.PgError) connectors.Refusal {
	r := connectors.Refusal{Row: row, Column: e.ColumnName, Remedy: "alter the table, or convert the value in a select"}
	for _, c := range p.columns {
		if r.Column == "" && strings.Contains(e.Where, ", column "+c.name+":") { // only in English
			r.Column = c.name
		}
	}
	what := "the row"
	if r.Column != "" {
		what = fmt.Sprintf("the value of column %q", r.Column)
	}
	r.Reason = fmt.Sprintf("table %s cannot hold %s: %.300s", p.table.display(), what,
		strings.ReplaceAll(e.Message, strings.TrimPrefix(temp, "pg_temp."), p.table.name))
	return r
}
