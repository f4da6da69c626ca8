package systems

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/test/engine/plans"
	"github.com/sabot-stream/sabot/test/systems/captured"
)

var capturedPlans = flag.Int("captured-plans", 0,
	"number of random plans over PostgreSQL tables; 0 lets the tier choose")

// Random jobs over real tables and a watched folder end with PostgreSQL's own answer, through random
// transactions and migrations: in one run, in many short runs, and in a cluster with kills and rescales.
func TestCapturedPlans(t *testing.T) {
	tier.Integration(t)
	server := servertest.StartPostgres(t)
	databases := make(chan *servertest.Database, 8)
	for range cap(databases) {
		databases <- server.Database(t)
	}
	plans.Each(*runtest.FirstSeed, cmp.Or(*capturedPlans, tier.Scale(3, 8)), func(seed uint64) {
		db := <-databases
		defer func() { databases <- db }()
		for _, mode := range []string{"long", "short", "cluster"} {
			t.Run(fmt.Sprint("plan ", seed, " ", mode), func(t *testing.T) { newCapturedTrial(t, db.For(t), seed, mode).play() })
		}
	})
}

// capturedTrial is one random job and the history of its input.
type capturedTrial struct {
	*runtest.Cluster
	mode    string
	r       *rand.Rand
	db      *servertest.Database
	query   captured.Query
	history captured.History
	folder  string
	files   int
	leader  *runtest.Process // the coordinator, or the only process
	workers []*runtest.Process
	answers []string // of the query after each transaction
	mayStop bool     // a migration allows the job to ask for a resnapshot
}

func newCapturedTrial(t *testing.T, db *servertest.Database, seed uint64, mode string) *capturedTrial {
	c := &capturedTrial{mode: mode, r: rand.New(rand.NewPCG(seed, uint64(len(mode)))), db: db, folder: t.TempDir()}
	integer := arrow.PrimitiveTypes.Int64
	folder := file.Source{URL: c.folder + "/*.csv", Watch: 50 * time.Millisecond, Schema: arrow.NewSchema([]arrow.Field{
		{Name: "id", Type: integer}, {Name: "k", Type: integer}, {Name: "v", Type: integer}, {Name: "s", Type: arrow.BinaryTypes.String}}, nil)}
	query := func() captured.Query { return captured.NewQuery(seed, "meters", db.URL, db.Name, folder) }
	c.query = query()
	c.history = captured.History{Rand: c.r, Tables: c.query.Tables}
	c.db.DropSlots()
	db.Exec("drop publication if exists sabot_plain, sabot_whole, sabot_bag, sabot_parted",
		"drop schema public cascade; create schema public; create table folder (id int, k int, v int, s text)", c.history.Create())
	c.Cluster = runtest.NewRealTimeCluster(t, "Postgres", func() *sabot.Job { return query().Job })
	c.Opt.Lanes, c.Opt.Partitions = 1+c.r.IntN(3), 1+c.r.IntN(8)
	c.Opt.Rate = []int{0, 400}[c.r.IntN(2)]      // chunks of four rows split transactions
	c.Opt.Memory = []int64{0, 0, 2}[c.r.IntN(3)] // backpressure forces checkpoints inside them
	c.Opt.UntilIdle = mode == "short"
	c.Opt.NoSelfHealing = c.query.Logs // A log must get the corrections of a snapshot, and so must not be set aside.
	return c
}

func (c *capturedTrial) play() {
	c.T.Logf("%s; %d lanes, rate %d, memory %d", c.query.SQL, c.Opt.Lanes, c.Opt.Rate, c.Opt.Memory)
	c.start()
	c.converge()
	c.db.Exec(fmt.Sprintf(`create table seen (x xid8 primary key, answer text);
		create function note() returns trigger language plpgsql as $$ begin
			insert into seen values (pg_current_xact_id(), (%s)) on conflict (x) do update set answer = excluded.answer;
			return null; end $$;
		create trigger note after insert or update or delete on result execute function note()`,
		digest("select "+c.query.Columns+" from result")))
	// Each commit of the result must be the answer after some source transaction. DDL that changes rows
	// outside the log is noticed only later, so the check ends with the first that can.
	atomic := !c.query.Folder
	c.exec("select")
	for round := range 3 {
		for range 1 + c.r.IntN(4) {
			c.exec(c.history.Transaction())
			c.addFile()
			c.disturb()
		}
		if round == 1 && c.r.IntN(2) == 0 {
			sql, stops := c.history.Migration(!c.query.Logs && !c.query.Folder)
			c.exec(sql)
			c.mayStop, atomic = stops, false
		} else if round == 1 && c.r.IntN(4) == 0 {
			c.db.DropSlots()
			c.mayStop = true
		}
		c.converge()
		for _, seen := range c.db.Rows("select answer from seen") {
			if atomic && !slices.Contains(c.answers, seen) {
				c.T.Fatalf("round %d: the sink committed %q, but the query's answers were %q", round, seen, c.answers)
			}
		}
	}
}

// digest returns SQL for all rows of a query as one string, with long values abbreviated.
func digest(query string) string {
	return `select coalesce(string_agg(regexp_replace(r::text, '([xy])[xy]{9,}', '\1...') || length(r::text), ';'
		order by r::text), '') from (` + query + ") r"
}

// exec runs SQL of the application, and records the query's answer after it. Like any application, it
// repeats a transaction that loses a deadlock, as its DDL may against a snapshot.
func (c *capturedTrial) exec(sql string) {
	c.T.Log(sql)
	c.db.Transact(sql)
	c.answers = append(c.answers, c.db.Rows(digest(c.query.SQL))...)
}

// addFile adds a row to the folder, in a new file or at the end of the last one.
func (c *capturedTrial) addFile() {
	if !c.query.Folder {
		return
	}
	values := fmt.Sprintf("%d,%d,%d,", c.r.IntN(16), c.r.IntN(6), c.r.IntN(6))
	header := ""
	if c.files == 0 || c.r.IntN(2) == 0 {
		c.files, header = c.files+1, "id,k,v,s\n"
	}
	f, err := os.OpenFile(filepath.Join(c.folder, fmt.Sprint(c.files, ".csv")), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		defer f.Close()
		_, err = fmt.Fprintf(f, "%s%sf%d\n", header, values, c.files)
	}
	if err != nil {
		c.T.Fatal(err)
	}
	c.db.Exec(fmt.Sprintf("insert into folder values (%s'f%d')", values, c.files))
}

func (c *capturedTrial) start() {
	if c.mode == "cluster" {
		c.leader = c.Coordinator()
		return
	}
	p, opt := &runtest.Process{Abort: make(chan struct{}), Ended: make(chan struct{})}, c.Opt
	c.leader, opt.Store, opt.Abort = p, c.Bucket, p.Abort
	c.Wg.Go(func() {
		defer close(p.Ended)
		p.Res, p.Err = run.Run(c.Ctx, c.Job(), opt)
	})
}

// disturb kills a process or rescales the job, at a random moment after the last transaction.
func (c *capturedTrial) disturb() {
	if c.mode != "cluster" || len(c.workers) == 0 {
		return
	}
	time.Sleep(time.Duration(c.r.IntN(60)) * time.Millisecond)
	switch c.r.IntN(8) {
	case 0:
		c.leader.Kill()
		c.start()
	case 1:
		c.leader.Rescale(c.Ctx, 1+c.r.IntN(8))
	case 2, 3:
		c.workers[c.r.IntN(len(c.workers))].Kill()
	}
}

var resnapshotAdvice = regexp.MustCompile(`--resnapshot (\w+)`)

// converge waits until the sinks have PostgreSQL's answer. If the job stops, it follows the advice in the error.
func (c *capturedTrial) converge() {
	if c.mode == "short" && !c.leader.Running() {
		c.start()
	}
	tier.Wait(c.T, "the result to converge", func() bool {
		if c.Ctx.Err() != nil {
			c.T.Fatalf("the result does not converge: %s\n%s", c.difference(), c.leader.Status(c.T.Context()))
		}
		for _, p := range append([]*runtest.Process{c.leader}, c.workers...) {
			if p.Running() || p.Err == nil || errors.Is(p.Err, run.ErrAborted) {
				continue
			}
			advice := resnapshotAdvice.FindStringSubmatch(p.Err.Error())
			if advice == nil || !c.mayStop {
				c.T.Fatal(p.Err)
			}
			c.T.Log(p.Err)
			for _, p := range append(c.workers, c.leader) {
				p.Kill()
			}
			c.workers, c.Opt.Resnapshot = nil, advice[1:]
			c.start()
			c.Opt.Resnapshot = nil
			break
		}
		c.workers = slices.DeleteFunc(c.workers, func(p *runtest.Process) bool {
			return !p.Running() && (p.Err == nil || errors.Is(p.Err, run.ErrAborted))
		})
		for c.mode == "cluster" && len(c.workers) < 2 {
			c.workers = append(c.workers, c.Worker(fmt.Sprint("worker-", c.IDs.Add(1))))
		}
		if c.mode == "short" && (c.leader.Running() || c.leader.Err != nil) {
			return false
		}
		d := c.difference()
		if d != "" && c.mode == "short" {
			c.T.Fatalf("after a short run: %s", d)
		}
		return d == ""
	}, c.difference)
}

// difference describes the rows that a sink has too many or too few of.
func (c *capturedTrial) difference() string {
	sinks := map[string]string{"result": "1"}
	if c.query.Logs {
		sinks["result_log"] = "case op when 'insert' then 1 else -1 end"
	}
	if manifest := c.Manifest(); manifest == nil || !strings.Contains(fmt.Sprint(manifest.Sources), "lsn") || strings.Contains(fmt.Sprint(manifest.Sources), "copying") {
		return "the snapshot is incomplete"
	}
	for table, sign := range sinks {
		rows := c.db.Rows(fmt.Sprintf(`select id, k, v, left(s, 4), sum(sign) from (select %s, %s sign from %s
			union all select %[1]s, -1 from (%[4]s) q) d group by %[1]s having sum(sign) <> 0`, c.query.Columns, sign, table, c.query.SQL))
		if len(rows) > 0 {
			return fmt.Sprintf("%s differs in (id, k, v, s, excess) %q", table, rows)
		}
	}
	return ""
}
