package captured

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Migrations generates random DDL and writes for the tables of the schema app. It keeps no model, but reads
// the catalog. All types have the same text in PostgreSQL and in DuckDB.
type Migrations struct {
	Rand *rand.Rand
	// Query returns the rows of a query with one column, as text.
	Query func(sql string) []string

	names int // for new tables and columns
}

func (m *Migrations) pick(among ...string) string { return among[m.Rand.IntN(len(among))] }

func (m *Migrations) newName(prefix string) string {
	m.names++
	return fmt.Sprint(prefix, m.names)
}

// Tables returns the qualified names of the tables, without partitions.
func (m *Migrations) Tables() []string {
	return m.Query(`select oid::regclass from pg_class where relnamespace = 'app'::regnamespace
		and relkind in ('r', 'p') and not relispartition order by relname`)
}

// Columns returns the names of a table's columns.
func (m *Migrations) Columns(table string) []string { return m.columnsWhere(table, "true") }

func (m *Migrations) columnsWhere(table, condition string) []string {
	return m.Query(fmt.Sprintf(`select attname from pg_attribute where attrelid = '%s'::regclass and attnum > 0
		and not attisdropped and %s order by attnum`, table, condition))
}

// HasKey reports whether a table has a primary key.
func (m *Migrations) HasKey(table string) bool {
	return len(m.Query(fmt.Sprintf("select 1 from pg_index where indrelid = '%s'::regclass and indisprimary", table))) > 0
}

// Create returns SQL that adds a table with some rows.
func (m *Migrations) Create() string {
	table := "app." + m.newName("t")
	definition := fmt.Sprintf("create table %s (id int, part int default 0, n int, s varchar(20), d numeric(8, 2)", table)
	switch m.Rand.IntN(6) {
	case 0:
		definition += ")"
	case 1:
		definition += fmt.Sprintf(`, primary key (id)) partition by range (id);
			create table %[1]s_low partition of %[1]s for values from (minvalue) to (10);
			create table %[1]s_rest partition of %[1]s default`, table)
	default:
		definition += ", primary key (id))"
	}
	return fmt.Sprintf("%s; insert into %s select i, 0, i, i, i / 4.0 from generate_series(1, %d) i", definition, table,
		m.Rand.IntN(30))
}

// Writes returns SQL that changes rows of a random table.
func (m *Migrations) Writes() string {
	tables := m.Tables()
	if len(tables) == 0 {
		return m.Create()
	}
	return m.writesTo(m.pick(tables...))
}

func (m *Migrations) writesTo(table string) string {
	id := m.Rand.IntN(40)
	sql := fmt.Sprintf("delete from %[1]s where id in (%[2]d, %[3]d); insert into %[1]s (id) values (%[2]d)", table, id,
		m.Rand.IntN(40))
	for _, column := range m.columnsWhere(table, "attname not in ('id', 'part')") {
		if m.Rand.IntN(2) == 0 {
			sql += fmt.Sprintf("; update %s set %s = '%d' where id %% 5 = %d", table, column, m.Rand.IntN(100), m.Rand.IntN(5))
		}
	}
	return sql
}

// Next returns a transaction with DDL, which often also changes rows.
func (m *Migrations) Next() string {
	tables := m.Tables()
	if len(tables) < 2 || (len(tables) < 6 && m.Rand.IntN(6) == 0) {
		return m.Create()
	}
	table := m.pick(tables...)
	before := ""
	if m.Rand.IntN(2) == 0 {
		before = m.writesTo(table) + "; "
	}
	if m.isPartitioned(table) && m.Rand.IntN(2) == 0 {
		return before + m.addPartition(table)
	}
	columns := m.columnsWhere(table, "attname not in ('id', 'part')")
	if len(columns) < 2 || m.Rand.IntN(3) == 0 {
		return before + m.changeTable(table)
	}
	return before + m.changeColumn(table, columns) + fmt.Sprintf("; update %s set part = part where id %% 3 = 0", table)
}

func (m *Migrations) isPartitioned(table string) bool {
	return len(m.Query(fmt.Sprintf("select 1 from pg_partitioned_table where partrelid = '%s'::regclass", table))) > 0
}

// addPartition creates and fills a partition, and may truncate it, which the server does not publish.
func (m *Migrations) addPartition(table string) string {
	partition := "app." + m.newName("p")
	id := 1000 + m.names // above the ids that other statements write
	sql := fmt.Sprintf(`create table %[1]s partition of %[2]s for values from (%[3]d) to (%[3]d + 1);
		insert into %[2]s (id) values (%[3]d)`, partition, table, id)
	return sql + m.pick("", "; truncate "+partition)
}

func (m *Migrations) changeColumn(table string, columns []string) string {
	column, added := m.pick(columns...), m.newName("c")
	statements := []string{
		"alter table {t} add {new} text; update {t} set {new} = id where id % 2 = 0",
		"alter table {t} add {new} int default 7; alter table {t} alter {new} set default 8",
		"alter table {t} add {new} int default floor(random() * 100)",
		"alter table {t} drop {c}",
		"alter table {t} drop {c}; alter table {t} add {c} text",
		"alter table {t} rename {c} to {new}",
		"alter table {t} alter {c} drop default, alter {c} type text",
		"alter table {t} alter {c} drop default, alter {c} type bigint using length({c}::text)",
		"alter table {t} alter {c} drop default, alter {c} type text using id || {c}::text",
		"alter table {t} alter {c} drop default, alter {c} type numeric(12, 2) using length({c}::text)",
		fmt.Sprintf("alter table {t} rename %[1]s to {new}; alter table {t} rename %[2]s to %[1]s; "+
			"alter table {t} rename {new} to %[2]s", columns[0], columns[1]),
	}
	return strings.NewReplacer("{t}", table, "{c}", column, "{new}", added).Replace(m.pick(statements...))
}

func (m *Migrations) changeTable(table string) string {
	statements := []string{
		"alter table {t} add {column} text",
		"truncate {t}",
		"drop table {t}",
		"alter table {t} rename to {new}",
		"create table app.{new} (like {t} including all); insert into app.{new} select * from {t} where id % 4 > 0; " +
			"drop table {t}; alter table app.{new} rename to {bare}",
	}
	key := m.Query(fmt.Sprintf("select conname from pg_constraint where conrelid = '%s'::regclass and contype = 'p'", table))
	if len(key) == 0 {
		statements = []string{"alter table {t} add primary key (id)"}
	} else {
		drop := "alter table {t} drop constraint " + key[0]
		statements = append(statements, drop, drop+"; alter table {t} add primary key (id, part)")
	}
	return strings.NewReplacer("{t}", table, "{bare}", strings.TrimPrefix(table, "app."), "{new}", m.newName("t"),
		"{column}", m.newName("c")).Replace(m.pick(statements...))
}
