package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// The rows of a view are staged as text, in a temporary table that all views with a similar number of columns
// share. A table for each output would churn the system catalogs, which the server's decoder then reloads.
// A lasting table with the view's own types would keep a migration from dropping one of these.

// stagingWidth returns the number of columns in the staging table for rows with n columns.
func stagingWidth(n int) int {
	const step, most = 32, 1598 // A table has up to 1,600 columns.
	return min((n+step-1)/step*step, most)
}

func textStaging(n int) string { return fmt.Sprint("pg_temp.sabot_text_", stagingWidth(n)) }

// stagedColumns returns the columns that COPY fills for rows with n columns.
func stagedColumns(n int) string {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprint("c", i))
	}
	return strings.Join(append(names, "deletes", "number"), ", ")
}

// stageAsText returns the statements that create the staging table unless it exists.
func stageAsText(n int) string {
	var columns []string
	for i := range stagingWidth(n) {
		columns = append(columns, fmt.Sprintf("c%d text", i))
	}
	return fmt.Sprintf("%s; set local jit = off; create temporary table if not exists %s (deletes boolean, number bigint, "+
		"%s) on commit delete rows", setLockTimeout(mirrorLockTimeout), textStaging(n), strings.Join(columns, ", "))
}

// viewMerge applies staged rows to the table of a view, and writes only those that differ. It needs no
// particular index, and a key may have nulls. Its statement has these parts:
//
//	s        the last staged row of each key, with the types of the table
//	changes  the rows of s that differ from the table, each with the address of the row that it replaces
//	         (at_table, at_row). A stored row that a truncation removes has only the address
//
// In all of them, t is a row of the table.
type viewMerge struct {
	*merge
	columns []stagedColumn // those that the table stores
	// rowID is the staged column with connectors.RowID, if the table does not store that. The table is then a
	// multiset, in which the id with the number N stands for the Nth of some equal rows.
	rowID string
}

// stagedColumn is a column of the table, and its name in the staging table.
type stagedColumn struct {
	targetColumn
	staged string
}

// newViewMerge binds the columns of an output to the table of m.
func newViewMerge(m *merge, names []string) (*viewMerge, error) {
	v := &viewMerge{merge: m}
	for i, name := range names {
		k := slices.IndexFunc(m.table.columns, func(c targetColumn) bool { return c.name == name })
		switch {
		case k >= 0:
			v.columns = append(v.columns, stagedColumn{m.table.columns[k], fmt.Sprint("c", i)})
		case name == connectors.RowID:
			v.rowID = fmt.Sprint("c", i)
		default:
			return nil, connectors.Changed(connectors.Dropped, fmt.Sprintf("column %q", name), "")
		}
	}
	return v, nil
}

// listStaged formats the quoted name, the staged name and the base type of some columns, and joins the results.
func listStaged(format string, columns []stagedColumn) string {
	items := make([]string, len(columns))
	for i, c := range columns {
		items[i] = fmt.Sprintf(format, identifier(c.name), c.staged, c.baseType)
	}
	return strings.Join(items, ", ")
}

// storedText and stagedText return a whole row as text, because not every type has an equality operator.
func (v *viewMerge) storedText() string {
	return "row(" + listStaged("t.%[1]s", v.columns) + `)::text collate "C"`
}

func (v *viewMerge) stagedText() string {
	return "row(" + listStaged("s.%[2]s", v.columns) + `)::text collate "C"`
}

func (v *viewMerge) named(names []string) []stagedColumn {
	return slices.DeleteFunc(slices.Clone(v.columns), func(c stagedColumn) bool { return !slices.Contains(names, c.name) })
}

// lastRows returns the query for s.
func (v *viewMerge) lastRows() string {
	values, key := listStaged("%[2]s::%[3]s as %[2]s", v.columns), listStaged("%[2]s", v.named(v.key))
	if v.rowID != "" {
		values, key = values+", "+v.rowID+` collate "C" as id`, "id"
	}
	return fmt.Sprintf(`select distinct on (%[1]s) * from (select %[2]s, deletes, number from %[3]s where number >= %[4]d) r
		order by %[1]s, number desc`, key, values, v.staging, v.from)
}

// lookupColumns returns the columns by which the stored rows for an output are found.
func (v *viewMerge) lookupColumns() (columns []stagedColumn) {
	if v.rowID == "" {
		return v.named(v.key)
	}
	for _, index := range v.table.indexes { // The widest one is likely to be the most selective.
		if found := v.named(index); len(found) > len(columns) {
			columns = found
		}
	}
	return columns
}

// nullPattern has the conditions for the staged rows that have nulls in the same lookup columns. One condition
// for all rows would need IS NOT DISTINCT FROM, which can use neither an index nor a hash table.
type nullPattern struct {
	selects string // the rows of s
	matches string // a row of the table with such a row
}

func (v *viewMerge) findNullPatterns(ctx context.Context, tx pgx.Tx) (patterns []nullPattern, err error) {
	columns := v.lookupColumns()
	var isNull []bool
	rows, _ := tx.Query(ctx, "select distinct array["+listStaged("%[2]s is null", columns)+"]::boolean[] from "+v.staging)
	_, err = pgx.ForEachRow(rows, []any{&isNull}, func() error { // also returns the error of Query
		p := nullPattern{"true", "true"}
		for i, c := range columns {
			stored, staged := "t."+identifier(c.name), "s."+c.staged
			// Unlike IS NULL, this does not look at the fields of a composite value.
			if isNull[i] {
				p.selects += " and " + staged + " is not distinct from null"
				p.matches += " and " + stored + " is not distinct from null"
				continue
			}
			if c.domain && c.output == "enum_out" { // the server finds no = for such a domain
				stored += "::" + c.baseType
			}
			p.selects += " and " + staged + " is distinct from null"
			p.matches += " and " + c.equality.of(stored, staged)
		}
		patterns = append(patterns, p)
		return nil
	})
	return patterns, err
}

// changesByKey returns the query for changes, if the table stores the key and the output does not truncate.
func (v *viewMerge) changesByKey(patterns []nullPattern) string {
	var queries []string
	for _, p := range patterns {
		queries = append(queries, fmt.Sprintf(`select t.tableoid as at_table, t.ctid as at_row, s.* from s left join %s t on %s
			where %s and case when t.ctid is null then not s.deletes else s.deletes or %s <> %s end`,
			v.table.sql(), p.matches, p.selects, v.storedText(), v.stagedText()))
	}
	return strings.Join(queries, " union all ")
}

// changesByValue returns the query for changes if rows are compared as a whole. It pairs the Nth of some equal
// stored rows with the Nth of the staged ones. Without a truncation, it reads only the rows that s may concern.
func (v *viewMerge) changesByValue(patterns []nullPattern) string {
	all := fmt.Sprintf("select t.tableoid as at_table, t.ctid as at_row, %s as value from %s t", v.storedText(), v.table.sql())
	stored, differs := []string{all}, "(at_row is null) = coalesce(not deletes, false)"
	if v.from == 0 {
		stored, differs = nil, "(at_row is null) is not distinct from (not deletes)"
	}
	for _, p := range patterns {
		stored = append(stored, fmt.Sprintf("%s where exists (select from s where %s and %s and %s = %s)", all,
			p.selects, p.matches, v.storedText(), v.stagedText()))
	}
	ordinal := "1"
	if v.rowID != "" {
		ordinal = "split_part(id, ':', 2)::bigint"
	}
	// The planner knows neither size, but cannot choose nested loops for a full join. Since differs may be true
	// for nulls, it cannot turn this into another kind of join either.
	return fmt.Sprintf(`select * from
		(select *, row_number() over (partition by value order by at_table, at_row) as ordinal from (%s) t) stored
		full join (select s.*, %s as value, %s as ordinal from s) staged using (value, ordinal) where %s`,
		strings.Join(stored, " union all "), v.stagedText(), ordinal, differs)
}

// mayUpdate reports whether rows can be updated in place. With a further unique index, a value might move from
// one row to another, so changed rows are deleted first and then inserted, as by REFRESH CONCURRENTLY.
func (v *viewMerge) mayUpdate() bool {
	return v.table.uniques == 0 || (v.table.uniques == 1 && hasIndexOn(v.table.indexes, v.key))
}

// apply applies the staged rows.
func (v *viewMerge) apply(ctx context.Context, tx pgx.Tx) (err error) {
	var patterns []nullPattern
	if v.from == 0 {
		if patterns, err = v.findNullPatterns(ctx, tx); patterns == nil || err != nil {
			return err
		}
	}
	changes, updates := v.changesByValue(patterns), "false"
	if v.from == 0 && v.rowID == "" {
		changes = v.changesByKey(patterns)
		if v.mayUpdate() {
			updates = "not deletes and at_row is not null"
		}
	}
	const isAt = "t.tableoid = s.at_table and t.ctid = s.at_row"
	// Counting the deleted rows forces the delete to finish before the first insert.
	sql := fmt.Sprintf(`with s as materialized (%[1]s), changes as materialized (%[2]s),
		deleted as (delete from %[3]s t using (select at_table, at_row from changes where not (%[4]s)) s where %[5]s
			returning 1),
		updated as (update %[3]s t set %[6]s from (select * from changes where %[4]s) s where %[5]s)
		insert into %[3]s (%[7]s) select %[8]s from changes
		where not deletes and not (%[4]s) and (select count(*) from deleted) >= 0`,
		v.lastRows(), changes, v.table.sql(), updates, isAt, listStaged("%[1]s = s.%[2]s", v.columns),
		listStaged("%[1]s", v.columns), listStaged("%[2]s", v.columns))
	_, err = tx.Conn().PgConn().Exec(ctx, sql).ReadAll()
	return err
}
