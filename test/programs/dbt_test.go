package programs

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var dbtReads = flag.Int("dbt-reads", 100, "number of fresh reads by each client of TestFreshReadsOfDbtModelsOnLambda")

// dbtProject is a pair of projects with the same models and Sabot's macros. The second builds the models in
// Postgres, in the schema expected.
type dbtProject struct {
	*servedShop
	ours, theirs string
}

func newDbtProject(s *servedShop) *dbtProject {
	p := &dbtProject{s, s.TempDir(), s.TempDir()}
	p.write("dbt_project.yml", `{name: shop, profile: shop, flags: {send_anonymous_usage_stats: false},
  models: {+materialized: table}}`)
	p.write("models/sources.yml", `sources: [{name: db, schema: public,
  tables: [{name: orders}, {name: customers}, {name: counters}]}]`)
	for dir, target := range map[string][2]string{p.ours: {s.url, "shop"}, p.theirs: {s.db.URL, "expected"}} {
		u, err := url.Parse(target[0])
		if err != nil {
			s.Fatal(err)
		}
		password, _ := u.User.Password()
		p.writeIn(dir, "profiles.yml", fmt.Sprintf(`shop: {target: dev, outputs: {dev: {type: postgres, host: %s, port: %s,
  user: %s, password: '%s', dbname: %s, schema: %s, threads: 8}}}`,
			u.Hostname(), u.Port(), u.User.Username(), password, u.Path[1:], target[1]))
		if out, err := exec.Command(built(s, "sabot"), "init", "--dbt", dir).CombinedOutput(); err != nil {
			s.Fatalf("%v: %s", err, out)
		}
	}
	return p
}

func (p *dbtProject) write(name, text string) {
	p.writeIn(p.ours, name, text)
	p.writeIn(p.theirs, name, text)
}

func (p *dbtProject) writeIn(dir, name, text string) {
	path := filepath.Join(dir, name)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		p.Error(err)
	}
}

func (p *dbtProject) try(dir string, args ...string) (string, error) {
	dbt := filepath.Join(tier.Find("SABOT_SQL_CLIENTS", ""), "dbt/bin/dbt")
	cmd := exec.CommandContext(p.Context(), dbt, append(args, "--profiles-dir", dir, "--no-use-colors")...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("dbt %s (make sql-clients installs it): %w\n%s", args[0], err, out)
	}
	return string(out), err
}

func (p *dbtProject) run(dir string, args ...string) {
	p.Helper()
	if _, err := p.try(dir, args...); err != nil {
		p.Fatal(err)
	}
}

// check builds the models in Postgres, and compares them all.
func (p *dbtProject) check(models int) {
	p.Helper()
	p.run(p.theirs, "run", "--full-refresh")
	c := p.connect()
	names, err := c.rows("select matviewname from pg_matviews")
	if err != nil || len(names) != models {
		p.Fatalf("the job has the views %v, %v; want %d", names, err, models)
	}
	c.equalsPostgres("expected", names)
}

func TestDbt(t *testing.T) {
	tier.Full(t)
	var bucket string
	p := newDbtProject(newServedShop(t, func(s *servedShop, job string) {
		bucket = s.serve()
		s.supervise("run", job, "--bucket", bucket)
	}))
	writeModels := func(amount string) {
		p.write("models/stg_orders.sql", `with orders as (select * from {{ source('db', 'orders') }})
			select id, customer, cents as `+amount+` from orders -- a comment ends the model`)
		p.write("models/spending.sql", `{{ config(materialized='table', indexes=[{'columns': ['`+amount+`']}],
			persist_docs={'relation': true, 'columns': true}, meta={'sabot': {'history': '1h'}}) }}
			select customer, sum(`+amount+`) as `+amount+` from {{ ref('stg_orders') }} group by 1`)
		p.write("models/regions.sql", `{{ config(materialized='materialized_view') }}
			select region, max(`+amount+`) as `+amount+` from {{ ref('spending') }}
			join {{ source('db', 'customers') }} on id = customer group by 1`)
	}
	writeModels("cents")
	p.write("models/region_count.sql", `{{ config(persist_docs={'relation': true}) }}
		select count(*) from {{ ref('regions') }}`)
	p.write("models/recent.sql", `{{ config(materialized='incremental') }} select id from {{ ref('stg_orders') }}
		{% if is_incremental() %} where id > (select max(id) from {{ this }}) {% endif %}`)
	p.write("models/ids.sql", "select id from {{ source('db', 'counters') }}")
	p.write("models/models.yml", `models: [
  {name: spending, description: "Each customer's total", columns: [{name: customer, description: "An id",
    data_tests: [unique, not_null, {relationships: {to: "ref('stg_orders')", field: customer}}]}]},
  {name: ids, config: {contract: {enforced: true}}, columns: [{name: id, data_type: int}]}]`)
	p.write("models/unit.yml", `unit_tests: [{name: renames, model: stg_orders,
  given: [{input: "source('db', 'orders')", rows: [{id: 1, customer: 2}]}], expect: {rows: [{id: 1, customer: 2}]}}]`)
	p.run(p.ours, "build")
	p.check(6)
	c := p.connect()
	expect := func(query string, want ...string) {
		t.Helper()
		if got, err := c.rows(query); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", query, got, err, want)
		}
	}
	expect("select obj_description('shop.spending'::regclass)", `"Each customer's total"`)
	expect("select col_description('shop.spending'::regclass, 1)", `"An id"`)

	requests := filepath.Join(bucket, "_requests", "shop")
	before, err := os.ReadFile(requests)
	p.run(p.ours, "build")
	if after, _ := os.ReadFile(requests); err != nil || !slices.Equal(before, after) {
		t.Errorf("a second run has changed the job: %v\n%s", err, after)
	}

	random := rand.New(rand.NewPCG(1, 1))
	for range 20 {
		changeOrders(p.db, random)
	}
	writeModels("amount")
	p.run(p.ours, "run")
	p.check(6)
	expect("select indexname from pg_indexes where indexname like '%dbt'", "spending_amount_dbt")
	p.run(p.ours, "docs", "generate")

	p.writeIn(p.ours, "models/ids.sql", "select id::text from {{ source('db', 'counters') }}")
	if out, _ := p.try(p.ours, "run", "--select", "ids"); !strings.Contains(out, "data type mismatch") {
		t.Errorf("for a broken contract, dbt prints %s", out)
	}
	if err := os.Remove(filepath.Join(p.ours, "macros/sabot.sql")); err != nil {
		t.Fatal(err)
	}
	if out, _ := p.try(p.ours, "run", "--select", "spending"); !strings.Contains(out, "sabot init --dbt") {
		t.Errorf("without the macros, dbt prints %s", out)
	}
}

func TestDbtBuildFailsWherePostgresDoes(t *testing.T) {
	tier.Full(t)
	p := newDbtProject(newServedShop(t, func(s *servedShop, job string) {
		s.db.Exec("create schema shop", "create table shop.keyless as select 7 as n")
		s.supervise("run", job, "--bucket", s.serve())
	}))
	p.write("seeds/rates.csv", "id,rate,name,day,ok\n1.0,0.5,it's,2026-01-02,true\n2,,,,false\n")
	p.write("seeds/empty.csv", "id\n")
	p.write("seeds/keyless.csv", "n\n1\n")
	p.write("models/staged.sql", "{{ config(materialized='view', schema='staging') }} table {{ ref('rates') }}")
	p.write("models/hooked.sql", `{{ config(post_hook=['analyze {{ this }}', 'create index on {{ this }} (id)',
		'grant select on {{ this }} to public', 'select count(*) from {{ this }}']) }} table {{ ref('staged') }}`)
	constraints := map[string]string{
		"key":     "{type: primary_key}",
		"present": "{type: not_null}",
		"small":   "{type: check, expression: n < 3}",
		"known":   `{type: foreign_key, to: "source('db', 'counters')", to_columns: [id]}`,
	}
	writeModels := func(values string) {
		for name, constraint := range constraints {
			p.write("models/"+name+".sql", "select 1.26 as x, n from (values "+values+") t(n)")
			p.write("models/"+name+".yml", fmt.Sprintf(`models: [{name: %s, config: {contract: {enforced: true}},
  columns: [{name: n, data_type: int, constraints: [%s]}, {name: x, data_type: "numeric(3, 1)"}]}]`, name, constraint))
		}
		p.write("models/ratio.sql", "select 1 / (n - 9) as n from (values "+values+") t(n)")
	}
	// This server cannot read the database itself.
	_, err := p.connect().conn.Exec(t.Context(), "create materialized view shop.captured as table counters")
	if err != nil {
		t.Fatal(err)
	}
	writeCodes := func(code string) {
		p.write("seeds/codes.csv", "code\n"+code+"\n")
		p.write("seeds/codes.yml", `seeds: [{name: codes, config: {column_types: {code: "varchar(2)"}}}]`)
		p.write("models/coded.sql", "select '"+code+"'::varchar as code")
		p.write("models/coded.yml", `models: [{name: coded, config: {contract: {enforced: true}},
  columns: [{name: code, data_type: "varchar(2)"}]}]`)
	}
	writeCodes("ab")
	writeModels("(1), (2)")
	p.run(p.ours, "build")
	p.run(p.theirs, "build")
	p.connect().equalsPostgres("expected", []string{"rates", "empty", "keyless", "hooked", "key"})
	left, err := p.connect().rows("select 1 from pg_matviews where matviewname ~ '__dbt'")
	if len(left) > 0 || err != nil {
		t.Errorf("the contracts have left %d views behind (%v)", len(left), err)
	}

	writeCodes("abc")
	writeModels("(9), (9), (null)")
	wanted := []string{"ERROR=7", "duplicate", "not-null", "check constraint", "foreign key", "by zero", "too long"}
	for _, dir := range []string{p.theirs, p.ours} {
		out, _ := p.try(dir, "build")
		for _, want := range wanted {
			if !strings.Contains(out, want) {
				t.Fatalf("the output lacks %q: %s", want, out)
			}
		}
	}
	// The failed models keep their earlier rows.
	p.connect().equalsPostgres("expected", []string{"key", "present", "small", "known", "coded", "ratio"})
}

// Nothing runs between the reads: the schedule never fires.
func TestFreshReadsOfDbtModelsOnLambda(t *testing.T) {
	tier.Full(t)
	const models, clients = 100, 8
	p := newDbtProject(newServedShop(t, onLambda))
	random := rand.New(rand.NewPCG(1, 1))
	tables := strings.NewReplacer(" orders", " {{ source('db', 'orders') }}",
		" customers", " {{ source('db', 'customers') }}")
	writeModel := func(i int) {
		var inputs []string
		if i >= 25 { // there are four layers
			inputs = slices.Repeat([]string{fmt.Sprintf("{{ ref('m%d') }}", i/25*25-1-random.IntN(25))}, 4)
		}
		p.write(fmt.Sprintf("models/m%d.sql", i), tables.Replace(randomQuery(random, inputs)))
	}
	// Each version of these two models gives the same rows.
	writeCounters := func(version int) {
		p.write("models/stg_counters.sql", fmt.Sprint("select * from {{ source('db', 'counters') }} where id > ", -version))
		p.write("models/latest.sql", "select id, max(n) as n from {{ ref('stg_counters') }} group by 1")
	}
	for i := range models - 2 {
		writeModel(i)
	}
	writeCounters(1)
	p.run(p.ours, "run")

	// Kills follow the progress of the clients, or a slow machine would never complete a turn.
	var reads atomic.Int64
	var kills, readsAtKill int64
	stopKills := repeat(20*time.Second, func() {
		if n := reads.Load(); n >= readsAtKill+5*clients {
			readsAtKill = n
			kills++
			p.kill()
		}
	})
	defer stopKills()
	version := 1
	stopEdits := repeat(30*time.Second, func() {
		i := random.IntN(models - 2)
		writeModel(i)
		version++
		writeCounters(version)
		if _, err := p.try(p.ours, "run", "--select", fmt.Sprint("m", i), "stg_counters"); err != nil && !isLeftToJob(err) {
			t.Error(err)
		}
	})
	defer stopEdits()

	var running sync.WaitGroup
	for id := range uint64(clients) {
		c, writer, random := p.connect(), p.db.For(t), rand.New(rand.NewPCG(id, 2))
		running.Go(func() {
			for n := 1; n <= *dbtReads && !t.Failed(); n++ {
				changeOrders(writer, random)
				writer.Exec(fmt.Sprintf("update counters set n = %d where id = %d", n, id))
				got, err := c.rows(fmt.Sprint("select n from latest where id = ", id))
				if err != nil || !slices.Equal(got, []string{fmt.Sprint(n)}) {
					t.Errorf("after write %d, client %d reads %v, %v", n, id, got, err)
				}
				reads.Add(1)
			}
		})
	}
	running.Wait()
	stopKills()
	edits := stopEdits()
	t.Logf("%d reads, %d runs of dbt and %d kills", reads.Load(), edits, kills)
	if edits == 0 || kills == 0 {
		t.Error("nothing has disturbed the reads")
	}
	p.check(models)
}
