package run

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sql/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// editable has the versions of each result of TestRandomEdits. The result sink is an INSERT into a keyed table.
// The view history is never edited, because the files that it reads expire.
var editable = map[string][]string{
	"totals": {
		"select k, sum(v) s from orders group by k",
		"select k, sum(v) s from orders where v > 2 and k < 5 group by k",
		"select k, sum(v) s from orders where k < 5 and v > 2 group by 1",
		"select k, max(w)::bigint s from orders group by k",
		"select o.k, count(*) s from orders o join kinds on o.k = kinds.id where weight > 1 group by 1",
	},
	"best": {
		"",
		"select k, s from totals where s > (select avg(s) from totals)",
		"select sum(s), count(*) from totals",
		"select k, n, weight from history left join kinds on k = id",
		"select id, v from orders order by v desc, id limit 3",
	},
	"sink": {
		"",
		"select k, s from totals",
		"select k, s from totals where s % 2 = 0",
		"select id, v from orders where v > 3",
		"select id, w from orders",
		"select k, sum(n)::bigint from history group by k",
	},
}

const history = "select k, count(*) n from events group by k"

// editTrial edits a SQL job while its tables change, and compares all that it shows with Postgres.
type editTrial struct {
	*capturedTrial
	versions map[string]string          // the current query of each result; empty: it is absent
	allowed  map[string]map[string]bool // the answers that each result may show
	shown    map[string][]string        // the queries whose answers it may show, in terms of the tables
	term     uint64                     // the last one before the current queries were deployed
	settled  bool                       // the first start has caught up; until then, views may be incomplete
}

// Every state that a view or a keyed sink shows is Postgres' answer to its old or its new definition, and no
// edit needs a flag. Processes are killed in the middle of builds, and further edits overtake them.
func TestRandomEdits(t *testing.T) {
	tier.Integration(t)
	server, seeds := servertest.StartPostgres(t), uint64(1)
	if tier.IsFull() {
		seeds = 7
	}
	for m, mode := range []string{"process", "short", "cluster"} {
		for i := range seeds {
			seed := uint64(m)*100 + i
			t.Run(fmt.Sprint(mode, "-", seed), func(t *testing.T) { newEditTrial(t, server.Database(t), seed, mode).play(10) })
		}
	}
}

func newEditTrial(t *testing.T, db *servertest.Database, seed uint64, mode string) *editTrial {
	c := &editTrial{capturedTrial: &capturedTrial{mode: mode, r: rand.New(rand.NewPCG(seed, 0)), db: db, folder: t.TempDir()}}
	c.versions = map[string]string{"totals": editable["totals"][0], "history": history}
	c.allowed, c.shown = map[string]map[string]bool{}, map[string][]string{}
	db.Exec(`create table orders (id int primary key, k int, v int, w int);
		create table kinds (id int primary key, weight int);
		create table events (k int);
		create table sink (k bigint primary key, s bigint);
		create table seen (x xid8 primary key, answer text);
		create function note() returns trigger language plpgsql as $$ begin
			insert into seen values (pg_current_xact_id(), (` + answer("table sink") + `))
				on conflict (x) do update set answer = excluded.answer;
			return null; end $$;
		create trigger note after insert or update or delete or truncate on sink execute function note();
		insert into orders select i, i % 7, i % 9, i % 5 from generate_series(1, 150) i;
		insert into kinds select i, i % 3 from generate_series(0, 5) i`)
	c.cluster = newCluster(t, nil)
	c.opt.Lanes, c.opt.Partitions = 1+c.r.IntN(3), 1+c.r.IntN(8)
	c.opt.Rate = []int{0, 1000}[c.r.IntN(2)]
	c.opt.Memory = []int64{0, 2}[c.r.IntN(2)] // all state is evicted, and every batch needs a checkpoint
	c.opt.UntilIdle = mode == "short"
	return c
}

func (c *editTrial) play(edits int) {
	c.addEvent()
	c.deploy()
	c.settle()
	for range edits {
		name := []string{"totals", "best", "sink"}[c.r.IntN(3)]
		c.versions[name] = editable[name][c.r.IntN(len(editable[name]))]
		c.t.Logf("%s: %s", name, c.versions[name])
		c.deploy()
		for range c.r.IntN(4) {
			c.write()
			c.supervise()
			c.disturb()
			c.observe()
		}
		if c.r.IntN(3) > 0 {
			c.settle()
			c.expire()
		}
	}
	c.settle()
}

// deploy kills all processes, and starts the job with the current queries.
func (c *editTrial) deploy() {
	for _, p := range append(c.workers, c.leader) {
		if p != nil {
			p.kill()
			c.checkExit(p)
		}
	}
	const captured = "create table %s with (connector = 'postgres', url = '${PGURL}', table = '%[1]s', create = true);\n"
	text := fmt.Sprintf(captured, "orders") + fmt.Sprintf(captured, "kinds") +
		"create table sink (k bigint primary key, s bigint) with (connector = 'postgres', url = '${PGURL}', table = 'sink', create = true);\n" +
		"create table events (k int) with (connector = 'file', url = '" + c.folder + "/*.csv', watch = '50ms');\n"
	for name, query := range c.versions {
		switch {
		case query == "":
			continue
		case name == "sink":
			text += "insert into sink " + query + ";\n"
		default:
			text += "create materialized view " + name + " as " + query + ";\n"
		}
		c.shown[name] = append(c.shown[name], c.expanded(name))
	}
	c.recordAnswers()
	job := func() *sabot.Job { return sqljob.Parse("meters.sql", text, map[string]string{"PGURL": c.db.URL}) }
	c.wg.Wait() // the killed processes read c.job
	c.workers, c.job, c.term = nil, job, c.manifest().GetTerm()
	c.start()
}

// expanded returns the query of a result in terms of the tables.
func (c *editTrial) expanded(name string) string {
	return fmt.Sprintf("with totals as (%s), history as (%s) select * from (%s) result", c.versions["totals"], history,
		c.versions[name])
}

// answer returns SQL for all rows of a query as one string.
func answer(query string) string {
	return `select 'rows' || translate(coalesce(string_agg(r::text, '' order by r::text collate "C"), ''), '(),', '[]|')
		from (` + query + ") r"
}

func (c *editTrial) recordAnswers() {
	for name, queries := range c.shown {
		if c.allowed[name] == nil {
			c.allowed[name] = map[string]bool{}
		}
		for _, query := range queries {
			c.allowed[name][c.db.Rows(answer(query))[0]] = true
		}
	}
}

// write commits a transaction over both tables.
func (c *editTrial) write() {
	c.db.Transact(fmt.Sprintf(`update orders set v = v + 1, w = %d where id %% 11 = %d; delete from orders where id = %d;
		insert into orders values (%d, %d, 5, 9) on conflict (id) do update set k = excluded.k;
		update kinds set weight = %[1]d where id = %[5]d`,
		c.r.IntN(4), c.r.IntN(11), c.r.IntN(150), c.r.IntN(300), c.r.IntN(7)))
	c.recordAnswers()
}

func (c *editTrial) addEvent() {
	c.files++
	k, path := c.r.IntN(7), filepath.Join(c.folder, fmt.Sprint(c.files))
	if err := errors.Join(os.WriteFile(path, fmt.Appendf(nil, "k\n%d\n", k), 0o600), os.Rename(path, path+".csv")); err != nil {
		c.t.Fatal(err)
	}
	c.db.Exec(fmt.Sprintf("insert into events values (%d)", k))
	c.recordAnswers()
}

// expire replaces the file that the job has read. The files and the database have no common order, so the job
// catches up before the next transaction.
func (c *editTrial) expire() {
	if err := os.Remove(filepath.Join(c.folder, fmt.Sprint(c.files, ".csv"))); err != nil {
		c.t.Fatal(err)
	}
	c.addEvent()
	c.settle()
}

func (c *editTrial) checkExit(p *process) {
	if p.err != nil && !errors.Is(p.err, ErrAborted) && (p == c.leader || c.leader.running()) {
		c.t.Fatal(p.err)
	}
}

// supervise replaces the processes that have ended.
func (c *editTrial) supervise() {
	if !c.leader.running() {
		c.checkExit(c.leader)
		c.start()
	}
	c.workers = slices.DeleteFunc(c.workers, func(p *process) bool { return !p.running() })
	for c.mode == "cluster" && len(c.workers) < 2 {
		c.workers = append(c.workers, c.worker(fmt.Sprint("worker-", c.ids.Add(1))))
	}
}

// observe checks what the results show, and returns that. A view that cannot be read yet is missing.
func (c *editTrial) observe() map[string]string {
	shown := map[string]string{"sink": c.db.Rows(answer("table sink"))[0]}
	for _, seen := range c.db.Rows("select answer from seen") {
		if !c.allowed["sink"][seen] {
			c.t.Fatalf("the sink has committed %q, which was never an answer", seen)
		}
	}
	state, err := view.Open(c.ctx, c.bucket, "meters")
	if err != nil {
		return shown // the job has not started
	}
	defer state.Close()
	views, err := state.Materialized()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, v := range views {
		rows, err := c.rowsOf(v)
		if err != nil && sabot.KindOf(err) != sabot.Retry {
			c.t.Fatal(err)
		}
		if err != nil {
			continue
		}
		shown[v.Name] = rows
		if c.settled && !c.allowed[v.Name][rows] {
			c.t.Fatalf("the view %s shows %q, but its answers were %q", v.Name, rows, slices.Sorted(maps.Keys(c.allowed[v.Name])))
		}
	}
	return shown
}

// rowsOf formats the rows of a view as answer does.
func (c *editTrial) rowsOf(v *view.Materialized) (string, error) {
	var names, rows []string
	for _, f := range v.Schema.Fields() {
		names = append(names, f.Name)
	}
	for batch, err := range v.Scan(c.ctx, names...) {
		if err != nil {
			return "", err
		}
		for row := range int(batch.NumRows()) {
			values := make([]string, batch.NumCols())
			for i, column := range batch.Columns() {
				if column.IsValid(row) {
					values[i] = view.Text(column, row)
				}
			}
			rows = append(rows, "("+strings.Join(values, ",")+")")
		}
	}
	slices.Sort(rows)
	return "rows" + strings.NewReplacer("(", "[", ")", "]", ",", "|").Replace(strings.Join(rows, "")), nil
}

// settle waits until the job runs the current queries, and each result has its answer.
func (c *editTrial) settle() {
	want, difference := map[string]string{}, ""
	for name, query := range c.versions {
		if query != "" {
			want[name] = c.db.Rows(answer(c.expanded(name)))[0]
		}
	}
	tier.Wait(c.t, "the results to settle", func() bool {
		if c.ctx.Err() != nil {
			c.t.Fatalf("%s\n%s", difference, c.stuck())
		}
		c.supervise()
		manifest := c.manifest()
		shown := c.observe()
		for name, rows := range want {
			if got, ok := shown[name]; got != rows || !ok {
				difference = fmt.Sprintf("%s has %q, want %q", name, got, rows)
				return false
			}
		}
		difference = "the job is still building " + strings.Join(checkpoint.BuildingResults(manifest), ", ")
		return manifest.GetTerm() > c.term && manifest.GetBuild() == nil
	}, func() string { return difference + "\n" + c.stuck() })
	c.settled = true
	// From now on, the views show only their current definitions.
	for name := range c.shown {
		c.shown[name] = nil
		if c.versions[name] != "" {
			c.shown[name] = []string{c.expanded(name)}
		}
		if name != "sink" {
			clear(c.allowed[name])
		}
	}
	c.recordAnswers()
}
