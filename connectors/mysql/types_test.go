package mysql_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode"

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
	{sql: "char(4)", name: "citext", values: []string{"''", "'a  ' => a", "' 😀'"}},
	{sql: "char(255) collate utf8mb4_bin", name: "string", values: []string{"'żółw'"}},
	{sql: "varchar(300)", name: "citext", values: []string{"'a  '", "x'610062' => a\x00b"}},
	{sql: "varchar(9) character set latin1", name: "citext", values: []string{"'é€ÿŠ'", "x'81' => \u0081"}},
	{sql: "tinytext character set ascii collate ascii_bin", name: "string", values: []string{"'a'"}},
	{sql: "longtext character set utf8mb3", name: "citext", values: []string{"'ż'"}},
	{sql: "text collate utf8mb4_turkish_ci", name: `opaque("text collate utf8mb4_turkish_ci")`,
		values: []string{"'İ'"}},
	{sql: "binary(4)", name: "binary", values: []string{"x'' => AAAAAA==", "x'ff00' => /wAAAA==",
		"x'20202020' => ICAgIA=="}},
	{sql: "varbinary(4)", name: "binary", values: []string{"x'' => ", "x'ff00' => /wA="}},
	{sql: "mediumblob", name: "binary", values: []string{"x'00' => AA=="}},
	{sql: "point", name: "binary", values: []string{"point(0, 0) => AAAAAAEBAAAAAAAAAAAAAAAAAAAAAAAAAA=="}},
	{sql: `enum('b', 'a,''c', '😀', '😁', '2', 'x\\y') collate utf8mb4_bin`, name: "enum", values: []string{"'b'",
		"'a,''c' => a,'c", "'😁'", "'2'", `6 => x\y`, "'none' => "}},
	{sql: "enum('é', '€') character set latin1", name: "enum", values: []string{"'€'"}},
	{sql: "set('b', 'a', 'é') character set latin1", name: "citext", values: []string{"''", "'a,b' => b,a", "'é'"}},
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

// The remedies of a mirror's bad records bring their rows back, and copy no other table.
func TestMirrorRemedies(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set sql_mode = ''",
			"create table copied (id int primary key, d date)", "insert into copied values (1, 0)",
			"create table logged (id int primary key, d date)",
			"create table keyed (d date primary key)", "insert into keyed values (0)",
			"create table named (n varchar(9) collate utf8mb4_general_ci primary key)", "insert into named values ('ẞ')",
			"create table titles (n varchar(9) primary key)", "insert into titles values ('Part Ⅶ'), ('Ⓐ')")
		f := followMirror(t, db)
		must(t, f.catchUp())
		db.Exec("insert into logged values (1, 0)")
		must(t, f.catchUp())
		for name, want := range map[string]string{
			"copied": "'null'", "logged": "'null'", "keyed": "in the table", "named": "'bytes'",
		} {
			if r := f.table(name); len(r.rows) > 0 || len(r.bad) != 1 || !strings.HasSuffix(r.bad[0].Remedy, want) {
				t.Fatalf("table %s has the rows %q, and the bad records %v", name, r.lines(), r.bad)
			}
		}
		if r := f.table("titles"); len(r.rows) != 2 {
			t.Errorf("the titles are %q, and the bad records %v", r.lines(), r.bad)
		}
		f.mirror.ZeroDatesAsNull = true
		db.Exec("alter table named modify n varchar(9) collate utf8mb4_bin")
		must(t, f.catchUp())
		must(t, f.catchUp()) // a restart must not copy them again
		for name, want := range map[string]int{"copied": 1, "logged": 1, "keyed": 0, "named": 1} {
			if r := f.table(name); len(r.rows) != want || r.truncations != want {
				t.Errorf("table %s has the rows %q after %d more copies", name, r.lines(), r.truncations)
			}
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

func TestDeclaredAndUnreadableColumns(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id bigint unsigned primary key, flag boolean, name text, e enum('x'), "+
			"legacy text character set gbk)", "insert into t values (1, 2, 'A', 'x', 'b'), (18446744073709551615, "+
			"0, '', 'x', '')")
		var warning string
		source := mysql.Source{URL: db.URL, Table: "t"}
		req := connectors.DescribeRequest{Env: connectors.Env{Warn: func(w string) { warning = w }}}
		schema, _, err := source.Describe(t.Context(), req)
		if err != nil || schema.HasField("legacy") || !strings.Contains(warning, "character set gbk") {
			t.Errorf("Describe returns %v and %v, and warns %q", schema, err, warning)
		}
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
		if _, _, err := source.Describe(t.Context(), req); err == nil || !strings.Contains(err.Error(),
			"cannot be read as date") {
			t.Errorf("the error is %v", err)
		}
	})
}

// A mirror declares no columns, so it needs another remedy for a key that cannot be a citext.
func TestTextAsBytes(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (k varchar(30) collate utf8mb4_general_ci primary key)",
			"insert into t values ('STRAẞE'), ('a')")
		nearest, bytes := follow(t, db, mysql.Source{}, "t"), follow(t, db, mysql.Source{TextAsBytes: true}, "t")
		must(t, nearest.catchUp())
		if bad := nearest.tables[0].bad; len(bad) != 1 || !strings.Contains(bad[0].Remedy, "collations = 'bytes'") {
			t.Errorf("the bad records are %v", bad)
		}
		must(t, bytes.catchUp())
		db.Exec("update t set k = 'A' where k = 'a'")
		must(t, bytes.catchUp())
		if r := bytes.tables[0]; !slices.Equal(r.lines(), []string{"A", "STRAẞE"}) || r.bad != nil {
			t.Errorf("the rows are %q, and the bad records %v", r.lines(), r.bad)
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

func TestNoticeOfCaselessText(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, name varchar(30) collate utf8mb4_general_ci)")
		for _, asBytes := range []bool{false, true} {
			var notice string
			req := connectors.DescribeRequest{Env: connectors.Env{Notice: func(text string) { notice = text }}}
			_, _, err := mysql.Source{URL: db.URL, Table: "t", TextAsBytes: asBytes}.Describe(t.Context(), req)
			if err != nil || strings.Contains(notice, "accents") == asBytes {
				t.Errorf("with TextAsBytes = %t, Describe returns %v, and gives the notice %q", asBytes, err, notice)
			}
		}
	})
}

// The engine identifies a citext by its lowercase form, so no two keys that are read may share that
// form. Each table has all letters that are distinct in its collation.
func TestCaselessKeysStayDistinct(t *testing.T) {
	var letters []string
	for r := range rune(0x1F000) {
		if lower := unicode.ToLower(r); lower != r {
			letters = append(letters, fmt.Sprintf("('%d %c'), ('%[1]d %[3]c')", r, r, lower))
		}
	}
	onBoth(t, func(t *testing.T, db *session) {
		f := follow(t, db, mysql.Source{})
		collations := []string{"utf8mb4_general_ci", "utf8mb4_unicode_ci", "utf8mb4_unicode_520_ci",
			"latin1_general_ci",
			"latin1_swedish_ci", "utf8mb4_0900_ai_ci", "utf8mb4_0900_as_ci"}
		if db.Server.MariaDB {
			collations = append(collations[:5], "utf8mb4_uca1400_ai_ci", "utf8mb4_uca1400_as_ci")
		}
		for _, name := range collations {
			db.Exec(fmt.Sprintf("create table %s (k varchar(9) collate %[1]s primary key)", name),
				"insert ignore into "+name+" values "+strings.Join(letters, ", "))
			f.add(mysql.Source{}, name)
		}
		must(t, f.catchUp())
		for _, r := range f.tables {
			if !types.Is(r.Schema.Field(0).Type, types.CIText) || len(r.rows) < 500 {
				t.Errorf("%s is read as %s, and has %d rows", r.Name, r.Schema.Field(0).Type, len(r.rows))
			}
			for key := range maps.Keys(r.rows) {
				if lower := strings.ToLower(key); lower != key && r.rows[lower] != nil {
					t.Errorf("%s has both %q and %q", r.Name, key, lower)
				}
			}
		}
	})
}
