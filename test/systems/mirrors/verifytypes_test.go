package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/cli/verification"
)

// otherDestinations returns the statements for mirrors to Iceberg, and to Kafka in some formats.
func (r *mirrorRig) otherDestinations(t *testing.T, formats ...string) string {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(2))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	registered := "format.%s.registry = '" + registrytest.New(t).URL + "', format.%[1]s.create = true"
	options := map[string]string{"json": "format = 'json'", "debezium": "debezium = true",
		"avro": fmt.Sprintf(registered, "avro"), "protobuf": fmt.Sprintf(registered, "protobuf")}
	script := r.mirror("lake", fmt.Sprintf("connector = 'iceberg', url = '%s/{table}', roll_age = '200ms'",
		t.TempDir()))
	for _, f := range formats {
		script += r.mirror(f+"_events", fmt.Sprintf("connector = 'kafka', brokers = '%s', topic = '%s.{table}', %s",
			kafka.ListenAddrs()[0], f, options[f]))
	}
	return script
}

// typeCase has a type and at least two literals of it, separated by semicolons. After a ~, the
// hashes of the two sides may disagree, which only makes the comparison fetch the rows.
type typeCase string

var postgresTypes = []typeCase{
	"bool; true; false", "smallint; -32768; 0", "int; 2147483647; 0", "bigint; -9223372036854775808; 1",
	"real; 0.1; 'NaN'; '-Infinity'; 3.4028235e38; 1e-45", "float8; 0.30000000000000004; '-0'; 5e-324; 1e23; 'Infinity'",
	"numeric(10, 2); -0.01; 100", "numeric(38, 0); 1e37; 0", "numeric; 1.500; 'NaN'; 1e-30",
	"numeric(60, 20); 1e39; -1.5",
	`text; ''; 'a "b", (c) \'; ' 😀'; E'\n'`, "varchar(9); 'a '; 'NULL'", "char(4); 'a'; ''", `bytea; '\x00ff'; ''`,
	"date; '2024-02-29'; '0001-01-01'; '9999-12-31'", "timestamp; '1969-12-31 23:59:59.001'; '2024-01-01'",
	"timestamptz; '2024-02-29 01:02:03.456789+05:30'; '1900-01-01 00:00Z'", "time; '23:59:59.999999'; '00:00'",
	"timetz; '01:02:03+04'; '00:00Z'", "interval; '1 year 2 mons -3 days 04:05:06.7'; '-838:59:59'; '0'",
	"uuid; '01234567-89ab-4def-8123-000000000000'; '00000000-0000-0000-0000-000000000000'",
	`jsonb; '{"b": 1.0, "aa": [null, "<😀>"]}'; '""'; '[1e20]'`, `~jsonb; 'null'; '1'`,
	`~json; '{"b":1,  "a":2}'; '[ ]'`,
	"inet; '10.0.0.1'; '2001:db8::/32'", "cidr; '10.0.0.0/8'; '::/0'",
	"macaddr; '08:00:2b:01:02:03'; '00:00:00:00:00:00'",
	"bit(3); '101'; '000'", "varbit; '1'; ''", "money; 1.5; -1000", "point; '(1,2.5)'; '(0,0)'",
	"xml; '<a> b</a>'; 'c'",
	"int4range; '[1,5)'; 'empty'", "tsvector; 'a b'; ''", "oid; 4294967295; 0", "mood; 'so so'; 'sad'",
	"positive; 1; 2",
	"pair; '(1,\"a b\")'; '(,)'", "int[]; '{1,NULL}'; '{}'", `text[]; '{"a b","",NULL,"NULL","\""}'; '{a}'`,
	"mood[]; '{sad}'; '{}'", "timestamptz[]; '{2024-01-01 00:00Z}'; '{}'", "numeric[]; '{1.50}'; '{2}'",
	"uuid[]; '{01234567-89ab-4def-8123-000000000000}'; '{}'", `bytea[]; '{"\\x00"}'; '{}'`,
	"~float8[]; '{0.1,1e23}'; '{NaN}'",
	`~jsonb[]; '{"{\"a\": 1}"}'; '{1}'`,
}

var mysqlTypes = []typeCase{
	"year; 0; 2155", "bit(1); 0; 1", "bit(9); 511; 0", "bit(64); 18446744073709551615; 1", "boolean; 2; 0",
	"tinyint unsigned; 255; 0", "mediumint; -8388608; 1", "int(12) zerofill; 8; 4294967295",
	"bigint; -9223372036854775808; 0", "bigint unsigned; 18446744073709551615; 0",
	"float; 1234567.875; -3.4028234e38; 1e-45; 0.1", "float(7, 2); 0.1; -99999.99", "double(20, 2); 0.1; 0",
	"double; -1.7976931348623157e308; 5e-324; 0.30000000000000004; 1e15; 1e14; 123456789012345.6",
	"double; -1.2345678901234567e-100; 1.2345678901234567e-5; -1.2345678901234567e-3; 1e-3",
	"decimal(10, 2); -0.01; 0", "decimal(9, 9) zerofill; 0.000000001; 0",
	"decimal(65, 30); -1.5; 12345678901234567890123",
	"char(4); ''; 'a  '; ' 😀'", "varchar(300); 'a  '; '~,'", "varchar(9) character set latin1; 'é€ÿŠ'; x'81'",
	"text; ''; 'İ'", "varchar(9) character set gbk; '订单 a'; ''", "char(9) character set utf16; '😀Ġ '; 'a'",
	"binary(4); x''; x'ff00'", "varbinary(4); x''; x'ff00'", "mediumblob; x'00'; x''",
	"point; point(0, 0); point(1, 2)",
	"enum('b', 'a,c', '2'); 'a,c'; '2'; 'none'", "set('b', 'a'); 'a,b'; ''",
	"date; '0001-01-01'; '9999-12-31'; '0000-00-00'; '2024-02-00'", "datetime; '1000-01-01'; '9999-12-31 23:59:59'; 0",
	"datetime(6); '1969-12-31 23:59:59.000001'; '2024-02-29'",
	"timestamp(3) null; '2038-01-01 00:00:00.999'; '1971-01-01'; 0",
	"time; '-838:59:59'; '00:00:00'", "time(4); '-00:00:00.0001'; '24:00:00.5'",
	`json; '{"b": 1, "aa": [null, true, "<😀>"]}'; '""'`, `~json; 'null'; '[1e20, 1.0, 0.1]'`, "int invisible; 1; 2",
}

var mariaDBTypes = []typeCase{
	"uuid; '01234567-89ab-1def-8123-456789abcd00'; '00000000-0000-0000-0000-000000000000'",
	"inet4; '10.0.0.0'; '0.0.0.0'", "inet6; '::ffff:1.2.3.4'; '2001:db8::'",
}

// Values of all types are equal at all destinations, and a change of any of them is found.
func TestVerifyAllTypes(t *testing.T) {
	onEachServer(t, func(t *testing.T, r *mirrorRig) {
		cases := map[string][]typeCase{"postgres": postgresTypes, "mysql": mysqlTypes,
			"mariadb": slices.Concat(mysqlTypes, mariaDBTypes)}[r.server]
		if r.server == "postgres" {
			r.exec("create type mood as enum ('sad', 'so so')", "create domain positive as int check (value > 0)",
				"create type pair as (a int, b text)")
		} else {
			r.exec("set sql_mode = ''")
		}
		tables := map[string][]typeCase{}
		for _, c := range cases {
			if loose, ok := strings.CutPrefix(string(c), "~"); ok {
				tables["loose"] = append(tables["loose"], typeCase(loose))
			} else {
				tables["tight"] = append(tables["tight"], c)
			}
		}
		changes := map[string]string{}
		for table, cases := range tables {
			changes[table] = r.createWithTypes(table, cases)
		}
		r.more = r.otherDestinations(t, "json", "debezium", "avro", "protobuf")
		r.start()
		for _, got := range r.verify(verification.ExitEqual, verification.Flags{}) {
			if strings.HasSuffix(got.Table, ".tight") && got.Fetched > 0 {
				t.Errorf("the hashes of %s.%s disagree", got.Mirror, got.Table)
			}
		}
		for table, change := range changes {
			r.hide(table, change)
		}
		for _, got := range r.verify(verification.ExitDifferent, verification.Flags{}) {
			_, table, _ := strings.Cut(got.Table, ".")
			if got.Differing != 1 || len(got.Differences[0].Columns) != len(tables[table]) {
				t.Errorf("%s.%s has the differences %+v, want %d columns", got.Mirror, table, got.Differences,
					len(tables[table]))
			}
		}
	})
}

// createWithTypes creates a table with a column for each case. It returns a statement that changes
// all values of one row.
func (r *mirrorRig) createWithTypes(table string, cases []typeCase) (change string) {
	const rows = 9 // the last has only nulls
	columns, names := "id int primary key", "id"
	var values [rows]string
	var assignments []string
	for i, c := range cases {
		parts := strings.Split(string(c), "; ")
		columns, names = fmt.Sprintf("%s, c%d %s", columns, i, parts[0]), fmt.Sprintf("%s, c%d", names, i)
		assignments = append(assignments, fmt.Sprintf("c%d = %s", i, parts[2]))
		for id := range rows {
			literal := "null"
			if id+1 < len(parts) {
				literal = parts[id+1]
			}
			values[id] += ", " + literal
		}
	}
	r.exec(fmt.Sprintf("create table %s (%s)", table, columns))
	for id, row := range values {
		r.exec(fmt.Sprintf("insert into %s (%s) values (%d%s)", table, names, id, row))
	}
	return fmt.Sprintf("update %s set %s where id = 0", table, strings.Join(assignments, ", "))
}
