package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// numberColumn holds a staged row's sequence number. The last row of a key wins.
const numberColumn = "_sabot_row"

// noNestedLoops precedes joins whose inner side has neither statistics nor an index, and that
// would take quadratic time if the planner underestimated them.
const noNestedLoops = "set local enable_nestloop = off; set local jit = off; "

// merge applies an output to a table with a key. COPY cannot replace rows, so they are staged in a
// temporary table. In all statements, t is a row of the table and s a staged row.
type merge struct {
	table   *destination
	columns []boundColumn
	key     []string
	staging string // the temporary table, if table has been replaced since stage
	emptied bool   // the table has no rows
	isView  bool   // a viewMerge applies the rows
	rows    int64  // number of rows in the output
	deletes bool   // some staged rows are deletes
	from    int64  // number of the first row after the last truncate; 0 without a truncate

	truncatedAt string // the time of that truncate, if the rows have a boundColumn.isChangeTime
}

// sqlList formats each name, quoted, and joins the results.
func sqlList(format, separator string, names []string) string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = fmt.Sprintf(format, identifier(n))
	}
	return strings.Join(out, separator)
}

func quoteList(names []string) string { return sqlList("%s", ", ", names) }

// staged returns the name of the temporary table.
func (m merge) staged() string {
	if m.staging != "" {
		return m.staging
	}
	return tempTable("rows", m.table.sql(), m.columns)
}

// stage returns the statement that creates the temporary table unless it exists.
func (m merge) stage() string {
	if m.table.planned { // the session would collect a table for each table of the mirror, so it does not last
		return fmt.Sprintf("%s; create temporary table %s (%s, %s boolean, %s bigint) on commit drop",
			setLockTimeout(mirrorLockTimeout), m.staged(), columnDefinitions(m.table.columns), connectors.OpColumn,
			numberColumn)
	}
	var columns []string
	for _, c := range m.columns {
		name := identifier(c.name)
		if c.domain && !c.key { // use the base type: the domain may forbid the nulls of a delete
			name = fmt.Sprintf("case when true then %s end as %[1]s", name)
		}
		columns = append(columns, name)
	}
	return fmt.Sprintf(`create temporary table if not exists %s on commit delete rows as
		select %s, false as %s, 0::bigint as %s from %s with no data`,
		m.staged(), strings.Join(columns, ", "), connectors.OpColumn, numberColumn, m.table.sql())
}

// last returns a subquery s with the last row of each key: either the deletes or the
// writes. It is sorted by key, so that concurrent publishers do not deadlock.
func (m merge) last(deletes bool) string {
	if len(m.spelled()) > 0 {
		return m.lastSpelled(deletes)
	}
	return fmt.Sprintf(`(select * from (select distinct on (%[1]s) * from %[2]s where %[3]s >= %[4]d
		order by %[1]s, %[3]s desc) l where %[5]s = %[6]t) s`,
		quoteList(m.key), m.staged(), numberColumn, m.from, connectors.OpColumn, deletes)
}

func (m merge) spelled() []string {
	return columnNames(m.columns, func(c boundColumn) bool { return c.spelled })
}

// spelling returns an expression that distinguishes equal keys of a relation by their bytes.
func (m merge) spelling(relation string) string {
	return fmt.Sprintf(`row(%s)::text collate "C"`, sqlList(relation+".%s", ", ", m.spelled()))
}

// lastSpelled is the variant of last for keys with several spellings. The job treats spellings as
// distinct keys and does not order their rows, so a key is deleted only if no spelling ends with a
// write.
func (m merge) lastSpelled(deletes bool) string {
	key := quoteList(m.key)
	each := fmt.Sprintf(`(select distinct on (%[1]s, %[2]s) * from %[3]s r where %[4]s >= %[5]d
		order by %[1]s, %[2]s, %[4]s desc) l`, key, m.spelling("r"), m.staged(), numberColumn, m.from)
	if deletes {
		return fmt.Sprintf(`(select * from (select %[1]s, bool_and(%[2]s) over (partition by %[1]s) as %[2]s
			from %[3]s) d where %[2]s) s`, key, connectors.OpColumn, each)
	}
	return fmt.Sprintf("(select distinct on (%[1]s) * from %[2]s where not %[3]s order by %[1]s, %[4]s desc) s",
		key, each, connectors.OpColumn, numberColumn)
}

func (m merge) sameKey() string {
	terms := make([]string, len(m.key))
	for i, name := range m.key {
		quoted := identifier(name)
		var equal equality
		for _, c := range m.table.columns {
			if c.name != name {
				continue
			}
			equal = c.equality
			if c.domain && c.output == "enum_out" { // the server finds no = for such a domain
				quoted += "::" + c.baseType
			}
		}
		terms[i] = equal.of("t."+quoted, "s."+quoted)
	}
	return strings.Join(terms, " and ")
}

// removed returns the condition for the rows that the output deletes. A truncate deletes only rows
// that are not written again, and does not use TRUNCATE, which is not MVCC-safe.
func (m merge) removed() string {
	match := m.sameKey()
	if m.from == 0 && len(m.spelled()) > 0 { // another worker may have written a new spelling already
		match += " and " + m.spelling("t") + " = " + m.spelling("s")
	}
	exists := fmt.Sprintf("exists (select from %s where %s)", m.last(m.from == 0), match)
	if m.from > 0 {
		return "not " + exists
	}
	return exists
}

// changed returns the condition for the rows in which the output changes any of some columns. It
// compares them as text, because not every type has an equality operator.
func (m merge) changed(columns []string) string {
	return fmt.Sprintf("exists (select from %s where %s and row(%s)::text <> row(%s)::text)",
		m.last(false), m.sameKey(), sqlList("t.%s", ", ", columns), sqlList("s.%s", ", ", columns))
}

func (m merge) inserted() []string {
	return columnNames(m.columns, func(c boundColumn) bool { return c.generated == "" })
}

func (m merge) updated() []string {
	return columnNames(m.columns, func(c boundColumn) bool {
		return c.spelled || c.respelled || (!c.key && !c.identity)
	})
}

// upsert returns the statement that writes the staged rows that satisfy a condition, preceded by
// the given common table expressions.
func (m merge) upsert(where string, with ...string) string {
	sql := fmt.Sprintf("insert into %s (%s) overriding system value select %[2]s from %s where %s",
		m.table.sql(), quoteList(m.inserted()), m.last(false), where)
	key := quoteList(m.key)
	switch updated := m.updated(); {
	case hasIndexOn(m.table.deferrable, m.key): // "on conflict" does not support such a key
		sql += fmt.Sprintf(" and not exists (select from %s t where %s)", m.table.sql(), m.sameKey())
		if len(updated) > 0 {
			with = append(with, fmt.Sprintf("updated as (update %s t set %s from %s where %s and %s)",
				m.table.sql(), sqlList("%s = s.%[1]s", ", ", updated), m.last(false), m.sameKey(), where))
		}
	case len(updated) == 0:
		sql += fmt.Sprintf(" on conflict (%s) do nothing", key)
	default:
		sql += fmt.Sprintf(" on conflict (%s) do update set %s", key, sqlList("%s = excluded.%[1]s", ", ", updated))
	}
	if len(with) == 0 {
		return sql
	}
	return "with " + strings.Join(with, ", ") + " " + sql
}

// inPlace returns the statements that delete and upsert rows. Deletes come first, to free their
// unique values, unless other rows of the table may still point to the deleted rows.
func (m merge) inPlace() string {
	remove := fmt.Sprintf("delete from %s t where %s", m.table.sql(), m.removed())
	switch {
	case !m.deletes && m.from == 0:
		return m.upsert("true")
	case m.table.referenced:
		return m.upsert("true") + "; " + remove
	}
	return remove + "; " + m.upsert("true")
}

// apply applies the staged rows.
//
// An output holds the net effect of many source statements. The server checks unique indexes row
// by row, so it may reject a valid result in which a value has moved from one row to another. Such
// an output is rolled back and applied again in a way that frees the old values first.
func (m merge) apply(ctx context.Context, tx pgx.Tx) error {
	exec := func(sql string) error {
		_, err := tx.Conn().PgConn().Exec(ctx, sql).ReadAll()
		return err
	}
	if m.emptied {
		return exec(fmt.Sprintf("insert into %s (%s) overriding system value select %[2]s from %s", m.table.sql(),
			quoteList(m.inserted()), m.last(false)))
	}
	if m.from > 0 {
		if err := exec(noNestedLoops); err != nil {
			return err
		}
	}
	switch renumbered, err := m.changesIdentity(ctx, tx); {
	case err != nil:
		return err
	case renumbered:
		return exec(m.reinsert())
	case m.table.uniques <= 1:
		return exec(m.inPlace())
	}
	// With several unique indexes, try the cheap in-place update first.
	err := exec("savepoint sabot_merge; " + m.inPlace())
	if c := sqlState(err); c != uniqueViolation && c != exclusionViolation {
		return err
	}
	undo := "rollback to savepoint sabot_merge; "
	if m.rows > 1000 {
		undo += noNestedLoops
	}
	// Reinserting works for every column type, but is only safe if no delete cascades.
	if !m.table.cascades {
		return exec(undo + m.reinsert())
	}
	if parkErr := exec(undo + m.park()); parkErr != nil {
		return fmt.Errorf("%w; if the value moves between rows, make the constraint deferrable, "+
			"because it could not be freed first: %v", err, parkErr)
	}
	return exec(m.inPlace())
}

// changesIdentity reports whether the output changes an identity column, which no update can set.
func (m merge) changesIdentity(ctx context.Context, tx pgx.Tx) (changes bool, err error) {
	columns := columnNames(m.columns, func(c boundColumn) bool { return c.identity && !c.key })
	if len(columns) == 0 {
		return false, nil
	}
	sql := fmt.Sprintf("select exists (select from %s t where %s)", m.table.sql(), m.changed(columns))
	if err := tx.QueryRow(ctx, sql).Scan(&changes); err != nil || !changes || !m.table.cascades {
		return changes, err
	}
	return false, invalid("an identity column changes, and replacing its row would cascade to other rows. "+
		"Run this SQL and start the job again:\n\nalter table %s %s;\n",
		m.table.sql(), sqlList("alter column %s set generated by default", ", ", columns))
}

// contested reports whether a change of a column may conflict with the old value of another row.
func (m merge) contested(c boundColumn) bool {
	return !c.key && (c.unique || slices.ContainsFunc(m.table.columns, func(g targetColumn) bool {
		return g.unique && strings.Contains(g.generated, c.name)
	}))
}

// reinsert returns a statement that applies the output by deleting the rows whose unique values
// change and inserting them again, with the columns that the job does not write. Foreign keys are
// checked only at the end of the statement.
func (m merge) reinsert() string {
	columns, values := m.inserted(), sqlList("s.%s", ", ", m.inserted())
	for _, c := range m.table.columns {
		if c.generated == "" && !slices.Contains(columns, c.name) {
			columns, values = append(columns, c.name), values+", t."+identifier(c.name)
		}
	}
	moving := columnNames(m.columns, func(c boundColumn) bool { return m.contested(c) || c.identity })
	// Counting the deleted rows forces both deletes to finish before the first insert.
	const afterDeletes = "(select count(*) from removed) + (select count(*) from moved) >= 0"
	return m.upsert(fmt.Sprintf("%s and not exists (select from moved t where %s)", afterDeletes, m.sameKey()),
		fmt.Sprintf("removed as (delete from %s t where %s returning 1)", m.table.sql(), m.removed()),
		fmt.Sprintf("moved as (delete from %s t where %s returning t.*)", m.table.sql(), m.changed(moving)),
		fmt.Sprintf("back as (insert into %s (%s) overriding system value select %s from moved t, %s where %s and %s)",
			m.table.sql(), quoteList(columns), values, m.last(false), m.sameKey(), afterDeletes))
}

// park returns statements that replace the unique values that are about to change with
// placeholders. It serves tables whose rows cannot be reinserted, because a delete would cascade.
func (m merge) park() (sql string) {
	for _, c := range m.columns {
		value := m.placeholder(c)
		if !m.contested(c) || c.identity || value == "" {
			continue
		}
		for _, where := range []string{m.changed([]string{c.name}), m.removed()} {
			sql += fmt.Sprintf(`update %[1]s t set %[2]s = (%[3]s)::%[4]s
				from (select %[5]s, row_number() over () as %[6]s from %[1]s t where %[7]s) s where %[8]s;`,
				m.table.sql(), identifier(c.name), value, c.sqlType, quoteList(m.key), numberColumn,
				where, m.sameKey())
		}
	}
	return sql
}

// placeholder returns an expression for a value that no row has, or "" if the type offers none.
func (m merge) placeholder(c boundColumn) string {
	name := identifier(c.name)
	above := fmt.Sprintf("greatest((select max(%s) from %s), (select max(%[1]s) from %[3]s)) + s.%s",
		name, m.table.sql(), m.staged(), numberColumn)
	switch {
	case !c.notNull && !c.domain:
		return "null"
	case c.isString(): // keep the old value as a suffix, for check constraints on its form
		return "left(md5(random()::text), 12) || t." + name
	case c.output == "uuid_out" || c.output == "byteaout":
		return "md5(random()::text)"
	case c.isInteger() || c.output == "numeric_out" || strings.HasPrefix(c.output, "float"):
		return above
	case c.output == "date_out" || strings.HasPrefix(c.output, "timestamp"):
		return above + " * interval '1 day'"
	}
	return ""
}
