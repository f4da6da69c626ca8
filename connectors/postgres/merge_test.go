package postgres

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestUpsertConformance(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec("create domain word as text not null", "create table t (k word primary key, v word)")
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"k"}, Create: true}
	defer s.Close()
	conntest.Upserts(t, s, func() map[string]string {
		content := map[string]string{}
		for _, row := range db.Rows("table t") {
			k, v, _ := strings.Cut(row, ",")
			content[k] = v
		}
		return content
	})
}

// The net effect of valid statements applies to a table with the same constraints: rows 1 and 2
// swap u, a new row takes the u of a deleted one, and that row's child moves to the new row.
func TestMergeUnderConstraints(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	rec := rows(t, `[{"id":"1","u":"20"},{"id":"2","u":"10","parent":"5"},{"_op":"delete","id":"3"},
		{"id":"5","u":"30"},{"id":"6","u":"60","parent":"1"}]`,
		shopAs(connectors.OpColumn), shopAs("id"), shopAs("u"), shopAs("parent"))
	for i, columns := range []string{
		"id int primary key, u int unique, parent int",
		"id int primary key, u int unique deferrable, parent int references t",
		"id int primary key deferrable, u int unique, parent int",
		"id int primary key, u int not null unique check (u <= 60), parent int references t",
		"id int primary key, u int, exclude (u with =), parent int references t",
		"id int primary key, u int, parent int references t on delete cascade",
		"id int primary key, u int unique, parent int references t on delete cascade",
		"id int primary key, u int not null unique, parent int references t on delete set null",
		"id int primary key, u varchar(9) not null unique, parent int references t on delete restrict",
		"id int generated always as identity primary key, u int unique, parent int references t",
		"id int primary key, u int generated always as identity, parent int",
		"id int primary key, u int, g int generated always as (u * 2) stored unique, parent int",
	} {
		t.Run(columns, func(t *testing.T) {
			db.Exec("drop table if exists t", "create table t ("+columns+", note text default 'new')",
				`insert into t (id, u, parent, note) overriding system value
				values (1, 10, null, 'a'), (2, 20, 3, 'b'), (3, 30, null, 'c'), (4, 40, 2, 'd'), (6, 60, 3, 'e')`)
			s := &Sink{URL: db.URL, Table: "t", Key: []string{"id"}, Create: true}
			defer s.Close()
			check(t, s, rec)
			publish(t, s, uint64(i+1), rec)
			want := []string{"1,20,0,a", "2,10,5,b", "4,40,2,d", "5,30,0,new", "6,60,1,e"}
			if d := cmp.Diff(want, db.Rows("select id, u, coalesce(parent, 0), note from t order by 1")); d != "" {
				t.Errorf("rows (-want +got):\n%s", d)
			}
		})
	}
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"id"}}
	duplicate := rows(t, `[{"id":"1","u":"40","g":"80"}]`, shopAs("id"), shopAs("u"), shopAs("g"))
	check(t, s, duplicate)
	if err := s.Publish(t.Context(), connectors.NewOutput(output(99), duplicate)); sabot.KindOf(err) != sabot.Invalid ||
		sqlState(err) != uniqueViolation {
		t.Errorf("a real duplicate: %v", err)
	}
}

func TestRefusedValues(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec("create type mood as enum ('ok')", "create domain positive as int check (value > 0)",
		createOutputs("public"))
	long := ""
	for len(long) < 9000 {
		long += rand.Text()
	}
	str, types := arrow.BinaryTypes.String, arrow.PrimitiveTypes
	for _, c := range []struct {
		column    string
		of        arrow.DataType
		good, bad string
	}{
		{"smallint", types.Int64, "1", "40000"},
		{"bigint", types.Float64, "1250050", "1.5"},
		{"positive", &arrow.Decimal128Type{Precision: 9, Scale: 2}, `"100.00"`, `"0.00"`},
		{"numeric(3,1)", types.Float64, "1.5", "100"},
		{"real", types.Float64, "1.5", "1e300"},
		{"varchar(2)", str, `"ab"`, `"abc"`},
		{"uuid", str, "null", `"x"`},
		{"mood", str, `"ok"`, `"x"`},
		{"jsonb", str, `"{}"`, `"\"\\u0000\""`},
		{"tsquery", str, `"a"`, `"a &"`},
		{"date", types.Date32, "1", "-9000000"},
		{"bigint not null", types.Int64, "1", "null"},
		{"bigint check (v < 5)", types.Int64, "1", "5"},
		{"bigint, g smallint generated always as (v * 2) stored", types.Int64, "1", "20000"},
		{"text, unique (id, v)", str, `"a"`, `"` + long + `"`},
	} {
		for _, key := range [][]string{nil, {"id"}} {
			t.Run(fmt.Sprint(c.column, key), func(t *testing.T) {
				db.Exec("drop table if exists t", "delete from sabot_outputs",
					"create table t (id bigint primary key, v "+c.column+")")
				text := fmt.Sprintf(`[{"id":0,"v":%[2]s},{"id":1,"v":%[1]s},{"id":2,"v":%[1]s},{"id":3,"v":%[2]s}]`,
					c.good, c.bad)
				s := &Sink{URL: db.URL, Table: "t", Key: key}
				defer s.Close()
				conntest.Refusals(t, s, rows(t, text, field("id", types.Int64), field("v", c.of)), 0, 3)
				if d := cmp.Diff([]string{"1", "2"}, db.Rows("select id from t order by 1")); d != "" {
					t.Errorf("rows (-want +got):\n%s", d)
				}
			})
		}
	}
}

// Only the key of a delete has to fit, and a column that has been widened accepts rows at once.
func TestRefusedFollowsTable(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec("create table t (id int primary key, v varchar(1))", createOutputs("public"))
	rec := rows(t, `[{"id":"1","v":"long"},{"_op":"delete","id":"2","v":"long"},{"_op":"delete","id":"x"}]`,
		shopAs(connectors.OpColumn), shopAs("id"), shopAs("v"))
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"id"}}
	defer s.Close()
	conntest.Refusals(t, s, rec, 0, 2)
	db.Exec("alter table t alter v type text", "delete from sabot_outputs")
	conntest.Refusals(t, s, rec, 2)
}

func TestSinkEncoding(t *testing.T) {
	tier.Integration(t)
	p := server.Get(t)
	name := "latin_" + strings.ToLower(rand.Text())
	p.Database(t).Exec("create database " + name + " encoding 'LATIN1' locale 'C' template template0")
	s := &Sink{URL: p.URL(name), Table: "t", Create: true}
	defer s.Close()
	rec := rows(t, `[{"shop":"Köln"},{"shop":"東京"}]`, shopField)
	check(t, s, rec)
	conntest.Refusals(t, s, rec, 1)
	conn, err := s.database().connectSink(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer closeNow(conn.Conn)
	var n int
	if err := conn.QueryRow(t.Context(), "select length(shop) from t").Scan(&n); err != nil || n != 4 {
		t.Errorf("Köln has %d characters, error %v", n, err)
	}
}

// A process of an earlier run cannot bring back rows after a truncate, nor block the truncate.
func TestTruncateFences(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"shop"}, Create: true}
	defer s.Close()
	rec := rows(t, `[{"shop":"a"}]`, shopField)
	check(t, s, rec)
	publish(t, s, 1, rec)
	frozen, err := openWriter(t, s)
	if err == nil {
		defer closeNow(frozen.Conn)
		_, err = frozen.claim(t.Context(), output(2), 0)
	}
	if err == nil {
		id := connectors.OutputID{Job: "job", Run: "run2", Sink: "out", Range: "g0", Number: 3}
		err = s.Publish(t.Context(),
			connectors.NewOutput(id, rows(t, `[{"_op":"truncate"}]`, shopField, shopAs(connectors.OpColumn))))
	}
	if err != nil {
		t.Fatal(err)
	}
	publish(t, s, 2, rec)
	if got := db.Rows("table t"); len(got) > 0 {
		t.Errorf("the table has %v", got)
	}
}

// A frozen publisher is fenced even if its range has never published: by a truncate of its own run, as
// after a restore, and by a new run.
func TestFenceCoversUnknownRanges(t *testing.T) {
	db := server.Get(t).Database(t)
	s := &Sink{URL: db.URL, Table: "t", Key: []string{"shop"}, Create: true}
	defer s.Close()
	rec := rows(t, `[{"shop":"a"}]`, shopField)
	check(t, s, rec)
	truncate := output(2)
	truncate.Range = "g0"
	if err := s.Publish(t.Context(),
		connectors.NewOutput(truncate, rows(t, `[{"_op":"truncate"}]`, shopField, opField))); err != nil {
		t.Fatal(err)
	}
	publish(t, s, 1, rec)

	frozen, err := openWriter(t, s)
	if err != nil {
		t.Fatal(err)
	}
	defer closeNow(frozen.Conn)
	tx, err := frozen.claim(t.Context(), output(3), 0)
	if err == nil {
		err = s.Fence(t.Context(), "job", "", []string{"run1"})
	}
	if err != nil {
		t.Fatal(err)
	}
	if tx.Commit(t.Context()) == nil {
		t.Error("a transaction of the fenced run has committed")
	}
	if err := s.Publish(t.Context(), connectors.NewOutput(output(3), rec)); sabot.KindOf(err) != sabot.Invalid {
		t.Errorf("Publish of the fenced run: %v", err)
	}
	if got := db.Rows("table t"); len(got) > 0 {
		t.Errorf("the table has %v", got)
	}
}

// A key changes to one that the table considers equal. The delete and the insert come in either
// order, and in a cluster they may be in different outputs.
func TestRespelledKey(t *testing.T) {
	tier.Integration(t)
	db := server.Get(t).Database(t)
	db.Exec("create extension citext", createOutputs("public"))
	number := uint64(0)
	for _, c := range []struct{ column, old, now string }{
		{"citext primary key", "ann", "ANN"},
		{"citext primary key deferrable", "ann", "ANN"},
		{"numeric primary key", "1.0", "1.00"},
	} {
		db.Exec("drop table if exists t", "create table t (k "+c.column+")")
		s := &Sink{URL: db.URL, Table: "t", Key: []string{"k"}}
		defer s.Close()
		expand := strings.NewReplacer("+new", `{"k":"`+c.now+`"}`, "truncate", `{"_op":"truncate"}`,
			"-old", `{"_op":"delete","k":"`+c.old+`"}`, "-new", `{"_op":"delete","k":"`+c.now+`"}`)
		for outputs, want := range map[string]string{
			"-old,+new": c.now, "+new,-old": c.now, "+new -old": c.now, "truncate,+new": c.now, "-old,+new,-new": "",
		} {
			db.Exec("delete from t", "insert into t values ('"+c.old+"')")
			for pending := strings.Fields(outputs); len(pending) > 0; pending = pending[1:] {
				number++
				err := s.Publish(t.Context(), connectors.NewOutput(output(number),
					rows(t, "["+expand.Replace(pending[0])+"]", opField, shopAs("k"))))
				if errors.Is(err, errKeyCollision) && sabot.KindOf(err) != sabot.Invalid && len(pending) > 1 {
					pending = append(pending, pending[0]) // the engine retries while the other worker publishes
				} else if err != nil {
					t.Fatal(err)
				}
			}
			if got := strings.Join(db.Rows("select k::text from t"), " "); got != want {
				t.Errorf("%s after %s: %q, want %q", c.column, outputs, got, want)
			}
		}
	}
}

// Two live keys that the table treats as equal stop the job, whether or not they share an output.
func TestKeyCollision(t *testing.T) {
	db := server.Get(t).Database(t)
	db.Exec("create extension citext", createOutputs("public"))
	for i, text := range []string{`[{"k":"ANN"}]`, `[{"k":"bob"},{"k":"BOB"}]`} {
		db.Exec("drop table if exists t", "create table t (k citext primary key)", "insert into t values ('ann')")
		s := &Sink{URL: db.URL, Table: "t", Key: []string{"k"}}
		defer s.Close()
		rec := rows(t, text, opField, shopAs("k"))
		for attempt := range conflictRetries + 1 {
			err := s.Publish(t.Context(), connectors.NewOutput(output(uint64(i+1)), rec))
			if !errors.Is(err, errKeyCollision) || (sabot.KindOf(err) == sabot.Invalid) != (attempt == conflictRetries) {
				t.Fatalf("%s, attempt %d: %v", text, attempt, err)
			}
		}
		db.Exec("alter table t alter k type text")
		publish(t, s, uint64(i+1), rec)
	}
}

// A key that the column would convert to another key neither overwrites nor deletes that key's row.
func TestAlteredKeys(t *testing.T) {
	db := server.Get(t).Database(t)
	db.Exec(createOutputs("public"))
	const uuid = `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`
	str, types := arrow.BinaryTypes.String, arrow.PrimitiveTypes
	for _, c := range []struct {
		column         string
		of             arrow.DataType
		exact, altered string
	}{
		{"uuid", str, uuid, strings.ToUpper(uuid)},
		{"numeric(10,2)", str, `"1.00"`, `"1.0"`},
		{"int", str, `"1"`, `"01"`},
		{"char(3)", str, `"a"`, `"a "`},
		{"varchar(1)", str, `"a"`, `"a "`},
		{"inet", str, `"10.0.0.1"`, `"10.0.0.1/32"`},
		{"text", str, `"\ufffd"`, `"\u0000"`},
		{"numeric(10,2)", types.Float64, "1.1", "1.101"},
		{"money", types.Float64, "1.1", "1.101"},
		{"real", types.Int64, "16777216", "16777217"},
		{"date", arrow.FixedWidthTypes.Timestamp_us, `"2026-01-02T00:00:00Z"`, `"2026-01-02T03:00:00Z"`},
	} {
		t.Run(c.column, func(t *testing.T) {
			db.Exec("drop table if exists t", "delete from sabot_outputs", "create table t (k "+c.column+" primary key)")
			s := &Sink{URL: db.URL, Table: "t", Key: []string{"k"}}
			defer s.Close()
			text := fmt.Sprintf(`[{"k":%s},{"k":%s},{"_op":"delete","k":%[2]s}]`, c.exact, c.altered)
			conntest.Refusals(t, s, rows(t, text, opField, field("k", c.of)), 1, 2)
			if got := db.Rows("table t"); len(got) != 1 {
				t.Errorf("the table has %v", got)
			}
		})
	}
}
