package mysql_test

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// direct is the reader of a one-off query.
type direct struct {
	connectors.Reader
	t *testing.T
}

// describeDirect returns a source as a one-off query reads it.
func describeDirect(t *testing.T, source mysql.Source) (connectors.Source, *arrow.Schema) {
	t.Helper()
	current := source.Current().Source
	schema, _, err := current.Describe(dryrun.With(t.Context(), nil), connectors.DescribeRequest{})
	must(t, err)
	return current, schema
}

func tryDirect(t *testing.T, source mysql.Source, req connectors.OpenRequest) (direct, error) {
	t.Helper()
	current, schema := describeDirect(t, source)
	req.Schema = schema
	r, err := current.Open(dryrun.With(t.Context(), nil), req)
	return direct{r, t}, err
}

func openDirect(t *testing.T, url, table string, req connectors.OpenRequest) direct {
	t.Helper()
	r, err := tryDirect(t, mysql.Source{URL: url, Table: table}, req)
	must(t, err)
	return r
}

// next returns the rows of a chunk as text, with up to 200 bytes of each value.
func (r direct) next() (rows []string, err error) {
	chunk, err := r.Read(r.t.Context())
	if chunk.Rows == nil {
		return nil, err
	}
	defer chunk.Rows.Release()
	for i := range int(chunk.Rows.NumRows()) {
		var values []string
		for _, c := range chunk.Rows.Columns() {
			text := "null"
			if c.IsValid(i) {
				text = types.Format(c.DataType(), vector.ValueAt(c, i))
			}
			values = append(values, fmt.Sprintf("%.200s", text))
		}
		rows = append(rows, strings.Join(values, "|"))
	}
	return rows, err
}

func (r direct) mustRead() []string {
	r.t.Helper()
	rows, err := r.next()
	must(r.t, err)
	return rows
}

func (r direct) rest() (all []string, _ error) {
	for {
		rows, err := r.next()
		all = append(all, rows...)
		if errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// finish returns the remaining rows, and closes the reader.
func (r direct) finish() []string {
	r.t.Helper()
	rows, err := r.rest()
	must(r.t, errors.Join(err, r.Close()))
	return rows
}

// newStatement returns a request for the readers of one statement, and the function that ends it.
func newStatement() (_ connectors.OpenRequest, end func()) {
	shared := map[string]io.Closer{}
	statement := func(key string, open func() (io.Closer, error)) (io.Closer, error) {
		if shared[key] == nil {
			value, err := open()
			if err != nil {
				return nil, err
			}
			shared[key] = value
		}
		return shared[key], nil
	}
	return connectors.OpenRequest{Statement: statement}, func() {
		for _, value := range shared {
			value.Close()
		}
	}
}

// lockTables locks the tables of a statement.
func lockTables(t *testing.T, url string, req connectors.OpenRequest, tables ...string) {
	t.Helper()
	for _, table := range tables {
		must(t, mysql.Source{URL: url, Table: table}.Current().Lock(t.Context(), req.Statement))
	}
}

func TestStatementSeesOneState(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		url := asJob(db)
		createWide(db, "a", ", primary key (id))")
		db.Exec("create table b (id int primary key)", "insert into b values (1)")
		req, end := newStatement()
		defer end()
		lockTables(t, url, req, "a", "b")
		closedEarly := openDirect(t, url, "a", req)
		closedEarly.mustRead()
		db.Exec("delete from a where id > 9", "update b set id = 2")
		must(t, closedEarly.Close())

		interrupted := openDirect(t, url, "a", req)
		rows := interrupted.mustRead()
		alias := strings.Replace(url, db.Server.Addr, proxy.To(t, db.Server.Addr, nil).Addr, 1)
		if got := openDirect(t, alias, "b", req).finish(); !slices.Equal(got, []string{"1"}) {
			t.Errorf("b has %q", got)
		}
		if rows = append(rows, interrupted.finish()...); len(rows) != wideRows {
			t.Errorf("a has %d rows", len(rows))
		}
		awaitSessions(t, db, "true", 2)
	})
}

func TestStatementTellsServersWithOneIDApart(t *testing.T) {
	tier.Full(t)
	req, end := newStatement()
	defer end()
	for _, want := range []string{"1", "2"} {
		db := mariaDB.Start(t, "--server-id=1").Database(t)
		db.Exec("create table t as select " + want + " as id")
		if got := openDirect(t, db.URL, "t", req).finish(); !slices.Equal(got, []string{want}) {
			t.Errorf("server %s has %q", want, got)
		}
	}
}

// numbered appends a number to the names of the tables in some statements.
func numbered(i int, statements string) string {
	return regexp.MustCompile(`\b(a|b|ghost|old|parts)\b`).ReplaceAllString(statements, fmt.Sprint("${1}", i))
}

func TestStatementSurvivesOtherMigrations(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "create table b like a", "create table ghost like a",
			"create table c like a", "insert into ghost values (1)")
		req, end := newStatement()
		defer end()
		// A table that is locked before the first read is safe, because the snapshot is taken later.
		lockTables(t, db.URL, req, "a")
		migrate(db, "rename table b to old, ghost to b", "insert into a values (1)", "insert into b values (2)")
		lockTables(t, db.URL, req, "b")
		got := openDirect(t, db.URL, "a", req).finish()
		migrate(db, "alter table c add n int", "rename table c to ghost")
		if got = append(got, openDirect(t, db.URL, "b", req).finish()...); !slices.Equal(got, []string{"1", "1", "2"}) {
			t.Errorf("the tables have %q", got)
		}
		_, err := tryDirect(t, mysql.Source{URL: db.URL, Table: "old"}, req)
		if !strings.Contains(fmt.Sprint(err), "before it needed table") {
			t.Errorf("for a table that was not locked, the error is %v", err)
		}
	})
}

func TestStatementFailsWithoutOneState(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		url, gaveWay := asJob(db), connectors.ErrGaveWay.Error()
		cases := []struct{ between, url, want string }{
			{"alter table a comment 'locked by the finished reader'", url, gaveWay},
			{"rename table b to old, ghost to b, old to ghost", url, gaveWay},
			{"alter table b rename column n to m, rename column id to n", url, gaveWay},
			{"alter table b rename old; alter table ghost rename b", url, gaveWay},
			{"alter table parts exchange partition p0 with table b", url, gaveWay},
			{"truncate b", url, gaveWay},
			{"do 0", db.URL, "use the same user"},
		}
		for i := range cases {
			db.Exec(strings.Split(numbered(i, "create table a (id int primary key, n int); insert into a values (1, 1); "+
				"create table b like a; create table ghost like a; "+
				"create table parts (id int primary key, n int) partition by hash (id)"), "; ")...)
		}
		for i, c := range cases {
			req, end := newStatement()
			lockTables(t, url, req, numbered(i, "a"), numbered(i, "b"))
			openDirect(t, url, numbered(i, "a"), req).finish()
			migrate(db, strings.Split(numbered(i, c.between), "; ")...)
			r, err := tryDirect(t, mysql.Source{URL: c.url, Table: numbered(i, "b")}, req)
			if err == nil {
				_, err = r.rest()
				must(t, r.Close())
			}
			end()
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("after %s, the error is %v, want %q", c.between, err, c.want)
			}
		}
	})
}

func TestLockOfAViewCoversItsTables(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "create table b like a", "create table ghost like a",
			"create view v as select count(*) n from b")
		req, end := newStatement()
		defer end()
		lockTables(t, db.URL, req, "a", "v")
		openDirect(t, db.URL, "a", req).finish()
		migrate(db, "rename table b to old, ghost to b")
		if _, err := tryDirect(t, mysql.Source{URL: db.URL, Table: "v"}, req); !errors.Is(err, connectors.ErrGaveWay) {
			t.Errorf("the error is %v", err)
		}
	})
}

// The user may read the views, but not their tables.
func TestStatementNeedsEnginesWithSnapshots(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		account, url := asUser(db)
		db.Exec("create table new (id int primary key)", "create table old (id int primary key) engine = MyISAM",
			"create table hidden like old", "insert into new values (1)", "insert into hidden values (1)",
			"create view good as select * from new", "create view constant as select 1 n",
			"create view plain as select * from hidden", "create view summed as select count(*) n from plain",
			"create view nested as select id, (select max(id) from hidden) n from new")
		for _, name := range []string{"new", "old", "good", "constant", "plain", "summed", "nested"} {
			db.Exec("grant select on " + name + " to " + account)
		}
		check := func(names string, wantsError bool) {
			t.Helper()
			req, end := newStatement()
			defer end()
			tables := strings.Fields(names)
			lockTables(t, url, req, tables...)
			openDirect(t, url, tables[0], req).finish()
			r, err := tryDirect(t, mysql.Source{URL: url, Table: tables[1]}, req)
			if err == nil {
				r.finish()
			}
			if (err != nil) != wantsError || (wantsError && !strings.Contains(err.Error(), "has no snapshots")) {
				t.Errorf("for %s, the error is %v", names, err)
			}
		}
		check("good constant", false)
		check("new good plain", false) // the last is only locked
		for _, names := range []string{"new old", "old new", "new plain", "plain new", "summed summed", "good nested"} {
			check(names, true)
		}
		db.Exec("alter table old engine = InnoDB", "alter table hidden engine = InnoDB")
		check("old new", false)
		check("summed nested", false)

		// The check must not compute a view.
		db.Exec("insert into new select i + 1 from "+series(1000),
			"create or replace view summed as select sum(a.id + b.id + c.id + d.id) n from new a, new b, new c, new d")
		req, end := newStatement()
		defer end()
		for range 2 {
			must(t, openDirect(t, url, "summed", req).Close())
		}
	})
}

// readKeys returns the rows that a direct read returns for some keys, whose columns are separated by "|".
func readKeys(t *testing.T, source mysql.Source, keys ...string) []string {
	t.Helper()
	_, described := describeDirect(t, source)
	schema := arrow.NewSchema(described.Fields()[:strings.Count(keys[0], "|")+1], nil)
	build := batch.NewBuilder(schema)
	for _, key := range keys {
		for c, text := range strings.Split(key, "|") {
			v, ok := types.Parse(schema.Field(c).Type, text)
			if !ok {
				t.Fatalf("%q is no %s", text, types.Name(schema.Field(c).Type))
			}
			build.Append(c, v)
		}
	}
	req := connectors.OpenRequest{Keys: array.NewRecordBatch(schema, build.Build(), int64(len(keys)))}
	r, err := tryDirect(t, source, req)
	must(t, err)
	return r.finish()
}

// Each value of each type that can be a key finds its row, which reads as it does in a scan.
func TestKeysOfAllTypes(t *testing.T) {
	tier.Full(t)
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set sql_mode = '', time_zone = '+02:00'")
		for i, c := range typeCases {
			source := mysql.Source{URL: db.URL + "?ssl-mode=disabled", Table: fmt.Sprint("t", i)}
			definition := strings.TrimSuffix(c.sql, " null")
			if _, err := db.Try("create table " + source.Table + " (k " + definition + " primary key)"); err != nil ||
				c.name == "enum" { // it has values that a client cannot write
				continue
			}
			for _, value := range c.values {
				literal, _, _ := strings.Cut(value, " => ")
				db.Exec("insert ignore into " + source.Table + " values (" + literal + ")")
			}
			want := openDirect(t, source.URL, source.Table, connectors.OpenRequest{}).finish()
			if got := readKeys(t, source, want...); !slices.Equal(got, want) {
				t.Errorf("the keys %q of type %s find %q", want, c.sql, got)
			}
		}
	})
}

// A lookup is a prepared statement, whose result the server encodes differently.
func TestLookupReadsAllTypesLikeAScan(t *testing.T) {
	tier.Full(t)
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+02:00'")
		zeros := []string{"'0000-00-00'", "'2024-00-00'", "'2024-02-31'"}
		for i, c := range append([]typeCase{{sql: "date", values: zeros}, {sql: "datetime(3)", values: zeros},
			{sql: "timestamp", values: zeros[:1]}}, typeCases...) {
			if c.only != "" && (c.only == "mariadb") != db.Server.MariaDB {
				continue
			}
			source := mysql.Source{URL: db.URL + "?ssl-mode=disabled", Table: fmt.Sprint("t", i), ZeroDatesAsNull: true}
			db.Exec("create table " + source.Table + " (k int, n int, v " + c.sql + ", primary key (k, n))")
			for n, value := range append([]string{"null"}, c.values...) {
				literal, _, _ := strings.Cut(value, " => ")
				db.Exec(fmt.Sprintf("insert ignore into %s (k, n, v) values (1, %d, %s)", source.Table, n, literal))
			}
			scan, err := tryDirect(t, source, connectors.OpenRequest{})
			must(t, err)
			want := scan.finish()
			if got := readKeys(t, source, "1"); !slices.Equal(got, want) {
				t.Errorf("type %s: a lookup returns %q, and a scan %q", c.sql, got, want)
			}
		}
	})
}

func TestKeys(t *testing.T) {
	const unicode = " collate utf8mb4_unicode_ci"
	cases := []struct {
		columns, key, rows string
		keys, want         []string
	}{
		{"k int, n int", "k, n", "(1, 1), (1, 2), (2, 1)", []string{"1"}, []string{"1|1", "1|2"}},
		{"k int, n int", "k, n", "(1, 1), (1, 2), (2, 1)", []string{"1|2", "2|2"}, []string{"1|2"}},
		{"k int, n float", "k, n", "(1, 1), (1, 2), (2, 1)", []string{"1|1", "1|2"}, []string{"1|1", "1|2"}},
		{"k varchar(20)" + unicode, "k", "('a'), ('b')", []string{"A", "á ", "' or 1 = 1 -- "}, []string{"a"}},
		{"k varchar(9) character set latin1", "k", "('é'), ('b')", []string{"É"}, []string{"é"}},
		// The column cannot hold these.
		{"k tinyint unsigned", "k", "(0), (255), (7)", []string{"-1", "256", "7"}, []string{"7"}},
		{"k bigint unsigned", "k", "(0), (18446744073709551615)", []string{"-1", "99999999999999999999"}, nil},
		{"k date", "k", "('2024-01-01')", []string{"infinity", "0001-01-01"}, nil},
		{"k timestamp", "k", "('2024-01-01')", []string{"1900-01-01 00:00Z", "9999-01-01 00:00Z"}, nil},
		{"k time", "k", "('01:00')", []string{"1000 days", "-1000 days"}, nil},
		{"k varbinary(2)", "k", "('a')", []string{"YWJjZA=="}, nil},
		// The index would miss these, so all rows are read.
		{"k varchar(1)" + unicode, "k", "('b'), ('ß')", []string{"ss"}, []string{"b", "ß"}},
		{"k varchar(9)" + unicode, "k(1)", "('b'), ('ß')", []string{"ss"}, []string{"b", "ß"}},
		{"k varchar(9) character set cp1251", "k", "(x'98')", []string{"?"}, []string{"?"}},
		{"k varchar(9) character set utf8mb3", "k", "('a')", []string{"😀"}, []string{"a"}},
	}
	onBoth(t, func(t *testing.T, db *session) {
		for i, c := range cases {
			source := mysql.Source{URL: db.URL, Table: fmt.Sprint("t", i)}
			db.Exec(fmt.Sprintf("create table %s (%s, primary key (%s))", source.Table, c.columns, c.key),
				"insert into "+source.Table+" values "+c.rows)
			if got := readKeys(t, source, c.keys...); !slices.Equal(got, c.want) {
				t.Errorf("the keys %q of (%s) find %q, want %q", c.keys, c.columns, got, c.want)
			}
		}
	})
}

func TestKeysUseTheIndex(t *testing.T) {
	const rows = 3000
	onBoth(t, func(t *testing.T, db *session) {
		for i, c := range []struct{ sql, value, key string }{
			{"int", "i", "7"},
			{"bigint unsigned", "i", "7"},
			{"decimal(9, 2)", "i", "7"},
			{"varchar(9)", "i", "7"},
			{"char(9) character set ascii", "i", "7"},
			{"varbinary(9)", "i", "Nw=="},
			{"date", "date '2000-01-01' + interval i day", "2000-01-07"},
			{"timestamp", "date '2000-01-01' + interval i day", "2000-01-07 00:00Z"},
		} {
			source := mysql.Source{URL: db.URL, Table: fmt.Sprint("t", i)}
			db.Exec("set time_zone = '+00:00'", "create table "+source.Table+" (k "+c.sql+" primary key)",
				"insert into "+source.Table+" select "+c.value+" from "+series(rows))
			var got []string
			if n := rowsRead(db, func() { got = readKeys(t, source, c.key) }); n > rows/2 || len(got) != 1 {
				t.Errorf("for a key of type %s, the server has read %d rows, and returned %d", c.sql, n, len(got))
			}
		}
	})
}

func TestTableWithoutTablespaceIsNotEmpty(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "alter table t discard tablespace")
		defer db.Exec("drop table t")
		r, err := tryDirect(t, mysql.Source{URL: db.URL, Table: "t"}, connectors.OpenRequest{})
		if err == nil {
			_, err = r.rest()
			must(t, r.Close())
		}
		if !strings.Contains(fmt.Sprint(err), "discarded") {
			t.Errorf("the error is %v", err)
		}
	})
}
