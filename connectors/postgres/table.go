package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"
)

// table is a table's definition in the system catalog.
type table struct {
	oid uint32
	tableName
	columns     []column
	unique      [][]string // the columns of each unique index that covers all rows
	indexes     []string   // the names of these indexes
	primary     []string   // of the primary key
	replica     string     // the replica identity
	identityKey []string   // the columns of the replica identity index, if any
}

type column struct {
	name       string
	sqlType    string // as in create table
	category   string // pg_type.typcategory
	notNull    bool
	hasDefault bool
	generated  bool // generated from other columns
	virtual    bool // generated when it is read
	json       bool // json, jsonb or a domain over them

	elementCategory string   // for an array
	equality        equality // only for a source
}

func (t *table) column(name string) *column {
	i := slices.IndexFunc(t.columns, func(c column) bool { return c.name == name })
	if i < 0 {
		return nil
	}
	return &t.columns[i]
}

type tableName struct{ schema, name string }

// sql returns the quoted name of the table.
func (t tableName) sql() string { return identifier(t.schema, t.name) }

// display returns the name for messages and suggested SQL.
func (t tableName) display() string { return quoteIfNeeded(t.schema, t.name) }

// splitName splits a table name at its optional schema qualifier.
func splitName(name string) (schema, table string) {
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		return name[:i], name[i+1:]
	}
	return "", name
}

// quoteTable quotes a table name that may be qualified by a schema.
func quoteTable(name string) string {
	if schema, table := splitName(name); schema != "" {
		return identifier(schema, table)
	}
	return identifier(name)
}

const findTable = `
select c.oid, n.nspname, c.relname, c.relreplident::text
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.oid = ` + firstCandidate + ` and c.relkind in ('r', 'p', 'f', 'v')`

const findColumns = `
select a.attname, format_type(a.atttypid, a.atttypmod), t.typcategory::text, a.attnotnull,
	a.atthasdef or a.attidentity <> '', a.attgenerated <> '', a.attgenerated = 'v',
	t.typoutput in ('pg_catalog.json_out'::regproc, 'pg_catalog.jsonb_out'::regproc),
	coalesce((select e.typcategory::text from pg_type e where e.oid = t.typelem), '')
from pg_attribute a join pg_type t on t.oid = a.atttypid
where a.attrelid = $1::bigint::oid and a.attnum > 0 and not a.attisdropped
order by a.attnum`

const findUnique = `
select i.indisprimary, i.indisreplident, (select relname::text from pg_class where oid = i.indexrelid), array(
	select a.attname::text from generate_series(0, i.indnkeyatts - 1) k
	join pg_attribute a on a.attrelid = i.indrelid and a.attnum = i.indkey[k] order by k)
from pg_index i
where i.indrelid = $1::bigint::oid and i.indisunique and i.indisvalid and i.indimmediate and i.indpred is null
	and i.indexprs is null
order by i.indexrelid`

// describe reads a table's definition. It returns nil if the table does not exist.
func describe(ctx context.Context, db *sinkConn, name string) (*table, error) {
	t := &table{}
	err := db.QueryRow(ctx, findTable, db.path.candidates(name)).Scan(&t.oid, &t.schema, &t.name, &t.replica)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, db.path.admit(name, db.path.creationSchema())
	}
	if err != nil {
		return nil, fmt.Errorf("find table %s: %w", name, err)
	}
	if err := db.path.admit(name, t.schema); err != nil {
		return nil, err
	}
	rows, _ := db.Query(ctx, findColumns, int64(t.oid)) // rows carries the error
	t.columns, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (c column, err error) {
		err = r.Scan(&c.name, &c.sqlType, &c.category, &c.notNull, &c.hasDefault, &c.generated, &c.virtual,
			&c.json, &c.elementCategory)
		return c, err
	})
	if err != nil {
		return nil, fmt.Errorf("read the columns of table %s: %w", name, err)
	}

	// Only unconditional unique indexes on plain columns can serve as a key.
	rows, _ = db.Query(ctx, findUnique, int64(t.oid))
	var primary, logged bool
	var index string
	var columns []string
	_, err = pgx.ForEachRow(rows, []any{&primary, &logged, &index, &columns}, func() error {
		t.unique, t.indexes = append(t.unique, columns), append(t.indexes, index)
		if primary {
			t.primary = columns
		}
		if logged {
			t.identityKey = columns
		}
		columns = nil
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the indexes of table %s: %w", name, err)
	}
	return t, nil
}

// createTable returns the statement that creates a table for rows.
func createTable(name string, rows *arrow.Schema, columns []int, key []string, known userTypes) string {
	lines := make([]string, 0, len(columns)+1)
	for _, i := range columns {
		f := rows.Field(i)
		line := "\t" + quoteIfNeeded(f.Name) + " " + known.typeFor(f.Type)
		if slices.Contains(key, f.Name) {
			line += " not null"
		}
		lines = append(lines, line)
	}
	if len(key) > 0 {
		lines = append(lines, "\tprimary key ("+nameList(key)+")")
	}
	return fmt.Sprintf("create table %s (\n%s\n)", name, strings.Join(lines, ",\n"))
}

// nameList returns names, quoted where needed, separated by commas.
func nameList(names []string) string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = quoteIfNeeded(n)
	}
	return strings.Join(out, ", ")
}

// generatedColumns returns the names of the columns that are computed from others.
func (t *table) generatedColumns() (names []string) {
	for _, c := range t.columns {
		if c.generated {
			names = append(names, c.name)
		}
	}
	return names
}
