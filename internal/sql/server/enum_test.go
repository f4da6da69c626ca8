package server

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestLabelsAddedInPostgres(t *testing.T) {
	tier.Integration(t)
	db, bucket := servertest.StartPostgres(t).Database(t), mem.New()
	const counts = "view counts as select s, count(*) from source group by s;"
	const orders = "view orders as table source;"
	apply := func(statements ...string) {
		db.Exec(statements...)
		capture(t, bucket, db.URL, "create materialized "+counts+"create materialized "+orders+
			"create index on orders (s)")
	}
	apply(`create type "Stage" as enum ('new', 'paid')`, `create table source (id int primary key, s "Stage", l "Stage"[])`,
		"insert into source values (1, 'new'), (2, 'paid'), (3, 'paid')", "create "+counts, "create "+orders)
	ours := dial(t, "postgres://ann@"+serveBucket(t, bucket, "", Options{})+"?search_path=shop")
	theirs := dial(t, db.URL)
	compare := func(query, want string) {
		t.Helper()
		expect(t, theirs, query, want)
		expect(t, ours, query, want)
	}
	compare("prepare p as select count from counts where s = $1; execute p('new'); execute p('paid')", "2")

	apply(`alter type "Stage" add value 'late' before 'paid'`, `alter type "Stage" add value 'draft' before 'new'`,
		"update source set s = 'late', l = '{draft}' where id = 3")
	apply("insert into source values (4, 'late')")
	compare("select enumlabel from pg_enum order by enumsortorder", "draft new late paid")
	compare(`select enum_range(null::"Stage")`, "{draft,new,late,paid}")
	compare(`select * from jsonb_to_record('{"s": "late"}') as r(s "Stage")`, "late")
	compare(`select array['paid', 'late']::public."Stage"[]`, "{paid,late}")
	compare(`prepare c as select $1::"Stage" < 'new'; execute c('draft')`, "t")
	compare(`select null::stages`, "42704")
	compare("select id from orders where s <= 'late' order by s, id", "1 3 4")
	compare("select count from counts where s in ('late', 'draft')", "2")
	compare("execute p('late')", "2")
	compare("execute p('nope')", "22P02")
}
