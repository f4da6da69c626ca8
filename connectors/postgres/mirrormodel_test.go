package postgres

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Statements for TestRandomMigrations. T and U stand for tables, A and B for columns, and N for a
// number. They are chosen blindly, so many are refused.
var (
	randomWrites = []string{
		"insert into T (id) select i from generate_series(N * 7, N * 7 + 30) i on conflict do nothing",
		"update T set A = 'N' where id % 3 = N % 3", "update T set A = null where id % 5 = N % 5",
		"update T set id = id + 1000 + N where id % 11 = N % 11", "delete from T where id % 13 = N % 13",
		"update T set doc = repeat('N', 3000) where id % 17 = N % 17", "update T set mood = (enum_range(mood))[N % 3 + 1]",
		"update T set password = 'hunter2' where id % 2 = 0",
	}
	randomDDL = []string{
		"alter table T add A int", "alter table T add A varchar(5)", "alter table T add A int default N",
		"alter table T add A numeric(5) default N * random()", "alter table T add A int generated always as (id + N) stored",
		"alter table T drop A", "alter table T drop A, add A int", "alter table T rename A to B",
		"alter table T rename A to x; alter table T rename B to A; alter table T rename x to B",
		"alter table T rename password to x; update T set id = id where id = N; alter table T rename x to password",
		"alter table T alter A type bigint using A::bigint", "alter table T alter A type text",
		"alter table T alter A type varchar(9)", "alter table T alter A type int using N",
		"alter table T alter A set default 'N'", "alter table T alter A drop default", "truncate T", "vacuum full T",
		"alter table T replica identity full", "alter table T replica identity default", "alter table T replica identity nothing",
		"alter table T drop constraint T_pkey", "alter table T add constraint T_pkey primary key (id)",
		"alter table T set unlogged", "alter table T set logged", "drop table T", createRandomTable, createRandomTable,
		"alter table T rename to x; alter table U rename to T; alter table x rename to U",
		"alter type mood add value 'mN'", "alter type mood rename value 'ok' to 'x'; alter type mood rename value 'sad' to 'ok'; " +
			"alter type mood rename value 'x' to 'sad'",
		"alter table t0 detach partition high", "alter table t0 attach partition high default", "truncate low",
	}
)

const (
	randomColumns     = "(id int primary key, a int, password text default 'hunter2', b varchar(5), doc text, mood mood)"
	createRandomTable = "create table T " + randomColumns + "; alter table T alter doc set storage external; " +
		"insert into T (id, a, mood) select i, i, 'ok' from generate_series(1, 10 * N) i"
)

// Under random DDL and writes, with a reader that stops at any point, each table ends up equal to
// its source. No write is refused because of the publication.
func TestRandomMigrations(t *testing.T) {
	seeds := tier.Scale(2, 40)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			randomMigrations(t, uint64(seed))
		})
	}
}

func randomMigrations(t *testing.T, seed uint64) {
	random, on := rand.New(rand.NewPCG(seed, 0)), &server
	if seed%3 == 2 {
		on = &latest
	}
	m := newMirrorRig(t, on.Get(t), "create type mood as enum ('sad', 'ok'); create table t0 "+randomColumns+` partition by range (id);
		create table low partition of t0 for values from (0) to (100); create table high partition of t0 default`,
		strings.NewReplacer("T", "t1", "N", "40").Replace(createRandomTable))
	m.maxRows = 20 + random.IntN(100)
	app, err := pgx.Connect(t.Context(), m.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer closeNow(app)
	statement := func() string {
		choices := randomWrites
		if random.IntN(5) < 2 {
			choices = randomDDL
		}
		table, column := random.IntN(3), random.IntN(4)
		return strings.NewReplacer("T", fmt.Sprint("t", table), "U", fmt.Sprint("t", (table+1)%3), "N", fmt.Sprint(random.IntN(50)),
			"A", string("abcd"[column]), "B", string("abcd"[(column+1+random.IntN(3))%4])).Replace(choices[random.IntN(len(choices))])
	}
	m.expect()
	for range 8 {
		running := random.IntN(2) == 0
		for range 20 {
			sql := statement()
			for random.IntN(4) == 0 {
				sql += "; " + statement()
			}
			switch _, err := app.Exec(t.Context(), sql); {
			case err == nil:
				t.Log(sql)
			case strings.Contains(err.Error(), "publi"), sqlState(err) == "40P01", sqlState(err) == "":
				t.Fatalf("%s: %v", sql, withDetail(err))
			}
			for i := random.IntN(4); running && i > 0; i-- {
				if _, err := m.step(); err != nil {
					t.Fatal(err)
				}
			}
			if !running || random.IntN(10) == 0 {
				m.stop()
			}
		}
		if random.IntN(3) > 0 {
			m.stop() // so that new tables are discovered
			m.expect()
		}
	}
	m.stop()
	m.expect()
}
