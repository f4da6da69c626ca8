package mysql_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
)

// typeCase has values of a type in SQL. If their text in Sabot differs, it follows after " => ".
type typeCase struct {
	sql, name string // the latter is a prefix of the name in Sabot
	values    []string
	only      string // "mysql" or "mariadb"
}

var nines = strings.Repeat("9", 35) + "." + strings.Repeat("9", 30)

var typeCases = []typeCase{
	{sql: "year", name: "int16", values: []string{"0", "1901", "2155"}},
	{sql: "bit(1)", name: "bool", values: []string{"0 => false", "1 => true"}},
	{sql: "tinyint", name: "int16", values: []string{"-128", "127"}},
	{sql: "tinyint unsigned", name: "int16", values: []string{"0", "255"}},
	{sql: "boolean", name: "int16", values: []string{"0", "2"}},
	{sql: "smallint", name: "int16", values: []string{"-32768", "32767"}},
	{sql: "smallint unsigned", name: "int32", values: []string{"65535"}},
	{sql: "mediumint", name: "int32", values: []string{"-8388608", "8388607", "-1"}},
	{sql: "mediumint unsigned", name: "int32", values: []string{"16777215"}},
	{sql: "int", name: "int32", values: []string{"-2147483648", "2147483647"}},
	{sql: "int(12) zerofill", name: "int64", values: []string{"8", "4294967295"}},
	{sql: "bigint", name: "int64", values: []string{"-9223372036854775808", "9223372036854775807"}},
	{sql: "bigint unsigned", name: "decimal(20, 0)", values: []string{"0", "18446744073709551615"}},
	{sql: "bit(9)", name: "int64", values: []string{"0", "511", "256"}},
	{sql: "bit(64)", name: "decimal(20, 0)", values: []string{"18446744073709551615"}},
	{sql: "float", name: "float32", values: []string{"1234567.875 => 1234567.9", "-3.4028234e+38 => -3.4028235e+38",
		"1e-45", "0.1"}},
	{sql: "float(7, 2)", name: "float32", values: []string{"0.1", "-99999.99"}},
	{sql: "double", name: "float64", values: []string{"-1.7976931348623157e+308", "5e-324", "0.30000000000000004",
		"-1.2345678901234567e-100"}},
	{sql: "double(20, 2) unsigned", name: "float64", values: []string{"0.1"}},
	{sql: "decimal(10, 2)", name: "decimal(10, 2)", values: []string{"-99999999.99", "0.00", "-0.01", "10000000.10"}},
	{sql: "decimal(9, 9) zerofill", name: "decimal(9, 9)", values: []string{"0.000000001"}},
	{sql: "decimal(65, 30)", name: "numeric(65, 30)", values: []string{nines, "-" + nines}},
	{sql: "char(4)", name: "string", values: []string{"''", "'a  ' => a", "' 😀'"}},
	{sql: "char(255) collate utf8mb4_bin", name: "string", values: []string{"'żółw'"}},
	{sql: "varchar(300)", name: "string", values: []string{"'a  '", "x'610062' => a\x00b"}},
	{sql: "varchar(9) character set latin1", name: "string", values: []string{"'é€ÿŠ'", "x'81' => \u0081"}},
	{sql: "tinytext character set ascii collate ascii_bin", name: "string", values: []string{"'a'"}},
	{sql: "longtext character set utf8mb3", name: "string", values: []string{"'ż'"}},
	{sql: "text collate utf8mb4_czech_ci", name: "string", values: []string{"'İ'"}},
	{sql: "varchar(9) character set gbk", name: "string", values: []string{"'订单 a'"}},
	{sql: "char(9) character set sjis", name: "string", values: []string{"'ｱ表 ' => ｱ表"}},
	{sql: "text character set cp1251", name: "string", values: []string{"'ёлка'", "x'98' => ?"}},
	{sql: "char(9) character set utf16", name: "string", values: []string{"'😀Ġ ' => 😀Ġ"}},
	{sql: "char(9) character set utf32", name: "string", values: []string{"'😀Ġ ' => 😀Ġ"}},
	{sql: "set('b', 'ż') character set ucs2", name: "string", values: []string{"'b,ż'"}},
	{sql: "enum('b', 'ż') character set utf16le", name: "enum", values: []string{"'ż'"}},
	{sql: "binary(4)", name: "binary", values: []string{"x'' => AAAAAA==", "x'ff00' => /wAAAA==",
		"x'20202020' => ICAgIA=="}},
	{sql: "varbinary(4)", name: "binary", values: []string{"x'' => ", "x'ff00' => /wA="}},
	{sql: "mediumblob", name: "binary", values: []string{"x'00' => AA=="}},
	{sql: "point", name: "binary", values: []string{"point(0, 0) => AAAAAAEBAAAAAAAAAAAAAAAAAAAAAAAAAA=="}},
	{sql: `enum('b', 'a,''c', '😀', '😁', '2', 'x\\y') collate utf8mb4_bin`, name: "enum", values: []string{"'b'",
		"'a,''c' => a,'c", "'😁'", "'2'", `6 => x\y`, "'none' => "}},
	{sql: "enum('é', '€') character set latin1", name: "enum", values: []string{"'€'"}},
	{sql: "set('b', 'a', 'é') character set latin1", name: "string", values: []string{"''", "'a,b' => b,a", "'é'"}},
	{sql: "date", name: "date", values: []string{"'0001-01-01'", "'1969-12-31'", "'9999-12-31'", "'2024-02-29'"}},
	{sql: "datetime", name: "timestamp", values: []string{"'1000-01-01T00:00:00'", "'9999-12-31T23:59:59'"}},
	{sql: "datetime(3)", name: "timestamp", values: []string{"'1969-12-31T23:59:59.001'"}},
	{sql: "datetime(6)", name: "timestamp", values: []string{"'9999-12-31T23:59:59.999999'"}},
	{sql: "timestamp(6) null", name: "timestamptz", values: []string{
		"'1970-01-01 02:00:01' => 1970-01-01T00:00:01Z", "'2038-01-19 05:14:07.999999' => " +
			"2038-01-19T03:14:07.999999Z"}},
	{sql: "time", name: "interval", values: []string{"'-838:59:59'", "'838:59:59'", "'00:00:00'"}},
	{sql: "time(1)", name: "interval", values: []string{"'-00:00:00.1'", "'-00:00:01.9'"}},
	{sql: "time(4)", name: "interval", values: []string{"'-00:00:00.0001'", "'24:00:00.5'"}},
	{sql: "time(6)", name: "interval", values: []string{"'-838:59:58.999999'"}},
	{sql: "json", name: "jsonb", only: "mysql", values: []string{
		`'{"b":1.0,"aa":[null,true,-9223372036854775808,18446744073709551615,"<😀>"]}'`, `'null'`, `'""'`,
		`'[1e20, 1e-7, 0.1]' => [100000000000000000000,0.0000001,0.1]`,
		`json_array(1.50, date '2024-02-29', time '-01:02:03', timestamp '2024-02-29 01:02:03') => ` +
			`[1.50,"2024-02-29","-01:02:03.000000","2024-02-29 01:02:03.000000"]`,
		`json_array(unhex(repeat('00', 60))) => ["base64:type15:` + strings.Repeat("A", 76) + `\nAAAA"]`}},
	{sql: "json", name: "string", only: "mariadb", values: []string{`'{"b": 1.0}'`}},
	{sql: "uuid", name: "uuid", only: "mariadb", values: []string{
		"'01234567-89ab-1def-8123-456789abcd00'", "'01234567-89ab-4def-8123-000000000000'",
		"'01234567-89ab-7def-8123-456789abcdef'", "'00000000-0000-0000-0000-000000000000'"}},
	{sql: "inet4", name: "inet", only: "mariadb", values: []string{"'10.0.0.0'"}},
	{sql: "inet6", name: "inet", only: "mariadb", values: []string{"'::'", "'2001:db8::'", "'::ffff:1.2.3.4'"}},
	{sql: "int invisible", name: "int32", values: []string{"1"}},
}

// A copied row equals the same row from the log, and both have the value that was written.
func TestTypes(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		cases := slices.DeleteFunc(slices.Clone(typeCases), func(c typeCase) bool {
			return c.only != "" && (c.only == "mariadb") != db.Server.MariaDB
		})
		columns, names := "id int primary key", "id"
		for i, c := range cases {
			columns += fmt.Sprintf(", c%d %s", i, c.sql)
			names += fmt.Sprint(", c", i)
		}
		db.Exec("set sql_mode = '', time_zone = '+02:00'", "create table t ("+columns+")")
		logged := follow(t, db, mysql.Source{}, "t")
		must(t, logged.catchUp())
		const rows = 7 // the last has only nulls
		want := map[string]map[string]string{}
		for id := range rows {
			values, row := fmt.Sprint(id), map[string]string{"id": fmt.Sprint(id)}
			for i, c := range cases {
				literal := "null"
				if id < len(c.values) {
					var text string
					var differs bool
					if literal, text, differs = strings.Cut(c.values[id], " => "); !differs {
						text = strings.Trim(literal, "'")
					}
					row[fmt.Sprint("c", i)] = text
				}
				values += ", " + literal
			}
			db.Exec("insert into t (" + names + ") values (" + values + ")")
			want[row["id"]+"\x00"] = row
		}
		db.Exec("set global time_zone = '-05:00', sql_mode = 'PAD_CHAR_TO_FULL_LENGTH', sql_select_limit = 1")
		defer db.Exec("set global time_zone = default, sql_mode = default, sql_select_limit = default")
		copied := follow(t, db, mysql.Source{}, "t")
		for origin, f := range map[string]*follower{"the log": logged, "the copy": copied} {
			must(t, f.catchUp())
			r := f.tables[0]
			if len(r.rows) != rows {
				t.Fatalf("%s has %d rows, want %d; the bad records are %v", origin, len(r.rows), rows, r.bad)
			}
			for i, c := range cases {
				name := fmt.Sprint("c", i)
				typeName := types.NameOfStored(c.name)
				if got := types.Name(r.Schema.Field(i + 1).Type); !strings.HasPrefix(got, typeName) {
					t.Errorf("%s is read as %s, want %s", c.sql, got, typeName)
				}
				for key, row := range r.rows {
					got, isValid := row[name]
					if text, ok := want[key][name]; got != text || isValid != ok {
						t.Errorf("%s has %q for %s, want %q", origin, got, c.sql, text)
					}
				}
			}
		}
	})
}

// A mirror reads zero dates without an option. In a key, they stay distinct.
func TestZeroDatesInAMirror(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set sql_mode = 'ALLOW_INVALID_DATES'",
			"create table copied (id int primary key, d date not null)", "insert into copied values (1, 0)",
			"create table logged (id int primary key, d date)", "create table clean (id int primary key)",
			"create table keyed (d date, ts timestamp not null default 0, primary key (d, ts))",
			"insert into keyed (d) values (0), ('0001-01-01')")
		check := func(f *follower) {
			t.Helper()
			const epoch = ",1970-01-01T00:00:00Z"
			for name, want := range map[string][]string{
				"copied": {"1,NULL"}, "logged": {"1,NULL"},
				"keyed": {"0001-01-01" + epoch, "0001-01-02" + epoch},
			} {
				if r := f.table(name); !slices.Equal(r.lines(), want) {
					t.Errorf("table %s has the rows %q and the bad records %v, want %q", name, r.lines(), r.bad, want)
				}
			}
		}
		plain, strict := followMirror(t, db), followMirror(t, db)
		strict.mirror.RejectZeroDates = true
		must(t, errors.Join(plain.catchUp(), strict.catchUp()))
		db.Exec("insert into logged values (1, 0)")
		must(t, errors.Join(plain.catchUp(), strict.catchUp()))
		check(plain)
		for _, name := range []string{"copied", "logged", "keyed"} {
			if r := strict.table(name); len(r.bad) == 0 || !strings.HasSuffix(r.bad[0].Remedy, "zero_dates = 'null'") {
				t.Fatalf("table %s has the bad records %v", name, r.bad)
			}
		}
		// The remedy brings the rows back, and copies no other table.
		strict.mirror.RejectZeroDates = false
		must(t, strict.catchUp())
		check(strict)
		if strict.table("clean").truncations > 0 {
			t.Error("a table without zero dates was copied again")
		}
		db.Exec("delete from keyed where d = 0", "insert into keyed (d) values ('0001-01-02'), ('2024-02-30')")
		must(t, plain.catchUp())
		if r := plain.table("keyed"); len(r.rows) != 1 || len(r.bad) != 2 {
			t.Errorf("keys that might collide give the rows %q, and the bad records %v", r.lines(), r.bad)
		}
	})
}

func TestZeroDates(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, d date, dt datetime(2), ts timestamp null)",
			"insert into t (id) values (1), (2), (3), (4), (5)", "set sql_mode = 'ALLOW_INVALID_DATES'")
		start := func() (rejects, nulls, keeps *follower) {
			rejects, nulls = follow(t, db, mysql.Source{}, "t"), follow(t, db, mysql.Source{ZeroDatesAsNull: true}, "t")
			keeps = follow(t, db, mysql.Source{}, "t")
			keeps.tables[0].KeepsInvalid = true
			return rejects, nulls, keeps
		}
		check := func(rejects, nulls, keeps *follower) {
			for _, f := range []*follower{rejects, nulls, keeps} {
				must(t, f.catchUp())
			}
			r := rejects.tables[0]
			if len(r.rows) != 1 || len(r.bad) != 4 || !strings.Contains(r.bad[0].Remedy, "zero_dates") {
				t.Errorf("the rows are %q, and the bad records %v", r.lines(), r.bad)
			}
			for _, r := range []*replica{nulls.tables[0], keeps.tables[0]} {
				if strings.Count(strings.Join(r.lines(), ""), "NULL") != 15 || r.bad != nil {
					t.Errorf("the rows are %q, and the bad records %v", r.lines(), r.bad)
				}
			}
		}
		rejects, nulls, keeps := start()
		for _, f := range []*follower{rejects, nulls, keeps} {
			f.expect()
		}
		db.Exec("update t set d = '0000-00-00' where id = 1", "update t set dt = '2023-02-30' where id = 2",
			"update t set ts = 0 where id = 3", "update t set dt = '2023-00-01' where id = 4")
		check(rejects, nulls, keeps)
		check(start())
	})
}

func TestDeclaredColumns(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id bigint unsigned primary key, flag boolean, name text, e enum('x'), "+
			"legacy text character set gbk)", "insert into t values (1, 2, 'A', 'x', 'b'), (18446744073709551615, "+
			"0, '', 'x', '')")
		source := mysql.Source{URL: db.URL, Table: "t"}
		source.Columns = arrow.NewSchema([]arrow.Field{{Name: "id", Type: types.Int64}, {Name: "flag",
			Type: types.Boolean},
			{Name: "name", Type: types.String}, {Name: "e", Type: types.String}, {Name: "legacy", Type: types.Binary}},
			nil)
		f := follow(t, db, source, "t")
		must(t, f.catchUp())
		if r := f.tables[0]; !slices.Equal(r.lines(), []string{"1,true,A,x,Yg=="}) || len(r.bad) != 1 {
			t.Errorf("the rows are %q, and the bad records %v", r.lines(), r.bad)
		}
		source.Columns = arrow.NewSchema([]arrow.Field{{Name: "name", Type: types.Date}}, nil)
		if _, _, err := source.Describe(t.Context(), connectors.DescribeRequest{}); err == nil ||
			!strings.Contains(err.Error(), "cannot be read as date") {
			t.Errorf("the error is %v", err)
		}
	})
}

// A destination compares keys by their bytes. So keys that the server shows alike must differ, and a
// change of case must remove the old key.
func TestKeysOfAMirrorAreBytes(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (k varchar(9) character set cp932 primary key)",
			"insert into t values ('a'), (x'81e0'), (x'8790'), (x'8540'), ('?')")
		f := followMirror(t, db)
		must(t, f.catchUp())
		db.Exec("update t set k = 'A ' where k = 'a'")
		must(t, f.catchUp())
		r, want := f.table("t"), []string{"?", "A ", "≒", "\U000f8540", "\U000f8790"}
		if !slices.Equal(r.lines(), want) || r.Schema.Field(0).Type != types.String {
			t.Errorf("the rows are %+q of type %s, want %+q", r.lines(), r.Schema.Field(0).Type, want)
		}
	})
}

// Some applications give all their tables the binary character set.
func TestBinaryLabels(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, e enum('page', 'file'), s set('a', 'b')) default charset = binary",
			"insert into t values (1, 'page', 'a,b')")
		f := followMirror(t, db)
		f.expect()
		db.Exec("insert into t values (2, 'file', 'b')")
		f.expect()
	})
}
