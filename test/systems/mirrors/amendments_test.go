package mirrors

import (
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
)

// testUnusedChanges migrates a database right before statements that depend on the migration.
func testUnusedChanges(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "")
	r.start()
	defer r.job.Kill()
	r.create("select sum(abs(cents)) from orders")
	r.connectServer()
	term := func() uint64 {
		manifest, _, err := r.store().Read(r.Ctx)
		if err != nil {
			t.Fatal(err)
		}
		return uint64(manifest.Term)
	}
	first := term()

	r.from.Exec("create table notes (id int primary key); insert into notes values (1)")
	r.send("create view meters.narrow as select * from notes")
	r.from.Exec("alter table notes add body text default 'new'")
	r.send("create view meters.wide as select * from notes")
	r.from.Exec("create function twice(int) returns int return 2 * $1")
	r.send("create view meters.doubled as select twice(count::int) from meters.script")
	r.expect("select * from meters.narrow, meters.wide", "1,1,new")
	r.expect("table meters.doubled", "4")
	r.from.Exec("create view unused as select id from notes")
	r.expectError("create materialized view meters.typo as select cnts from orders", "cnts")
	r.expect("select viewname from pg_views where schemaname = 'public'", "unused")

	// A fresh read also follows the definitions that no result uses.
	const fresh = "set max_staleness = 0;"
	r.from.Exec("create or replace function twice(int) returns int return 20 * $1")
	r.expect(fresh+"table meters.doubled", "40")
	r.from.Exec("create or replace function twice(int) returns int return 200 * $1")
	r.expect(fresh+"select twice(count::int) from meters.script", "400")
	r.from.Exec(`alter function twice rename to "times$n"`)
	r.expect(fresh+"table meters.doubled", "400")
	for i, query := range []string{
		"table meters.doubled",
		`select "times$n"(count::int) from meters.script`,
		`create temporary view own as select "times$n"(count::int) from meters.script;` + fresh + "table own",
		`create temporary function own(int) returns int return "times$n"($1);` + fresh +
			"select own(count::int) from meters.script",
	} {
		r.from.Exec(fmt.Sprintf(`create or replace function "times$n"(int) returns int return %d`, i))
		r.expect(fresh+query, fmt.Sprint(i))
	}
	r.from.Exec("create or replace view unused as select -id as id from notes")
	r.expect(fresh+"table unused", "-1")
	r.from.Exec(`create table others (id int primary key); insert into others values (7);
		alter table notes rename to swapped; alter table others rename to notes`)
	r.expect(fresh+"table meters.narrow", "1")
	r.from.Exec("drop table notes; alter table swapped rename to notes")
	r.expect(fresh+"table meters.narrow", "1")
	if now := term(); now != first {
		t.Errorf("changes that no result uses have ended %d terms", now-first)
	}

	// The next start agrees with the amended plan, and captures the new table.
	r.send("create materialized view meters.kept as table meters.wide")
	r.from.Exec("update notes set body = 'newer'")
	r.expect("set max_staleness = 0; table meters.kept", "1,newer")
	r.awaitEqual()
}

// A table that cannot be copied changes no dataflow, but is a failed result that the status must show.
func testDeclinedTableOfARunningMirror(t *testing.T, server *servertest.Postgres) {
	r := newMirrorRig(t, server)
	r.create("app.a")
	job := r.background(run.Run)
	r.await(func() string { return r.differs("app.a") }, job)
	r.from.Exec("create unlogged table app.b (id int primary key)")
	r.await(func() string {
		if len(checkpoint.FailedResults(r.Manifest())) == 0 {
			return "no result has failed"
		}
		return ""
	}, job)
	r.expectProblem("app.b", "logged")
	job.Kill()
}

// condition is how a database appears through a proxy.
type condition int

const (
	healthy condition = iota
	silent            // its answers are held back
	down              // its connections fail
)

// outage gives all connections of a proxy one condition.
type outage struct {
	changed   *sync.Cond
	condition condition
}

func (o *outage) set(c condition) {
	o.changed.L.Lock()
	defer o.changed.L.Unlock()
	o.condition = c
	o.changed.Broadcast()
}

// answersDuring passes on the answers of a database as far as an outage permits.
type answersDuring struct {
	*outage
	answers io.Reader
}

func (a answersDuring) Read(b []byte) (int, error) {
	n, err := a.answers.Read(b)
	a.changed.L.Lock()
	defer a.changed.L.Unlock()
	for a.condition == silent {
		a.changed.Wait()
	}
	if a.condition == down {
		return 0, io.EOF
	}
	return n, err
}

func testStatementsWhileTheDatabaseIsSilent(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "")
	database := &outage{changed: sync.NewCond(new(sync.Mutex))}
	address, err := url.Parse(r.from.URL)
	if err != nil {
		t.Fatal(err)
	}
	address.Host = proxy.To(t, address.Host, func(requests, answers io.Reader) (io.Reader, io.Reader) {
		return requests, answersDuring{database, answers}
	}).Addr
	r.mirror = strings.Replace(r.mirror, r.from.URL, address.String(), 1)
	r.Opt.Notice = func(text string) {
		if strings.Contains(text, `mirror "db" cannot be reached`) { // The start that follows must not ask again.
			database.set(silent)
		}
	}
	r.start()
	defer r.job.Kill()
	defer database.set(healthy)
	r.send(`create materialized view meters.dropped as table orders; create materialized view meters.kept as table orders;
		create view meters.plain as table meters.kept`)
	submit := func(text string) request.Request {
		return r.submit(request.Action{Statements: []request.Statement{{Text: text, IsDefaultPath: true}}})
	}
	const impatient = "set statement_timeout = '25s';" // The job waits for silence.Limit.

	database.set(silent)
	waiting := []request.Request{
		submit("create view meters.typo as select cnts from orders"),
		submit("drop materialized view meters.dropped"),
		submit("create view meters.later as select abs(count) from meters.script"),
		submit("comment on view meters.later is 'it needs the previous request'"),
	}
	r.send(impatient + "comment on materialized view meters.kept is 'it is read along with them'")
	r.send(impatient + "drop view meters.plain")
	canceled := submit("drop materialized view meters.kept")
	r.submit(request.Action{Cancel: canceled.ID})
	r.Wait(r.job, "the cancellation", func(m *pb.Manifest) bool { return request.Clients.IsSettled(m, canceled) })
	for _, w := range waiting {
		if request.Clients.IsSettled(r.Manifest(), w) {
			t.Errorf("%s has not waited for the listing", w.Statements[0].Text)
		}
	}

	database.set(down)
	r.send(impatient + "comment on view meters.later is 'last'")
	r.expect(`select relname, obj_description(oid) from pg_class
		where relname in ('dropped', 'kept', 'plain', 'typo', 'later')`, "kept,it is read along with them later,last")
}
