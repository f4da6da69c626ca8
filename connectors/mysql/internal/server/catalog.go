package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// maxNames is the number of tables up to which queries of the catalog list their names.
const maxNames = 50

// Table is a table or a view as the catalog describes it.
type Table struct {
	charset     string // the default of its columns
	isRedundant bool   // it has ROW_FORMAT=REDUNDANT

	Name    connectors.TableName
	IsView  bool
	Engine  string // empty for a view
	Columns []*column.Column
	// Key is the primary key, or else the unique key without nulls that InnoDB uses in its place. It is empty
	// if there is neither.
	Key         []string
	Index       string          // the name of Key's index
	Descending  map[string]bool // the columns of Key that its index sorts in reverse
	Prefixes    map[string]int  // the lengths of the columns of Key that its index has only in part
	ForeignKeys []*ForeignKey   // those with an action, in the order of their names
	// IsPartitioned is set for any kind of partitioning, and Partitioning only if the bounds are understood.
	IsPartitioned bool
	Partitioning  *Partitioning
	Rows, Bytes   int64 // estimates

	// Problem is the reason that the log and a copy cannot cover the table's rows, with the remedy.
	// It may be empty.
	Problem string
	// Filter is like Problem, for a filter of the binlog that may omit DDL of the table.
	Filter string

	keyColumns []string // that the server marks as such, in the order of Columns
}

// SQL returns the quoted name of the table.
func (t *Table) SQL() string { return column.Quote(t.Name.Schema) + "." + column.Quote(t.Name.Table) }

// Column returns a column by its name, or nil.
func (t *Table) Column(name string) *column.Column {
	if i := slices.IndexFunc(t.Columns, func(c *column.Column) bool { return c.Name == name }); i >= 0 {
		return t.Columns[i]
	}
	return nil
}

func (t *Table) refuse(format string, args ...any) {
	t.Problem = cmp.Or(t.Problem, fmt.Sprintf(format, args...))
}

// Catalog has tables by their folded names.
type Catalog struct {
	settings *Settings
	tables   map[connectors.TableName]*Table
}

// FoldTable is Fold for a qualified name.
func (s *Settings) FoldTable(name connectors.TableName) connectors.TableName {
	return connectors.TableName{Schema: s.Fold(name.Schema), Table: s.Fold(name.Table)}
}

// Table returns nil if a table does not exist, or is hidden from the user.
func (c Catalog) Table(name connectors.TableName) *Table { return c.tables[c.settings.FoldTable(name)] }

// Sorted returns the tables in the order of their names.
func (c Catalog) Sorted() []*Table {
	return slices.SortedFunc(maps.Values(c.tables), func(a, b *Table) int {
		return cmp.Or(cmp.Compare(a.Name.Schema, b.Name.Schema), cmp.Compare(a.Name.Table, b.Name.Table))
	})
}

// Describe reads the definitions of some tables.
func (c *Conn) Describe(s *Settings, names ...connectors.TableName) (Catalog, error) {
	catalog, err := c.readTables(s, names)
	if err != nil {
		return Catalog{}, err
	}
	return catalog, c.findParents(catalog)
}

func (c *Conn) readTables(s *Settings, names []connectors.TableName) (Catalog, error) {
	wanted := map[connectors.TableName]bool{}
	for _, name := range names {
		wanted[s.FoldTable(name)] = true
	}
	where := condition("table_schema", slices.Collect(maps.Keys(wanted)))
	return c.readCatalog(s, where, func(name connectors.TableName) bool { return wanted[s.FoldTable(name)] })
}

// List reads the definitions of the matching base tables in a database, or in all if its name is
// empty.
func (c *Conn) List(s *Settings, database string, matches func(connectors.TableName) bool) (Catalog, error) {
	where := "table_schema not in ('mysql', 'sys', 'information_schema', 'performance_schema')"
	if database != "" {
		where += " and table_schema = " + literal(s.Fold(database))
	}
	catalog, err := c.readCatalog(s, where+" and table_type in ('BASE TABLE', 'SYSTEM VERSIONED')", matches)
	if err != nil {
		return Catalog{}, err
	}
	return catalog, c.findParents(catalog)
}

// condition selects at least the given tables from a view of information_schema.
func condition(schemaColumn string, names []connectors.TableName) string {
	var schemas, tables []string
	for _, name := range names {
		schemas, tables = append(schemas, literal(name.Schema)), append(tables, literal(name.Table))
	}
	in := func(column string, values []string) string {
		slices.Sort(values)
		if values = slices.Compact(values); len(values) == 1 { // otherwise MariaDB opens all tables
			return column + " = " + values[0]
		}
		return column + " in (" + strings.Join(values, ", ") + ")"
	}
	if len(names) > maxNames {
		return in(schemaColumn, schemas)
	}
	return in(schemaColumn, schemas) + " and " + in("table_name", tables)
}

func (c *Conn) readCatalog(s *Settings, where string, matches func(connectors.TableName) bool) (Catalog, error) {
	catalog := Catalog{s, map[connectors.TableName]*Table{}}
	rows, err := c.rows(`select table_schema, table_name, table_type, engine, table_rows, data_length, create_options,
		row_format from information_schema.tables where ` + where)
	var names []connectors.TableName
	for _, row := range rows {
		if name := (connectors.TableName{Schema: row[0], Table: row[1]}); matches(name) {
			names = append(names, name)
			catalog.tables[s.FoldTable(name)] = newTable(s, name, row[2:])
		}
	}
	// Each query begins with the name of a table. They are not joined, because MariaDB would repeat
	// one of them for each row of the other.
	each := func(query string, add func(*Table, []string)) {
		if err != nil || len(names) == 0 {
			return
		}
		rows, err = c.rows(query)
		for _, row := range rows {
			if t := catalog.Table(connectors.TableName{Schema: row[0], Table: row[1]}); t != nil {
				add(t, row[2:])
			}
		}
	}
	where = condition("table_schema", names)
	each(`select table_schema, table_name, table_collation from information_schema.tables where `+where,
		func(t *Table, row []string) { t.charset = cmp.Or(statement.CharsetOf(row[0]), "binary") })
	each(`select table_schema, table_name, column_name, column_type, character_set_name, collation_name,
		is_nullable, privileges, generation_expression, column_key, character_octet_length
		from information_schema.columns where `+where+` order by ordinal_position`,
		func(t *Table, row []string) { t.addColumn(s, row) })
	indexes := map[*Table][][]string{}
	each(`select table_schema, table_name, index_name, column_name, collation, sub_part, index_type
		from information_schema.statistics where non_unique = 0 and `+where+` order by index_name, seq_in_index`,
		func(t *Table, row []string) { indexes[t] = append(indexes[t], row) })
	for t, columns := range indexes {
		t.chooseKey(columns)
	}
	if err == nil && len(names) > 0 {
		err = c.readForeignKeys(catalog, names)
	}
	if err == nil {
		err = c.readPartitions(catalog)
	}
	if err == nil {
		err = c.refuseHiddenColumns(catalog)
	}
	if err != nil {
		return Catalog{}, fmt.Errorf("read the catalog: %w", err)
	}
	return catalog, nil
}

// refuseHiddenColumns refuses the tables with columns that the user may not read. MySQL omits such
// columns from its catalog, so we try select * wherever the user has column privileges.
func (c *Conn) refuseHiddenColumns(catalog Catalog) error {
	grants, err := c.rows("show grants")
	if err != nil {
		return err
	}
	for _, grant := range grants {
		if !strings.Contains(grant[0], "SELECT (") {
			continue
		}
		for _, t := range catalog.tables {
			isGranted := strings.Contains(catalog.settings.Fold(grant[0]), catalog.settings.Fold(" ON "+t.SQL()+" TO "))
			if !isGranted || t.IsView { // a view needs CheckView first
				continue
			}
			switch _, err := c.rows("select * from " + t.From() + " limit 0"); code(err) {
			case mysql.ER_TABLEACCESS_DENIED_ERROR, mysql.ER_COLUMNACCESS_DENIED_ERROR:
				t.refuseUnreadable(catalog.settings)
			default:
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func newTable(s *Settings, name connectors.TableName, row []string) *Table {
	kind, engine := row[0], row[1]
	t := &Table{Name: name, IsView: kind == "VIEW", Engine: engine}
	t.Descending, t.Prefixes = map[string]bool{}, map[string]int{}
	t.IsPartitioned = strings.Contains(row[4], "partitioned")
	t.isRedundant = strings.EqualFold(row[5], "redundant")
	t.Rows, _ = strconv.ParseInt(row[2], 10, 64) // a view has nulls
	t.Bytes, _ = strconv.ParseInt(row[3], 10, 64)
	switch {
	case t.IsView:
		t.refuse("it is a view, so the binlog does not have its changes: capture its tables")
	case kind != "BASE TABLE":
		t.refuse("it is of the type %s, which is not supported: capture an ordinary table", kind)
	case engine != "InnoDB":
		t.refuse("its engine %s is not supported: run alter table %s engine = InnoDB", engine, t.SQL())
	case !s.logs(name.Schema):
		t.refuse("the binlog omits its database: change binlog_do_db or binlog_ignore_db, and restart the server")
	case len(s.logged)+len(s.ignored) > 0:
		t.Filter = "the server has binlog_do_db or binlog_ignore_db, so the binlog lacks a statement such as " +
			"TRUNCATE if its session uses another database: remove the filter, or set binlog_filters = 'ignore' " +
			"if such sessions never change the table"
	}
	return t
}

func (t *Table) addColumn(s *Settings, row []string) {
	name, sqlType, privileges := row[0], row[1], row[5]
	c := &column.Column{Table: t.Name.Table, Name: name, Type: statement.ParseType(sqlType), NotNull: row[4] == "NO",
		Expression: row[6], DefaultCharset: t.charset}
	if row[2] != "binary" {
		c.Charset, c.Collation = row[2], row[3]
	}
	if t.isRedundant && c.Type.Name == "char" {
		c.FixedBytes, _ = strconv.Atoi(row[8]) // a char always has a length
	}
	t.Columns = append(t.Columns, c)
	if row[7] == "PRI" {
		t.keyColumns = append(t.keyColumns, name)
	}
	// Without the length of these values, the log's other columns cannot be read either.
	switch {
	case strings.HasSuffix(sqlType, "COMPRESSED*/"):
		t.refuse("its column %s is compressed, which is not supported: compress the table instead", name)
	case strings.HasSuffix(sqlType, "/* mariadb-5.3 */"):
		t.refuse("its column %s has the format of MariaDB 5.3: set mysql56_temporal_format, and run alter table %s "+
			"force", name, t.SQL())
	case !strings.Contains(privileges, "select"):
		t.refuseUnreadable(s)
	}
}

func (t *Table) refuseUnreadable(s *Settings) {
	t.refuse("the user may not read all of its columns: run grant select on %s to %s", t.SQL(), s.Account)
}

// chooseKey finds the key, given the columns of all unique indexes. In a table without a primary key, the server
// marks the columns of the index that takes its place, and the binlog calls that index the key too.
func (t *Table) chooseKey(columns [][]string) {
	byIndex := map[string][][]string{}
	for _, row := range columns {
		byIndex[row[0]] = append(byIndex[row[0]], row[1:])
	}
	t.Index = "PRIMARY"
	for _, name := range slices.Sorted(maps.Keys(byIndex)) {
		if byIndex[t.Index] == nil && t.isClustered(byIndex[name]) {
			t.Index = name
		}
	}
	for _, row := range byIndex[t.Index] {
		name, direction, prefix := row[0], row[1], row[2]
		if t.Column(name) == nil {
			t.refuse("the user may not read its key column %s: grant select on the whole table", name)
			continue
		}
		t.Key = append(t.Key, name)
		t.Descending[name] = direction == "D"
		if length, err := strconv.Atoi(prefix); err == nil {
			t.Prefixes[name] = length
		}
	}
}

// isClustered reports whether a unique index can be the one that replaces the primary key.
func (t *Table) isClustered(columns [][]string) bool {
	for _, row := range columns {
		name, prefix, kind := row[0], row[2], row[3]
		if !slices.Contains(t.keyColumns, name) || prefix != "" || kind != "BTREE" {
			return false
		}
	}
	return len(columns) == len(t.keyColumns)
}

// FromIndex is like From, but makes the server read the index of the key.
func (t *Table) FromIndex() string { return t.SQL() + " force index (" + column.Quote(t.Index) + ")" }

// From returns the table for a FROM clause. Its owner may have replaced it with a view, whose functions could
// run with the privileges of our user. The server refuses an index hint for a view before it evaluates anything,
// and this hint does not affect a query without GROUP BY.
func (t *Table) From() string {
	if t.IsView {
		return t.SQL()
	}
	return t.SQL() + " use index for group by ()"
}

// CheckView returns an error if reading a view would run its functions with the privileges of our user. A Reader
// must have locked the view, so that it stays as it is.
func (c *Conn) CheckView(t *Table) error {
	security, err := c.value("select security_type from information_schema.views where " +
		condition("table_schema", []connectors.TableName{t.Name}))
	if err == nil && security != "DEFINER" {
		return Invalid("view %s would run with the privileges of the job's user: create it with SQL SECURITY DEFINER, "+
			"or read its tables", t.Name)
	}
	return err
}

// HasSnapshots reports whether all tables behind a view are transactional. The view must have passed CheckView,
// and the connection needs Address.TracksSession. Stall is as in Query.
//
// The catalog hides these tables from a user who may only read the view. But the server can report whether a
// transaction has opened a table that is not transactional.
func (c *Conn) HasSnapshots(view *Table, stall time.Duration) (bool, error) {
	var states string
	for _, statement := range []string{
		fmt.Sprintf("set @@session_track_transaction_info = 'STATE', wait_timeout = %d", stall/time.Second),
		"begin",
		// With LIMIT 0 instead, MySQL would compute a view that has a single row.
		"do (select 1 from dual where false and exists (select 1 from " + view.SQL() + "))",
		"rollback",
	} {
		// The result of Execute would point into a buffer that the library has already returned to its pool.
		var failure error
		_, err := c.client.ExecuteMultiple(statement, func(result *mysql.Result, err error) {
			failure = err
			if err == nil && result.SessionTracking != nil {
				states += strings.Clone(result.SessionTracking.TransactionState)
			}
		})
		if err := cmp.Or(err, failure); err != nil {
			return false, classify(err)
		}
	}
	if !strings.Contains(states, "T") { // stands for the begin
		return false, Invalid("the server or a proxy does not report the engines behind view %s, so a statement "+
			"cannot read it twice or with other tables: first copy it with CREATE TEMPORARY TABLE AS", view.Name)
	}
	return !strings.Contains(states, "r"), nil
}

// Charsets returns the character set of each collation, by its id.
func (c *Conn) Charsets() (map[uint64]string, error) {
	rows, err := c.rows("select id, character_set_name from information_schema.collations where id is not null")
	charsets := map[uint64]string{}
	for _, row := range rows {
		id, _ := strconv.ParseUint(row[0], 10, 64) // the server has sent a number
		charsets[id] = row[1]
	}
	return charsets, err
}
