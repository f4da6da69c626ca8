package clientviews

import (
	"io"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// listRelations marks the relations that need no schema. Only these appear in \d.
const listRelations = `select nspname || '.' || relname || case when pg_table_is_visible(c.oid) then '*' else '' end
	from pg_class c join pg_namespace n on n.oid = relnamespace
	where relkind <> 'i' and nspname not in ('pg_catalog', 'information_schema') order by 1`

func TestSchemas(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	const inMarts = "create materialized view marts.total as select 2 * cents as cents from total"
	c.says(inMarts, "error 3F000", "CREATE SCHEMA")
	c.do("create schema marts; create schema if not exists marts; create schema empty;" + inMarts)
	c.says("create schema marts", "error 42P06")
	c.says("create schema pg_mine", "error 42939")
	c.do("create materialized view r as table marts.total")
	c.do("create index i on r (cents); create index i on marts.total (cents)")
	s.restartWith(s.script)
	c.want(listRelations, "marts.total public.r* shop.total*")
	c.want("select count(*) from pg_namespace where nspname = 'empty'", "1")
	c.want("table total; table marts.total; table r; table public.r; table shop.r; table shop.marts.total",
		"60 120 120 120 120 120")
	c.want("set search_path = marts, public; table total;"+listRelations, "120 marts.total* public.r* shop.total")
	c.want(`set search_path = marts, shop; table "marts.total"; set search_path = marts, public`, "120")
	c.says("table empty.r", "error 42P01", "did you mean public.r")
	c.says("create or replace materialized view shop.r as select 1", "error 42P07", "public.r")
	c.says(`create materialized view shop."marts.total" as select 1`, "error 42P07")

	c.says("drop schema shop cascade", "error 42501")
	c.says("drop schema marts", "error 2BP01", "CASCADE")
	c.says("drop schema marts, empty cascade", "materialized view marts.total", "materialized view public.r")
	c.says("drop schema if exists marts", "skipping")
	c.do("begin; create schema marts; create view one as select 1; commit")
	c.want(listRelations, "marts.one* shop.total*")
}

func TestPlainViews(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews)
	c := s.connect()
	c.do(big + `; create view paid (name, cents) as select who, cents from big;
		create view twice as with paid as (select 2 * cents as cents from paid) table paid;
		create materialized view n as select sum(cents) from twice; comment on view paid is 'all'`)
	s.order(4, "cy", 40)
	c.want("select * from twice order by 1; table n; select obj_description('paid'::regclass)", "40 60 80 180 all")
	c.want("create temporary table big as select 1 as cents; select count(*) from paid; drop table big", "3")
	id := s.idOf("n")
	s.restartWith(s.script)
	c.want("select column_name from information_schema.columns where table_name = 'paid' order by 1", "cents name")
	if s.idOf("n") != id {
		t.Error("a restart has built the reader of a plain view again")
	}
	c.do("create or replace view paid as select who, cents from big where who = 'cy'")
	c.want("reset max_staleness; table n; set max_staleness = 0", "80")
	c.want("create or replace materialized view paid as table big; table n", "180")
	c.want("create or replace view paid as select 1 as cents from big; table n", "6")
	c.want("create view timed as select now() as at from big; select bool_and(at = now()) from timed", "t")

	for statement, want := range map[string]string{
		"create view v as select missing from big":                    "error 42703 at missing",
		"create view v as select * from '/etc/passwd'":                "error 42501",
		"create or replace view paid as table twice":                  "reads itself",
		"create or replace materialized view shop.big as table twice": "reads",
		"comment on column paid.missing is ''":                        "error 42703",
		"create view v (a, b, c, d) as select *, 1 from big":          "name the columns in its query",
		"create index on paid (cents)":                                "error 42809",
		"refresh materialized view paid":                              "error 42809",
		"drop materialized view paid":                                 "use DROP VIEW",
		"drop materialized view big":                                  "error 2BP01",
	} {
		c.says(statement, "error ", want)
	}

	c.says("create view pages as table clicks; table pages", "create a materialized view over it")
	c.want("create materialized view stored as table pages; table stored", "home")

	// The readers of a view that has lost a column return with that column.
	c.says("create or replace view paid as select 1 as other from big", "is set aside")
	c.says("table twice", "error 42703")
	c.want("create or replace view paid as table big; table n", "180")
	c.says("drop view paid cascade", "view public.twice", "materialized view public.n")
}

func TestPlainViewIgnoresNewColumns(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews)
	c := s.connect()
	const both = "create or replace view pairs as select distinct * from stored, plain"
	c.do(big + `; create materialized view stored as select 1 as a, 2 as b from big;
		create view plain as select 3 as c;` + both + "; create materialized view n as select count(*) from pairs")
	c.do(`create or replace materialized view stored as select cents, 2 as b, 1 as a from big;
		create or replace view plain as select 3 as c, 4 as d`)
	s.restartWith(s.script)
	c.want("table pairs; table n", "1,2,3 1")
	c.want("select count(*) from information_schema.columns where table_name = 'pairs'", "3")

	c.do(both)
	c.want("table pairs order by 1; table n", "20,2,1,3,4 30,2,1,3,4 2")
	c.do("create or replace view plain as select 5 as e;" + both)
	c.want("table pairs order by 1", "20,2,1,5 30,2,1,5")
}

func TestRenamesKeepStateAndReaders(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	c.do(big + ";" + byWho + `; create index i on big (who); comment on column big.who is 'buyer';
		create view plain as select big.id from big; create materialized view n as select count(*) from plain;
		create materialized view shop.small as select * from orders where cents < 15; create schema a`)
	ids := []uint64{s.idOf("big"), s.idOf("small"), s.idOf("by_who"), s.idOf("n")}
	wantIDs := func(views ...string) {
		t.Helper()
		for i, view := range append(views, "by_who", "n") {
			if s.idOf(view) != ids[i] {
				t.Fatalf("the view %s has been built again", view)
			}
		}
	}
	c.do(`begin; alter materialized view big rename to old; alter table small rename to big;
		alter materialized view old rename to small; commit`)
	wantIDs("small", "big")
	c.want("select id from big; select count(*) from plain; table n", "1 2 2")
	c.do(`alter materialized view small set schema a; alter schema a rename to b; alter index b.i rename to j;
		alter view plain rename to ids`)
	s.restartWith(s.script)
	s.order(4, "cy", 40)
	c.want("table n; select count(*) from by_who; select count(*) from b.small", "3 3 3")
	wantIDs("b.small", "big")
	c.want("select col_description('b.small'::regclass, 2), 'b.j'::regclass", "buyer,b.j")
	c.says("select pg_get_viewdef('ids')", "select big.id from b.small AS big")

	// The same text now means another view.
	c.do(strings.Replace(byWho, "create", "create or replace", 1))
	c.want("table by_who", "ann,10")
	c.do(`begin; alter table n rename to m; create materialized view tmp as select count(*) from ids;
		alter table tmp rename to n; commit`)
	c.want("table m; table n", "3 3")

	c.says("alter table big rename to total", "error 42P07")
	c.says("alter table big rename to clicks", "error 42P07")
	c.says("alter table total rename to mine", "belongs to the script")
	c.says("alter view big rename to mine", "use ALTER MATERIALIZED VIEW")
	c.says("alter table big set schema a", "error 3F000")
	c.says("alter table if exists missing rename to mine", "skipping")
	c.says("alter table big rename id to n", "CREATE OR REPLACE")
}

func TestDatabasesAndGrants(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	s.connect().do(`begin; create schema hr; create materialized view hr.total as select 1 as n;
		create materialized view r as select 2 as n; create view hr.shown as table r; commit`)
	const hr = "create materialized view total with (history = '1h') as select 3 as n"
	if _, err := run.Run(t.Context(), sqljob.Parse("hr.sql", hr, nil), run.Options{Store: s.store.Bucket}); err != nil {
		t.Fatal(err)
	}
	connect := func(database string, grants ...string) client {
		c := s.connect(grants...)
		c.session.Database = database
		c.do("reset max_staleness")
		return c
	}
	connect("shop").want("table total; table hr.total; table hr.hr.total", "60 1 3")
	connect("hr").want(`table total; table hr.total; table shop.hr.total; table shop."hr.total"; table shop.r`, "3 3 1 1 2")
	connect("hr").want("select datname from pg_database order by 1", "hr shop")
	connect("neither").says("table total", "error 42P01")
	connect("neither").says("create schema s", "connect with the name of a job")
	connect("shop").says("create view v as table hr.public.total", "error 0A000", `hr."total"`)

	for grants, want := range map[string]string{
		"shop.total":           "shop.total*",
		"shop.r":               "public.r*",
		"shop/hr":              "hr.total",
		"shop/hr.shown":        "",
		"shop/hr.shown shop.r": "hr.shown public.r*",
		"public public.r":      "",
		"shop.hr.total":        "", // a view of the job shop.hr
	} {
		c := connect("shop", strings.Fields(grants)...)
		c.want(listRelations, want)
		for _, name := range []string{"shop.total", "public.r", "hr.total", "hr.shown"} {
			if got := c.try("table " + name); strings.Contains(got, "error 42P01") == strings.Contains(want, name) {
				t.Errorf("with the grants %s, %s has %s", grants, name, got)
			}
		}
		c.says("alter table hr.total rename to mine", "error 42501")
	}
	connect("shop", "hr", "shop.r").want("table hr.total", "3")
	connect("shop", "shop.r").want("select nspname from pg_namespace where nspname = 'hr'", "")
	connect("shop", "shop").says("create schema mine", "create:shop")
}

func TestQueryIsOneEdit(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews)
	c := s.connect()
	query := func(text string) error {
		defer c.session.Sync()
		statements, err := session.Parse("test", text)
		for i := 0; err == nil && i < len(statements); i++ {
			err = c.session.ExecInQuery(t.Context(), statements[i], statements[i+1:], session.CSV(io.Discard))
		}
		return err
	}
	term := s.manifest().Term
	if err := query(big + "; set time zone 'UTC';" + byWho + "; comment on column big.id is ''; table by_who"); err != nil {
		t.Fatal(err)
	}
	if got := s.manifest().Term; got != term+1 {
		t.Errorf("the query has taken %d terms", got-term)
	}
	if query("drop materialized view by_who; comment on column big.missing is ''") == nil {
		t.Error("a comment on a missing column has succeeded")
	}
	if err := query("drop materialized view by_who; begin; rollback"); err != nil {
		t.Error(err)
	}
	c.hasViews("big by_who")
}

func TestPlainViewLendsNoGrants(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews)
	const hr = "create materialized view pay with (history = '1h') as select 3 as n"
	if _, err := run.Run(t.Context(), sqljob.Parse("hr.sql", hr, nil), run.Options{Store: s.store.Bucket}); err != nil {
		t.Fatal(err)
	}
	trusted, other := s.connect("create:shop", "hr.pay"), s.connect("create:shop")
	trusted.do("create view shop.direct as table hr.pay; create view shop.indirect as table direct")
	const steal = "create materialized view shop.copied as table indirect"
	other.says("table shop.indirect", "error ")
	other.says(steal, "error 42501")
	other.says("create view shop.mine as table direct", "error 42501")
	trusted.want(steal+"; table shop.copied", "3")

	// Two requests that wait for the same start.
	s.stop()
	trusted.says("reset max_staleness; create view shop.queued as table hr.pay", "warning")
	other.says("reset max_staleness; create materialized view shop.stolen as table queued", "warning")
	s.start()
	c := s.connect()
	c.want("create materialized view shop.last as select 1; table shop.queued", "3")
	c.hasViews("copied last")
}

func TestDropHeedsAllOfItsNames(t *testing.T) {
	tier.Integration(t)
	c := startShop(t, takesViews).connect()
	c.do("begin; create view a as select 1; create view b as select 2; commit")
	c.says("drop view a, staging.public.b", "error 0A000")
	c.says("alter view staging.public.a rename to c", "error 0A000")
	c.says("drop view if exists missing, a", "skipping")
	c.want(listRelations, "public.b*")
	c.do("drop view sabot.public.b")
}

// The job does not process rows while it applies a request.
func TestRenamesOfARequestAreLimited(t *testing.T) {
	r := request.Request{ID: "many"}
	script := "create schema a;create view a.v as select 1;create view a.w as select 1" +
		strings.Repeat(";alter schema a rename to b;alter schema b rename to a", 501)
	for text := range strings.SplitSeq(script, ";") {
		r.Statements = append(r.Statements, request.Statement{Text: text})
	}
	_, err := clientview.Apply(clientview.Job{Stored: &plan.Plan{}, Manifest: &pb.Manifest{Job: "shop"}}, r)
	if err == nil || !strings.Contains(err.Error(), "can rename at most") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestColumnsOfOneRelation(t *testing.T) {
	tier.Integration(t)
	c := startShop(t, takesViews+ownView).connect()
	c.do("create view shop.v as select 1 as n")
	for rest, want := range map[string]string{
		"where table_schema = 'shop' and table_name = 'v'": "n",
		"where table_name = 'v' or table_name = 'total'":   "cents n",
		"where table_name = any('{v,total}')":              "cents n",
		"c(a, table_name, b) where table_name = 'shop'":    "cents n",

		"where table_name = 'v' and exists (select 1 from information_schema.columns where table_name = 'total')": "n",
	} {
		c.want("select column_name from information_schema.columns "+rest+" order by 1", want)
	}
}
