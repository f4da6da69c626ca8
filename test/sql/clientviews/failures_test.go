package clientviews

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// deep counts down from the cents of each order, and so fails once an order has more than 35.
const deep = `create or replace materialized view shop.deep with (max_depth = 40) as
	with recursive r(n) as (select cents from orders union all select n - 1 from r where n > 0) select count(*) from r`

func TestFailedFirstBuildIsUndone(t *testing.T) {
	for name, script := range map[string]string{"empty job": takesViews, "beside a view": takesViews + ownView} {
		t.Run(name, func(t *testing.T) {
			s := startShop(t, script)
			c := s.connect()
			tooDeep := strings.Replace(deep, "40", "5", 1)
			c.says("begin;"+big+";"+tooDeep+"; commit", "error 22000", "the statement is undone", "max_depth")
			c.want("select count(*) from pg_matviews where matviewname <> 'total'", "0")

			c.says("create materialized view shop.v as select 1 / (cents - 10) from orders", "the statement is undone")
			c.do(deep)
			c.says(tooDeep, "the statement is undone")
			s.order(1, "ann", 11)
			c.want("table shop.deep", "64")
		})
	}
}

func TestLaterFailureSetsAViewAside(t *testing.T) {
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	c.do(deep + "; create materialized view shop.reader as table deep")
	s.order(4, "cy", 100)
	c.want("table shop.total", "160")
	c.says("refresh materialized view shop.reader", "error 55000", "max_depth")
	c.says("reset max_staleness; table shop.deep; set max_staleness = 0", "63", "has failed")
	c.says("select error from sabot_views where name = 'deep'", "max_depth")
	c.says("create materialized view shop.v as table deep", `"deep", which has failed`)
	c.says("drop materialized view shop.deep", "error 2BP01")

	// Files may have been deleted meanwhile, so no restart builds it again, and a client must accept that.
	s.restartWith(s.script + "create materialized view other as select 1 as n")
	c.says("table shop.deep", "error 55000")
	deeper := strings.Replace(deep, "40", "200", 1)
	c.says(deeper, "SET allow_state_loss = on")
	c.do("set allow_state_loss = on;" + deeper + "; create or replace materialized view shop.reader as table deep")
	c.want("table shop.reader", "164")
}

func TestViewThatNoLongerCompiles(t *testing.T) {
	const base = takesViews + "create materialized view base as select who, cents from orders;"
	s := startShop(t, base)
	c := s.connect()
	c.do(`create materialized view shop.a as select who, cents from base;
		create materialized view shop.b as select who, sum(cents) as cents from a group by 1;
		create materialized view shop.c as select max(cents) from b`)

	c.says("create or replace materialized view shop.a as select who as name, cents from base",
		`view shop.b is set aside, and keeps its last rows: there is no column "who"`, "view shop.c is set aside")
	c.says("reset max_staleness; table shop.c; set max_staleness = 0", "40", "has failed")
	s.order(4, "bob", 100)
	c.do("create or replace materialized view shop.b as select name, sum(cents) as cents from a group by 1")
	c.want("table shop.c", "120")

	s.script = strings.Replace(base, "who,", "id,", 1)
	s.stop()
	var notices []string
	err := s.runOnce(func(o *run.Options) { o.Notice = func(text string) { notices = append(notices, text) } })
	const notice = `  removed: "a": it no longer compiles, and is set aside: there is no column "who"`
	if err == nil || !slices.Contains(notices, notice) {
		t.Errorf("a short run with failed views ends with %v, and says %q", err, notices)
	}
	s.start()
	c.says("table shop.c", "error 55000")
	c.want("select count(*) from shop.base", "4")
	s.restartWith(base)
	c.want("table shop.c", "120")

	s.restartWith(takesViews)
	c.says("drop materialized view shop.a cascade", "shop.b", "shop.c")
	c.hasViews("")
}

func TestBadInputOfAClientViewCanBeCorrected(t *testing.T) {
	s := newShop(t, takesViews+ownView)
	c := s.connectWhileStopped()
	c.createOverExpiredClicks("select count(*) from clicks")
	badFile := s.write("clicks", strings.Repeat("not JSON\n", 2000))
	if err := s.runOnce(nil); err == nil || !strings.Contains(err.Error(), "are bad") {
		t.Fatalf("the run has ended with %v, want it to stop at the bad records", err)
	}
	s.must(os.WriteFile(badFile, []byte(noPage+"\n"), 0o600))
	s.order(4, "cy", 40)
	s.mustRunOnce()
	c.want("table shop.n; table shop.total", "3 100")
}

// runaway joins 300 rows with themselves four times.
const runaway = `create materialized view shop.v as with n as (select id from orders) select count(*)
	from n a, n b, n c, n d where (a.id + b.id + c.id + d.id) % 7 = 0`

func startLargeShop(t *testing.T) *shop {
	t.Parallel()
	s := startShop(t, takesViews+ownView)
	for id := 4; id <= 300; id++ {
		s.order(id, "cy", 0)
	}
	s.connect().want("select count(*) > 0 from shop.total", "t")
	return s
}

func TestRunawayViewCanBeDropped(t *testing.T) {
	tier.Full(t)
	s := startLargeShop(t)
	ended := make(chan string)
	go func() { ended <- s.connect().try(runaway) }()
	s.await("the build begins", func() bool { return s.idOf("v") != 0 })
	s.order(1, "ann", 20)
	c := s.connect()
	// The first steps of the backfill are short enough to let a checkpoint pass.
	got := c.try("set statement_timeout = '3s'; table shop.total")
	if got != "70" && !strings.Contains(got, "v is being built") {
		t.Errorf("got %s, want the new total, or a timeout that names the build", got)
	}
	c.do("reset statement_timeout; drop materialized view shop.v")
	<-ended
	c.want("table shop.total", "70")
}

func TestRunawayViewIsUndone(t *testing.T) {
	tier.Full(t)
	s := startLargeShop(t)
	statements, _ := session.Parse("test", runaway)
	err := s.db.ClientSession().Exec(t.Context(), statements[0], session.CSV(io.Discard))
	if err == nil || !strings.Contains(err.Error(), "has held up the job's other results") {
		t.Fatalf("got %v", err)
	}
	s.order(1, "ann", 20)
	s.connect().want("table shop.total", "70")
}

func TestDroppedViewOfAnotherJob(t *testing.T) {
	s := startShop(t, takesViews+ownView)
	folder := t.TempDir()
	runOther := func(view string) {
		t.Helper()
		script := fmt.Sprintf(`create table t (n int) with (connector = 'file', url = '%s/*.csv', watch = '1h');
			create materialized view %s with (history = '1h') as select count(*) from t`, folder, view)
		o := run.Options{Store: s.store.Bucket, UntilIdle: true, AllowStateLoss: true}
		if _, err := run.Run(t.Context(), sqljob.Parse("hr.sql", script, nil), o); err != nil {
			t.Fatal(err)
		}
	}
	runOther("pay")
	c := s.connect()
	c.do("create materialized view shop.v as table hr.pay")
	runOther("wages")
	s.await("the view fails", func() bool { return checkpoint.RecordOfView(s.manifest(), "v").Failure != nil })
	s.order(4, "cy", 40)
	c.want("table shop.total", "100")

	// The view has read the table through a twin, which the job no longer has.
	if cause := checkpoint.RecordOfView(s.manifest(), "v").Failure.Error; strings.Contains(cause, "hr-pay.2") {
		t.Errorf("the error names the twin instead of its table: %s", cause)
	}
	runOther("pay")
	s.repair(request.Request{Resnapshot: []string{"hr-pay"}}, "The job has carried it out")
	if failure := checkpoint.RecordOfView(s.manifest(), "v").Failure; failure != nil {
		t.Errorf("the view is still set aside: %v", failure)
	}
}

func TestCanceledStatementIsNeverApplied(t *testing.T) {
	s := startShop(t, takesViews)
	s.stop()
	statements, _ := session.Parse("test", big)
	// The job has no lease, so only the cancellation can end the statement early.
	ctx, cancel := context.WithCancel(t.Context())
	bucket := onPut{s.store.Bucket, cancel}
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	err := db.ClientSession().Exec(ctx, statements[0], session.CSV(&strings.Builder{}))
	if err == nil || !strings.Contains(err.Error(), "will undo it") {
		t.Errorf("got %v", err)
	}
	s.start()
	s.await("both requests are settled", func() bool { return s.manifest().Instance.LastRequest == 2 })
	s.connect().hasViews("")
}

func TestAnEditOutlastsTheRequestOfThePage(t *testing.T) {
	s := newShop(t, takesViews)
	s.mustRunOnce()
	ctx, cancel := context.WithCancel(t.Context())
	_, err := session.QueryJob(ctx, view.Query{Bucket: onPut{s.store.Bucket, cancel}, Job: "shop", Text: big, Edit: true})
	if err == nil || !strings.Contains(err.Error(), "carries it out all the same") {
		t.Errorf("got %v", err)
	}
	s.mustRunOnce()
	s.connect().hasViews("big")
}

func TestRestoreRepeatsNoRequest(t *testing.T) {
	s := startShop(t, takesViews)
	c := s.connect()
	c.do(big)
	s.stop()
	offline := savepoint.Offline{Bucket: s.store.Bucket, Job: "shop", Clock: clock.Real()}
	if err := offline.Create(t.Context(), "a", "before"); err != nil {
		t.Fatal(err)
	}
	s.start()
	c.do("drop materialized view shop.big")
	s.stop()
	if _, _, err := offline.Restore(t.Context(), "before"); err != nil {
		t.Fatal(err)
	}
	s.start()
	c.do(byWho)
	c.want("select * from shop.by_who order by 1", "ann,30 bob,20")
}

// put writes requests straight to the job's object, as a hijacked server could.
func (s *shop) put(requests ...request.Request) {
	body, _ := json.Marshal(requests)
	if err := s.store.Bucket.Put(s.Context(), s.store.Paths.Requests(), body); err != nil {
		s.Fatal(err)
	}
}

func statements(number int, texts ...string) request.Request {
	r := request.Request{Number: uint64(number), ID: fmt.Sprint("r", number)}
	for _, text := range texts {
		r.Statements = append(r.Statements, request.Statement{Text: text})
	}
	return r
}

func TestHostileRequests(t *testing.T) {
	t.Setenv("HIDDEN", "swordfish")
	var calls atomic.Int64
	host := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	defer host.Close()
	s := newShop(t, takesViews+ownView)
	s.mustRunOnce()
	file := s.write("private", `{"secret": "swordfish"}`)
	const create = "create materialized view v as "
	var requests []request.Request
	for _, text := range []string{
		create + "select * from '" + file + "'",
		create + "select * from '" + host.URL + "/a.csv'",
		create + "select * from read_json('" + file + "')",
		create + "select * from tumble('" + file + "', ts, interval '1 day')",
		create + `table "../shop".total`,
		create + `table "` + host.URL + `".v`,
		create + "select 1; create table t (a int) with (connector = 'file', url = '" + file + "')",
		create + "select " + strings.Repeat("a + a as a from (select ", 1200) + "id as a from orders" +
			strings.Repeat(") t", 1200),
		create + "select " + strings.Repeat("(", 100000),
		create + "select " + strings.Repeat("1 + ", 50000) + "1",
		create + "select $1",
		"create materialized view other.v as select 1",
		"create or replace materialized view total as select 1",
		"drop materialized view total cascade",
		"create table t (a int) with (connector = 'file', url = '" + file + "')",
		"create function f() returns int language plpython3u as $$return 1$$",
		"create mirror m from (connector = 'postgres', url = '" + host.URL + "')",
		"insert into clicks select '${HIDDEN}'",
		"set dead_letters = '" + host.URL + "'",
		"",
	} {
		requests = append(requests, statements(len(requests)+1, text))
	}
	badZone := statements(len(requests)+1, create+"select 1")
	badZone.Statements[0].Zone = "../../" + file
	requests = append(requests, badZone)
	refused := len(requests)
	requests = append(requests, statements(refused+1, create+"select '${HIDDEN}' as text from total"),
		statements(1<<62, "drop materialized view v"))
	s.put(requests...)
	s.order(4, "cy", 40)
	s.mustRunOnce()

	for _, r := range requests[:refused] {
		if o := request.Clients.OutcomeOf(s.manifest(), r.ID); o.GetRefusal() == "" {
			t.Errorf("%.100s: the outcome is %+v", r.Statements[0].Text, o)
		}
	}
	c := s.connect()
	c.want("reset max_staleness; table shop.total; table shop.v", "100 ${HIDDEN}")
	if calls.Load() > 0 || strings.Contains(string(s.manifest().Plan), "swordfish") {
		t.Errorf("the job has made %d calls, or stored a secret", calls.Load())
	}

	for _, garbage := range []string{"", "{", `[{"number": -1}]`, strings.Repeat(" ", 9<<20)} {
		if err := s.store.Bucket.Put(t.Context(), s.store.Paths.Requests(), []byte(garbage)); err != nil {
			t.Fatal(err)
		}
		s.mustRunOnce()
	}
	s.start()
	c.do(big)
}

func TestRequestThatKillsItsProcesses(t *testing.T) {
	s := newShop(t, takesViews)
	s.mustRunOnce()
	s.put(statements(1, big), statements(2, "create materialized view v as select 1 as n"))
	err := s.store.Bucket.Put(t.Context(), s.store.Paths.Attempts(), []byte(`{"request": "r1", "count": 3}`))
	if err != nil {
		t.Fatal(err)
	}
	s.mustRunOnce()
	o := request.Clients.OutcomeOf(s.manifest(), "r1")
	if o.GetRefusal() == "" || checkpoint.RecordOfView(s.manifest(), "v") == nil {
		t.Errorf("the outcome is %+v, and the views are %v", o, s.manifest().Results)
	}
}

func TestRequestsOfADeletedJob(t *testing.T) {
	s := newShop(t, takesViews)
	s.put(statements(1, big))
	s.start()
	c := s.connect()
	c.do("create materialized view shop.v as select 1 as n")
	c.hasViews("v")
}

func TestLastRowsOfAFailedViewKeepTheirOmissions(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews)
	c := s.connect()
	c.do("create materialized view shop.a as select cents from orders")
	c.do("create materialized view shop.b as select 1 / cents from a")
	s.order(4, "eve", 0)
	c.says("table shop.b", "omits 1 row")
	c.says("create or replace materialized view shop.a as select who from orders", "shop.b is set aside")
	c.says("reset max_staleness; table shop.b", "has failed", "omits 1 row")
}

func TestFollowersOfAFailedViewWarnTheirReaders(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews)
	c := s.connect()
	c.do("create materialized view shop.a as select cents from orders")
	c.do("create materialized view shop.b with (history = '1h') as select sum(cents) from a; reset max_staleness")
	const script = `create table b with (connector = 'view', job = 'shop', view = 'b', poll = '10ms');
		create materialized view v as table b`
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		o := run.Options{Store: s.store.Bucket, Lanes: 1, Checkpoint: 10 * time.Millisecond}
		_, err := run.Run(t.Context(), sqljob.Parse("f.sql", script, nil), o)
		if t.Context().Err() == nil {
			t.Errorf("the follower has ended with %v", err)
		}
	}()
	s.await("the follower has the rows", func() bool { return c.try("table f.v") == "60" })
	c.says("create or replace materialized view shop.a as select who from orders", "shop.b is set aside")
	s.await("its readers are warned", func() bool { return strings.Contains(c.try("table f.v"), "may omit rows") })
	c.try("create or replace materialized view shop.a as select cents from orders")
	s.await("the warning ends", func() bool { return c.try("table f.v") == "60" })
}

// The view compiles against the recorded columns of its table, but the source has lost one of them.
func TestAViewThatDoesNotFitItsSourceIsSetAside(t *testing.T) {
	tier.Integration(t)
	s := newShop(t, takesViews+ownView)
	s.write("notes", `{"a": "x", "b": "y"}`)
	s.script += "create table notes with (connector = 'file', url = '" + s.folder + "/notes-*.jsonl', watch = '1h');"
	s.start()
	c := s.connect()
	c.do("create materialized view shop.a as select a from notes; create materialized view shop.b as select b from notes")
	s.stop()

	manifest, version, err := s.store.Read(s.Context())
	s.must(err)
	manifest = checkpoint.TakeOver(manifest)
	for _, source := range manifest.Sources {
		if strings.HasPrefix(source.Name, "notes") {
			schema, err := schemacodec.Decode(source.Schema)
			s.must(err)
			source.Schema = schemacodec.Encode(arrow.NewSchema(schema.Fields()[:1], nil))
		}
	}
	_, err = s.store.Commit(s.Context(), manifest, version)
	s.must(err)

	// The view reads a stream, so its state needs consent. A short run reports its failed views.
	err = s.runOnce(func(o *run.Options) { o.AllowStateLoss = true })
	if failed := checkpoint.FailedResults(s.manifest()); len(failed) != 1 || failed[0].Name != "b" {
		t.Fatalf("got the failed results %v after %v", failed, err)
	}
	s.start()
	c.want("table shop.total; table shop.a", "60 x")
}

// In a dbt run, most models are unchanged. If each became a request, it would make a request of the next.
func TestOnlyAPendingChangeMakesARequestOfAStatementWithoutEffect(t *testing.T) {
	const harmless = "drop materialized view if exists shop.nothing"
	s := newShop(t, takesViews)
	s.mustRunOnce()
	c := s.connect()
	c.do("reset max_staleness")
	for pending, want := range map[string]int{harmless: 1, "create materialized view nothing as select 1 as n": 2} {
		s.put(statements(1, pending))
		printed := c.try(harmless)
		if requests, err := request.Clients.Read(t.Context(), s.store); err != nil || len(requests) != want {
			t.Errorf("after %q, there are %d requests, want %d: %v %s", pending, len(requests), want, err, printed)
		}
	}
}
