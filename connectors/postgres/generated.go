package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sabot-stream/sabot/connectors"
)

// The log has a generated column only if it is stored, and PostgreSQL 18 or later publishes it. For any
// other, there are two ways to get the value:
//
//   - If the expression has only built-in functions, operators and types, the server evaluates it on the
//     logged values of a whole chunk. Sabot cannot, because it lacks functions such as to_tsvector. Built-in
//     functions are truly immutable, so the result is the value that the row had.
//   - Any other function would run with the job's privileges, and may depend on the session or the time
//     although it is declared immutable. Such a column is read from the table, like a large value that
//     the log omits; see toast.go.

// expression defines a generated column.
type expression struct {
	OID     uint32
	Column  string
	Virtual bool
	Inputs  []string
	SQL     string // empty while DDL locks the table
	Custom  string // an object that it uses and that is not built in; may be empty
	Varies  bool   // a partition has another one
}

// expressionsQuery returns the expressions of the table c. It is a part of relationsQuery. Printing
// an expression needs a lock on its table, so it leaves out the SQL if it would have to wait.
const expressionsQuery = `
select g.oid::bigint, a.attname as column, a.attgenerated = 'v' as virtual,
	case when c.oid not in (select relation from pg_locks where mode = 'AccessExclusiveLock' and relation is not null
		and database = (select oid from pg_database where datname = current_database()))
		then pg_get_expr(g.adbin, g.adrelid) end as sql,
	(select min(pg_describe_object(refclassid, refobjid, 0)) from pg_depend
		where classid = 'pg_attrdef'::regclass and objid = g.oid and refobjid >= ` + firstUserOID + `
			and refclassid not in ('pg_class'::regclass, 'pg_collation'::regclass)) as custom,
	array(select distinct i.attname from pg_depend d
		join pg_attribute i on i.attrelid = d.refobjid and i.attnum = d.refobjsubid
		where d.classid = 'pg_attrdef'::regclass and d.objid = g.oid and d.refclassid = 'pg_class'::regclass
			and i.attrelid = c.oid and i.attnum <> a.attnum order by 1) as inputs
from pg_attribute a join pg_attrdef g on g.adrelid = a.attrelid and g.adnum = a.attnum
where a.attrelid = c.oid and a.attgenerated <> ''`

// differsIn reports whether a partition with the given expressions is known to compute the column
// otherwise.
func (e expression) differsIn(partition []expression) bool {
	i := slices.IndexFunc(partition, func(p expression) bool { return p.Column == e.Column })
	return i < 0 || (e.SQL != "" && partition[i].SQL != "" && partition[i].SQL != e.SQL)
}

// generatedFrom returns connectors.ListedTable.GeneratedFrom.
func (c *catalog) generatedFrom() map[string][]string {
	inputs := map[string][]string{}
	for _, column := range c.Columns {
		if column.Generated != 0 {
			inputs[column.Name] = column.Inputs
		}
	}
	return inputs
}

// whyNotGenerated returns the reason why the logged columns of a row do not determine a generated
// column, or "".
func (c *catalog) whyNotGenerated(column *sourceColumn) string {
	switch {
	case slices.Contains(column.Inputs, "tableoid"): // the only system column that is allowed
		return "it reads tableoid"
	case c.Expressions[column.Name].Varies:
		return "a partition has another expression for it"
	case len(c.Key) == 0 && c.Server < version18 && c.customPart(column.Name) != "":
		return fmt.Sprintf("it uses %s, which is not built in, and the table has no key by which to look up its values",
			c.customPart(column.Name))
	}
	return ""
}

// customPart describes something that computing a generated column needs and that is not built into the
// server, or returns "".
func (c *catalog) customPart(name string) string {
	e := c.Expressions[name]
	if e.Custom != "" {
		return e.Custom
	}
	for _, used := range append([]string{name}, e.Inputs...) {
		if column := c.column(used); column != nil && column.Base >= firstUserID {
			return "type " + column.TypeName
		}
	}
	return ""
}

// keepExpressions takes the SQL that c lacks from an earlier catalog, which may be nil.
func (c *catalog) keepExpressions(earlier *catalog) {
	for name, e := range c.Expressions {
		if e.SQL != "" || earlier == nil {
			continue
		}
		if old := earlier.Expressions[name]; old.OID == e.OID && slices.Equal(old.Inputs, e.Inputs) {
			e.SQL = old.SQL
			c.Expressions[name] = e
		}
	}
}

// generator collects the logged rows of a table that lack generated columns, so that one query can
// complete all rows of a chunk.
type generator struct {
	fetched      []string // the columns that the job reads, the log lacks, and only the table can supply
	columns      []string // the others that the log lacks
	inputAt      []int    // the indices in a tuple of the columns that they are computed from
	wholeOldRows bool     // a delete has all inputs, rather than only its key
	waiting      []waitingRow
}

type waitingRow struct {
	op         string
	commitTime int64 // as in decoder
	tuple
}

// newGenerator returns the generator for a job that reads some columns from tuples with a layout.
func newGenerator(d *definition, c *catalog, columns, layout []string) (g generator) {
	for _, name := range columns {
		switch column := d.column(name); {
		case column.Generated == 0, slices.Contains(layout, name):
			// The tuples have it.
		case c.customPart(name) != "":
			g.fetched = append(g.fetched, name)
		default:
			g.columns, g.inputAt = append(g.columns, name), append(g.inputAt, indicesOf(column.Inputs, layout)...)
		}
	}
	slices.Sort(g.inputAt)
	g.inputAt = slices.Compact(g.inputAt)
	return g
}

// appendLogged is like appendRow for a row of the log, which may have to wait for the table's copy.
func (f *feed) appendLogged(t *capture, op string, row *tuple) {
	if t.spool != nil {
		f.spoolRow(t, op, row)
	} else {
		f.appendTuple(t, op, row)
	}
}

// appendTuple is like appendRow for a row of the log, which may have to wait for generate.
func (f *feed) appendTuple(t *capture, op string, row *tuple) {
	if op == connectors.OpDelete && t.generator.fetched != nil { // the table no longer has these values
		row = new(row.clone())
		for range t.generator.fetched {
			row.add(nullValue, nil)
		}
	}
	if t.generator.columns == nil {
		f.appendRow(t, op, row)
		return
	}
	t.generator.waiting = append(t.generator.waiting, waitingRow{op, f.commitTime, row.clone()})
	f.rows++
	for _, v := range row.values {
		f.bytes += len(v)
	}
}

// generate completes the waiting rows of a table, and appends them.
func (f *feed) generate(ctx context.Context, t *capture) error {
	g := &t.generator
	if len(g.waiting) == 0 {
		return nil
	}
	if slices.ContainsFunc(g.columns, func(name string) bool { return t.catalog.Expressions[name].SQL == "" }) {
		return retry("table %s is locked, so the expressions of its generated columns cannot be read", t.source.Table)
	}
	var rows []*tuple
	for i := range g.waiting {
		row := &g.waiting[i]
		switch {
		case row.op == connectors.OpDelete && !g.wholeOldRows:
			for range g.columns {
				row.add(nullValue, nil)
			}
		case t.largeInput(g.columns, &row.tuple) == "":
			rows = append(rows, &row.tuple)
		default:
			if err := f.evaluateEach(ctx, t, &row.tuple); err != nil {
				return fmt.Errorf("compute the generated columns of table %s: %w", t.source.Table, err)
			}
		}
	}
	if err := f.evaluate(ctx, t, g.columns, rows); err != nil {
		return fmt.Errorf("compute the generated columns of table %s: %w", t.source.Table, err)
	}
	for i := range g.waiting {
		if err := t.checkIdentified(&g.waiting[i].tuple); err != nil {
			return err
		}
	}
	f.rows -= len(g.waiting) // appendRow counts them again
	current := f.commitTime
	for i := range g.waiting {
		f.commitTime = g.waiting[i].commitTime
		f.appendRow(t, g.waiting[i].op, &g.waiting[i].tuple)
	}
	g.waiting, f.commitTime = nil, current
	return nil
}

// largeInput describes a discarded value from which one of some columns is generated, or returns "".
func (t *capture) largeInput(columns []string, row *tuple) string {
	for _, at := range t.generator.inputAt {
		if !isPlaceholder(row.values[at]) {
			continue
		}
		for _, name := range columns {
			if slices.Contains(t.at.Table.column(name).Inputs, t.layout[at]) {
				return t.explainPlaceholder(t.layout[at], row.values[at])
			}
		}
	}
	return ""
}

// evaluateEach is like evaluate for a row with a discarded input. Only the columns that need it fail.
func (f *feed) evaluateEach(ctx context.Context, t *capture, row *tuple) error {
	for _, name := range t.generator.columns {
		if why := t.largeInput([]string{name}, row); why != "" {
			row.add(failedValue, []byte(why))
		} else if err := f.evaluate(ctx, t, []string{name}, []*tuple{row}); err != nil {
			return err
		}
	}
	return nil
}

// evaluate adds the values of generated columns to rows. The expression of a virtual column may fail,
// because nothing evaluates it when a row is written. Bisection then finds the values that are affected.
func (f *feed) evaluate(ctx context.Context, t *capture, columns []string, rows []*tuple) error {
	if len(rows) == 0 {
		return nil
	}
	inputs, err := t.generator.encodeInputs(rows)
	if err != nil {
		return err
	}
	sieve := sieveOf(f.queries.PgConn())
	sieve.limit = t.rowLimit // A value may be much larger than its inputs.
	result := f.queries.PgConn().ExecParams(ctx, t.generatorQuery(columns, len(rows)), inputs, nil, nil, nil).Read()
	sieve.limit = 0
	switch err := result.Err; {
	case err == nil:
		for i, values := range result.Rows {
			for _, v := range values {
				rows[i].addNullable(v)
			}
		}
		return nil
	case !isExpressionError(err):
		return err
	case len(rows) > 1:
		if err := f.evaluate(ctx, t, columns, rows[:len(rows)/2]); err != nil {
			return err
		}
		return f.evaluate(ctx, t, columns, rows[len(rows)/2:])
	case len(columns) > 1:
		if err := f.evaluate(ctx, t, columns[:1], rows); err != nil {
			return err
		}
		return f.evaluate(ctx, t, columns[1:], rows)
	}
	rows[0].add(failedValue, []byte(t.source.redact(result.Err).Error()))
	return nil
}

// isExpressionError reports whether a query has failed because of an expression or its inputs, rather than
// the state of the server. Such an error concerns only one table, and must not stop the others.
func isExpressionError(err error) bool {
	code := sqlState(err)
	return permanent(err) || strings.HasPrefix(code, "0A") || strings.HasPrefix(code, "3F") || code == "XX000"
}

// encodeInputs returns the parameters of generatorQuery: for each input, an array of its values' text.
func (g *generator) encodeInputs(rows []*tuple) (arrays [][]byte, err error) {
	codecs, values := pgtype.NewMap(), make([]pgtype.Text, len(rows))
	for _, at := range g.inputAt {
		for i, row := range rows {
			isValid := row.kinds[at] == textValue && !isPlaceholder(row.values[at])
			values[i] = pgtype.Text{String: string(row.values[at]), Valid: isValid}
		}
		array, err := codecs.Encode(pgtype.TextArrayOID, pgtype.TextFormatCode, values, nil)
		if err != nil {
			return nil, err
		}
		arrays = append(arrays, array)
	}
	return arrays, nil
}

// generatorQuery returns a query for the values of generated columns in a number of rows. Its subquery
// gives each input the name, type and collation that it has in the table. It replaces a domain with its
// base type, because a cast would run the domain's checks.
func (t *capture) generatorQuery(columns []string, rows int) string {
	c := t.catalog
	var outputs []string
	for _, name := range columns {
		outputs = append(outputs, fmt.Sprintf("(%s)::%s", c.Expressions[name].SQL, c.column(name).TypeName))
	}
	inputs := []string{"v0 as " + numberColumn}
	arrays, aliases := []string{fmt.Sprintf("generate_series(1, %d)", rows)}, []string{"v0"}
	for i, at := range t.generator.inputAt {
		name, alias := t.layout[at], fmt.Sprint("v", i+1)
		value := alias + "::" + c.column(name).TypeName
		if k := c.Collations[name]; k != nil {
			value += " collate " + k.SQL
		}
		inputs = append(inputs, value+" as "+identifier(name))
		arrays, aliases = append(arrays, fmt.Sprintf("unnest($%d::text[])", i+1)), append(aliases, alias)
	}
	return fmt.Sprintf("select %s from (select %s from rows from (%s) u(%s)) t order by t.%s",
		strings.Join(outputs, ", "), strings.Join(inputs, ", "), strings.Join(arrays, ", "),
		strings.Join(aliases, ", "), numberColumn)
}
