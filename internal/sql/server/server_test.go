package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/sql/session"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

const shop = `
	create table users (id int primary key, name text not null default 'x', score numeric(10, 2), tags text[]);
	insert into users values (1, 'ann', 1.5, array['a']), (2, 'bob', null, null), (3, 'cy', 30, array['b', 'c']);
	create materialized view totals as select count(*) as n from users;`

// failOnLog fails the test if the server reports a defect.
type failOnLog struct{ testing.TB }

func (f failOnLog) Write(p []byte) (int, error) {
	f.Errorf("%s", p)
	return len(p), nil
}

// start runs a startup script, and returns the address of a server.
func start(t testing.TB, startup string, opt Options) string {
	t.Helper()
	return startWith(t, startup, opt, session.Options{Memory: 64 << 20})
}

func startWith(t testing.TB, startup string, opt Options, sessions session.Options) string {
	t.Helper()
	sessions.Timeout = time.Hour // out of reach, even with the race detector
	db := session.Open(sessions)
	if err := db.Session().Run(t.Context(), "startup", startup, session.CSV(io.Discard)); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	opt.Log = slog.New(slog.NewTextHandler(failOnLog{t}, nil))
	if opt.Connections == 0 {
		opt.Connections = 100
	}
	done := make(chan error)
	go func(ctx context.Context) { done <- Serve(ctx, l, db, opt) }(t.Context())
	t.Cleanup(func() {
		if err := errors.Join(<-done, db.Close()); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func connect(t *testing.T, address string) *pgx.Conn {
	t.Helper()
	c, err := pgx.Connect(t.Context(), "postgres://ann@"+address+"/shop")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

// connectWith returns a connection that has the objects of a script as temporary ones, and so may
// change them.
func connectWith(t *testing.T, address, script string) *pgx.Conn {
	t.Helper()
	c := connect(t, address)
	if _, err := c.Exec(t.Context(), strings.ReplaceAll(script, "create ", "create temp ")); err != nil {
		t.Fatal(err)
	}
	return c
}

func stateOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return fmt.Sprint(err)
}

// Each step is a simple query, and its rows and tag or its SQLSTATE, with the status of the
// transaction.
func TestSession(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(file, []byte("a,secret\n1,2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	startup := "create view declared as select a from '" + file + "'"
	c := connectWith(t, start(t, startup, Options{Memory: 4 << 20}), shop).PgConn()
	for _, step := range [][2]string{
		{"select a from declared", "1 SELECT 1 I"},
		{"select * from '" + file + "'", "42501 I"},
		{"select * from tumble('" + file + "', timestamp '2024-01-01', interval '1 hour')", "42501 I"},
		{"create temp view v as select * from tumble('" + file + "', now(), interval '1 hour')", "42501 I"},
		{"with unused as (select * from 's3://b/k') select 1", "42501 I"},
		{"prepare p as select (select 1 from '" + file + "')", "42501 I"},
		{"declare c cursor with hold for select * from '" + file + "'", "42501 I"},
		{"copy users to '" + file + "'", "42501 I"},
		{"create temp table t with (connector = 'file', url = '${HOME}')", "42501 I"},
		{"drop view declared cascade", "42501 I"},
		{"create or replace temp view declared as select 1", "42501 I"},
		{"create temp materialized view own as table users", "SELECT 3 I"},
		{"drop materialized view own", "DROP MATERIALIZED VIEW I"},
		{"select 'x'::date", "22007 I"},
		{"select '2024-13-01'::date", "22008 I"},
		{"select sqrt(-1)", "2201F I"},
		{"select 1::nope", "42704 I"},
		{"select 1" + strings.Repeat("+1", 10_000), "54001 I"},
		{"select 1" + strings.Repeat(" union all select id + 1 from users", 900), "54001 I"},
		{"create temp table wide (a int" + strings.Repeat(", a int", 2000) + ")", "54001 I"},
		{"select " + strings.Repeat("(", 10_000), "42601 I"},
		{"insert into users values (1)", "23505 I"},
		{"begin", "BEGIN T"},
		{"set application_name = 'a'; set local extra_float_digits = 3", "SET T"},
		{"declare c cursor for select name from users order by id", "DECLARE CURSOR T"},
		{"move c", "MOVE 1 T"},
		{"fetch 5 from c", "bob cy FETCH 2 T"},
		{"commit", "COMMIT I"},
		{"fetch c", "34000 I"},
		{"select current_setting('application_name'), current_setting('extra_float_digits')", "a 1 SELECT 1 I"},
		{"begin; set application_name = 'b'; select 1/0", "22012 E"},
		{"select 1", "25P02 E"},
		{"commit", "ROLLBACK I"},
		{"show application_name", "a SHOW I"},
		{"begin; delete from users where id = 3; rollback", "0A000 I"},
		{"begin read only; delete from users", "25006 E"},
		{"rollback", "ROLLBACK I"},
		{"begin isolation level serializable; delete from users", "0A000 E"},
		{"rollback; begin; savepoint a; delete from users where id = 3; rollback to a", "0A000 E"},
		{"rollback", "0A000 I"},
		{"select set_config('jit', 'on', false), current_setting('jit')", "0A000 I"},
		{"select a[1] from (select indkey::int2[] from pg_index union all select '{1}') t(a)", "0A000 I"},
		{"select indkey::int2[] = conkey from pg_index, pg_constraint", "0A000 I"},
		{"select indkey::int2[] || 1::int2 from pg_index", "0A000 I"},
		{"set role bob", "42501 I"},
		{"prepare p as select name from users where id = $1", "PREPARE I"},
		{"execute p(1 + 1)", "bob SELECT 1 I"},
		{"deallocate p; execute p(1)", "26000 I"},
		{"declare big cursor with hold for select * from generate_series(1, 1000000); fetch last big",
			"1000000 FETCH 1 I"},
		{"declare bigger cursor with hold for select repeat('x', 200) from generate_series(1, 9000000)", "53200 I"},
		{"set statement_timeout = 1; select count(*) from generate_series(1, 9000000000)", "57014 I"},
		{"reset all; show statement_timeout", "0 SHOW I"},
		{"set extra_float_digits = 0; select 0.1::float8 + 0.2::float8", "0.3 SELECT 1 I"},
		{"set time zone 'Asia/Tokyo'; prepare z(timestamptz) as select $1; execute z('2024-05-17 12:00')",
			"2024-05-17 12:00:00+09 SELECT 1 I"},
		{`prepare a as select timestamptz '2024-05-17 12:00' = any($1), 1.24 = any($2);
			execute a('{null,"2024-05-17 12:00"}', '{1.239,12345}')`, "t f SELECT 1 I"},
		{"prepare c(date, int, text) as select concat_ws(',', $1, $2, $3); execute c(timestamptz '2024-05-17 01:00', 2.5, true)",
			"2024-05-17,3,true SELECT 1 I"},
		{`prepare y(timestamptz) as select timestamptz '2024-05-17 12:00' - $1; set time zone 'UTC';
			execute y('2024-05-17 00:00')`, "03:00:00 SELECT 1 I"},
		{"set timezone = 'Mars'", "22023 I"},
		{"select left(version(), 13), current_schema(), current_user, current_database()",
			"PostgreSQL 15 public ann shop SELECT 1 I"},
		{"select table_name from information_schema.tables where table_schema = 'public' order by 1",
			"declared totals users SELECT 3 I"},
		{"select data_type from information_schema.columns where table_name = 'users' order by ordinal_position",
			"integer text numeric ARRAY SELECT 4 I"},
		{"select 'users'::regclass::text, conkey from pg_constraint where conrelid = 'public.users'::regclass",
			"users {1} SELECT 1 I"},
		{"set statement_timeout = '1h'; discard all; show statement_timeout", "0 SHOW I"},
	} {
		results, err := c.Exec(t.Context(), step[0]).ReadAll()
		got := stateOf(err)
		if err == nil {
			last := results[len(results)-1]
			got = ""
			for _, value := range slices.Concat(last.Rows...) {
				got += string(value) + " "
			}
			got += last.CommandTag.String()
		}
		if got += " " + string(c.TxStatus()); got != step[1] {
			t.Errorf("%.100s: got %q, want %q (%v)", step[0], got, step[1], err)
		}
	}
	_, err := c.Exec(t.Context(), "select 'é', nam from declared").ReadAll()
	if e, _ := errors.AsType[*pgconn.PgError](err); e == nil || e.Position != 13 {
		t.Errorf("got %#v, want an error at 13", err)
	}
}

func TestInferredParameterTypes(t *testing.T) {
	c := connectWith(t, start(t, "", Options{}), shop).PgConn()
	for query, want := range map[string][]uint32{
		"select $1, $2::date, $3 || 'a'":                                  {25, 1082, 25},
		"select * from users where id = $1 and name like $2 limit $3":     {23, 25, 20},
		"select * from users where id = any($1) or score > $2 or $3":      {1007, 1700, 16},
		"select * from users where id in ($1, $2) or id between $3 and 5": {23, 23, 23},
		"select coalesce($1, id), lower($2), sqrt($3) from users":         {23, 25, 701},
		"insert into users (name, id) values ($1, $2)":                    {25, 23},
		"update users set score = $1, tags = $2 where id = $3":            {1700, 1009, 23},
		"delete from users where id = (select max(id) + $1 from users)":   {23},
	} {
		if d, err := c.Prepare(t.Context(), "", query, nil); err != nil || !slices.Equal(d.ParamOIDs, want) {
			t.Errorf("%s: got %v, %v, want %v", query, d, err, want)
		}
	}
}

// Trailing spaces count in a pattern and in the argument of a function, but not in a comparison.
func TestParametersBesidePaddedStrings(t *testing.T) {
	c := connect(t, start(t, "", Options{})).PgConn()
	for condition, value := range map[string]string{
		"code like $1":              "a  ",
		"code not like $1":          "a",
		"code ilike $1":             "A% ",
		"code like any($1)":         `{"a  "}`,
		"code !~ $1":                "a   ",
		"replace(code, $1, '') >''": "a ",
		"code = $1":                 "a ",
		"code = any($1)":            `{"a "}`,
		"code in ($1, 'b')":         "a ",
		"nullif(code, $1) is null":  "a ",
	} {
		query := "select from (values ('a'::char(3))) t (code) where " + condition
		r := c.ExecParams(t.Context(), query, [][]byte{[]byte(value)}, nil, nil, nil).Read()
		if r.Err != nil || len(r.Rows) != 1 {
			t.Errorf("%s with %q: got %d rows and %v, want one row", condition, value, len(r.Rows), r.Err)
		}
	}
}

func TestIntegerResultTypes(t *testing.T) {
	c := connect(t, start(t, shop, Options{})).PgConn()
	const query = `select length(name), coalesce(id, 0), array[1, -2], n, v, id + 1, coalesce(id, 3000000000)
		from users, generate_series(1, 2) n, (values (1)) x (v)`
	d, err := c.Prepare(t.Context(), "", query, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []uint32{23, 23, 1007, 23, 23, 23, 20} {
		if got := d.Fields[i].DataTypeOID; got != want {
			t.Errorf("column %d has the OID %d, want %d", i+1, got, want)
		}
	}
}

// A value that leaves in binary form and returns as a binary parameter keeps its text form. pgx
// judges the binary form in between.
func TestValuesRoundTrip(t *testing.T) {
	conn := connect(t, start(t, "", Options{}))
	for typeName, values := range map[string][]string{
		"bool": {"t", "f"}, "smallint": {"-32768"}, "int": {"-5"}, "bigint": {"9223372036854775807"},
		"real": {"1.5"}, "float8": {"-1e+100", "NaN"}, "text": {"", "é'"}, "bytea": {`\x00ff`},
		"numeric": {"0", "0.00", "-12345.678", "0.00001", "100000000", "NaN", "Infinity", "-Infinity",
			"1" + strings.Repeat("0", 5000) + "." + strings.Repeat("0", 2000) + "10"},
		"date": {"1969-12-31", "infinity"},
		"time": {"23:59:59.5"}, "timestamp": {"1999-12-31 23:59:59.000001", "-infinity"},
		"timestamptz": {"2024-05-17 12:00:00+00"}, "interval": {"1 year 2 mons 3 days 04:05:06.5", "-1 days"},
		"jsonb": {`{"a": [1, null]}`}, "int[]": {"{}", "{1,NULL}"}, "text[]": {`{"a b","",NULL}`},
		"uuid": {"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}, "uuid[]": {"{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11,NULL}"},
		"inet": {"10.0.0.9/8", "::1"}, "cidr": {"10.0.0.0/8", "2001:db8::/32"}, "char(4)": {"é   "},
		"int4range": {"empty", "(,)", "[1,)", "(,5)"}, "int8range[]": {`{"[1,2)",empty}`},
		"numrange": {"(1.50,2]"}, "daterange": {"[2024-02-29,infinity)"}, "citext": {"Ann"},
		"tsrange": {`("1969-03-15 12:00:00",)`}, "tstzrange": {`(,"2024-05-17 12:00:00+00"]`},
	} {
		for _, want := range values {
			query, c := "select $1::"+typeName, conn.PgConn()
			out := c.ExecParams(t.Context(), query, [][]byte{[]byte(want)}, nil, nil, []int16{1}).Read()
			if out.Err != nil {
				t.Errorf("%s %s: %v", typeName, want, out.Err)
				continue
			}
			back := c.ExecParams(t.Context(), query, out.Rows[0], nil, []int16{1}, nil).Read()
			if back.Err != nil || string(back.Rows[0][0]) != want {
				t.Errorf("%s %s: got %s, %v", typeName, want, back.Rows, back.Err)
			}
			var fromText, fromBinary any
			oid, m := out.FieldDescriptions[0].DataTypeOID, conn.TypeMap()
			err := errors.Join(m.Scan(oid, 0, []byte(want), &fromText), m.Scan(oid, 1, out.Rows[0][0], &fromBinary))
			// pgx does not know citext, and prints equal numbers and instants in different ways.
			incomparable := slices.Contains([]string{"citext", "numeric", "numrange", "tstzrange"}, typeName)
			if a, ok := fromText.(time.Time); incomparable || (ok && a.Equal(fromBinary.(time.Time))) {
				continue
			}
			if err != nil || fmt.Sprint(fromText) != fmt.Sprint(fromBinary) {
				t.Errorf("%s %s: pgx reads %v, want %v (%v)", typeName, want, fromBinary, fromText, err)
			}
		}
	}
}

// A client finds an enum in the catalog by the OID of a result, and can send and receive it in binary form.
func TestEnums(t *testing.T) {
	c := connect(t, start(t, `create type size as enum ('small', 'large');
		create table boxes (s size, code char(4), n numeric(40, 15)); insert into boxes values ('large')`, Options{}))
	result := c.PgConn().ExecParams(t.Context(), "select s, array[s] from boxes", nil, nil, nil, []int16{1}).Read()
	if result.Err != nil {
		t.Fatal(result.Err)
	}
	enum, array := result.FieldDescriptions[0].DataTypeOID, result.FieldDescriptions[1].DataTypeOID
	for query, want := range map[string]string{
		fmt.Sprintf("select concat(typname, typtype, typarray = %d) from pg_type where oid = %d", array, enum):       "sizeet",
		fmt.Sprint("select string_agg(enumlabel, ' ' order by enumsortorder) from pg_enum where enumtypid = ", enum): "small large",
		"select string_agg(format_type(atttypid, atttypmod), ' ' order by attnum) from pg_attribute " +
			"where attrelid = 'boxes'::regclass": "size character(4) numeric(40,15)",
	} {
		var got string
		if err := c.QueryRow(t.Context(), query).Scan(&got); err != nil || got != want {
			t.Errorf("%s: got %q and the error %v, want %q", query, got, err, want)
		}
	}
	for _, oids := range [][]uint32{nil, {enum, array}} {
		back := c.PgConn().ExecParams(t.Context(), "select s from boxes where s = $1 and s = any($2)", result.Rows[0],
			oids, []int16{1}, nil).Read()
		if back.Err != nil || len(back.Rows) != 1 {
			t.Errorf("with the OIDs %d: got %s, %v", oids, back.Rows, back.Err)
		}
	}
}

func TestPgx(t *testing.T) {
	c, batch := connectWith(t, start(t, "", Options{}), shop), &pgx.Batch{}
	batch.Queue("insert into users values ($1, $2, $3, $4)", 4, "dee", -2.25, []string{"x", "y"})
	batch.Queue("update users set score = score * $1 where id = any($2)", 2, []int{4})
	if err := errors.Join(c.SendBatch(t.Context(), batch).Close(), c.Ping(t.Context())); err != nil {
		t.Fatal(err)
	}
	var score float64
	var tags []string
	err := c.QueryRow(t.Context(), "select score, tags from users where name = $1",
		"dee").Scan(&score, &tags)
	if err != nil || score != -4.5 || len(tags) != 2 {
		t.Errorf("got %v, %v, %v", score, tags, err)
	}
}

func TestCancel(t *testing.T) {
	c := connect(t, start(t, "", Options{})).PgConn()
	reader := c.ExecParams(t.Context(), "select * from generate_series(1, 90000000)", nil, nil, nil, nil)
	reader.NextRow()
	if err := c.CancelRequest(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := reader.Close(); stateOf(err) != "57014" || !strings.Contains(err.Error(), "user request") {
		t.Errorf("got %v", err)
	}
	if err := c.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestAdmission(t *testing.T) {
	address := start(t, "", Options{Users: usersOf(t, "secret\n"), Connections: 1})
	for _, step := range [][2]string{{"wrong", "28P01"}, {"secret", "<nil>"}, {"secret", "53300"}} {
		c, err := pgconn.Connect(t.Context(), "postgres://ann:"+step[0]+"@"+address)
		if err == nil {
			defer c.Close(t.Context())
		}
		if stateOf(err) != step[1] {
			t.Errorf("got %v, want %s", err, step[1])
		}
	}
}

func encode(messages ...pgproto3.FrontendMessage) (b []byte) {
	for _, m := range messages {
		b, _ = m.Encode(b)
	}
	return b
}

// No bytes make a connection panic or hang, before or after the startup.
func FuzzProtocol(f *testing.F) {
	startup := encode(&pgproto3.StartupMessage{ProtocolVersion: 3 << 16, Parameters: map[string]string{"user": "u"}})
	f.Add(false, slices.Repeat(encode(&pgproto3.GSSEncRequest{}), 100))
	f.Add(false, append(encode(&pgproto3.SSLRequest{}), startup...))
	f.Add(true, []byte("B\x00\x00\x00\x10\x00\x00\x00\x00\x00\x01\xff\xff\xff\xf0\x00\x00"))
	f.Add(true, []byte("Q\x7f\xff\xff\xff"))
	f.Add(true, encode(&pgproto3.Query{String: "begin; declare c cursor for table users; fetch 2 c; close c; commit"}))
	for _, oid := range []uint32{23, 1007, 1700, 1184, 1186, 3802} {
		f.Add(true, encode(
			&pgproto3.Parse{Name: "s", Query: "select $1, * from users", ParameterOIDs: []uint32{oid}},
			&pgproto3.Describe{ObjectType: 'S', Name: "s"},
			&pgproto3.Bind{PreparedStatement: "s", ParameterFormatCodes: []int16{1},
				Parameters:        [][]byte{make([]byte, oid%5*4)},
				ResultFormatCodes: []int16{1}},
			&pgproto3.Execute{MaxRows: 2}, &pgproto3.Execute{MaxRows: math.MaxUint32},
			&pgproto3.Close{ObjectType: 'P'}, &pgproto3.Sync{}))
	}
	address := start(f, shop, Options{Memory: 1 << 20})
	f.Fuzz(func(t *testing.T, started bool, input []byte) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if started {
			input = slices.Concat(startup, input)
		}
		conn.SetDeadline(time.Now().Add(2 * time.Minute))
		conn.Write(input)
		conn.(*net.TCPConn).CloseWrite()
		conn.(*net.TCPConn).SetLinger(0)
		reply, err := io.ReadAll(conn)
		if errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(string(reply), "\x00CXX000\x00") {
			t.Errorf("got %q, %v", reply, err)
		}
	})
}

func TestFullHeapAllowsOnlySmallReadsAndFreeing(t *testing.T) {
	runtime.GC()
	c := connect(t, start(t, shop, Options{Heap: 1})).PgConn()
	for _, step := range [][2]string{
		{"create temp table own (a int)", "<nil>"},
		{"select count(distinct n % 100000) from generate_series(1, 9000000000) n", "53200"},
		{"select count(*) from own", "<nil>"},
		{"insert into own values (9)", "53200"},
		{"truncate own", "<nil>"},
		{"flush", "<nil>"},
		{"drop table own", "<nil>"},
	} {
		if err := c.Exec(t.Context(), step[0]).Close(); stateOf(err) != step[1] {
			t.Errorf("%s: got %v, want %s", step[0], err, step[1])
		}
	}
}
