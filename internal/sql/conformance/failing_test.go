package conformance

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// fallible is a view with an expression that can fail. %[1]s stands for a random query with the column c0.
type fallible struct {
	view    string
	rows    string // the view without the failing rows; empty: none fail in a committed state
	failing string // counts them
}

var fallibles = []fallible{
	{view: "select 100 / (select count(*) from (%[1]s) x where x.c0 is not distinct from y.c0) from (%[1]s) y"},
	{view: "select (select x.n from (select c0, count(*) n from (%[1]s) z group by 1) x where x.c0 = y.c0) from (%[1]s) y"},
	{view: "select 100 / count(x.one) from (%[1]s) y left join (select c0, 1 one from (%[1]s) z) x " +
		"on x.c0 is not distinct from y.c0 group by y.c0"},
	// The divisor is zero only for rows that the join drops, so the random query just supplies the keys.
	{view: "select s.z from (select id, 100 / (id %% 2) z from " + tables[0] + ") s " +
		"join (select count(*) * 2 + 1 odd from (%[1]s) y group by c0) x on x.odd = s.id"},
	{
		view:    "select 100 / (count(*) %% 2) from (%[1]s) y group by c0",
		rows:    "select 100 / (count(*) %% 2) from (%[1]s) y group by c0 having count(*) %% 2 = 1",
		failing: "select count(*) from (select from (%[1]s) y group by c0 having count(*) %% 2 = 0) even",
	},
	{
		view:    "select 100 / (c0 is null)::int from (%[1]s) y",
		rows:    "select 100 from (%[1]s) y where c0 is null",
		failing: "select count(c0) from (%[1]s) y",
	},
}

// Wherever Postgres answers after each step, the job has no dead letter. Elsewhere, a view omits exactly the
// rows that fail, and its readers are told how many.
func TestRandomJobsThatCanFail(t *testing.T) {
	o, script := newOracle(t), ""
	o.inPostgres(userTypes...)
	for _, name := range tables {
		o.inPostgres("create table "+name+definition, "alter table "+name+" add id serial primary key")
		script += o.connected(name, "")
	}
	forEachSeed(o, len(fallibles), func(queries []string, steps [][]string) {
		text, folder := script, t.TempDir()
		for i, q := range queries {
			text += createView(fmt.Sprint("view", i), 1, fmt.Sprintf(fallibles[i].view, q)) + ";\n"
		}
		for n, step := range steps {
			o.inPostgres(step...)
			if err := o.runJob(text, run.Options{Bucket: folder}); err != nil {
				t.Fatalf("%s\nstep %d: %v", text, n, err)
			}
			o.checkFailures(folder, queries, n)
		}
		o.dropSlots()
	})
}

func (o *oracle) checkFailures(folder string, queries []string, step int) {
	ctx := o.t.Context()
	bucket, err := bucketurl.OpenExisting(ctx, folder)
	if err != nil {
		o.t.Fatal(err)
	}
	defer bucket.Close()
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("random")}.Read(ctx)
	if err != nil {
		o.t.Fatal(err)
	}
	current, ever := map[string]int{}, map[string]int{} // dead letters by view
	err = deadletter.Store{Bucket: bucket, Manifest: manifest}.Each(ctx, func(e deadletter.Entry) bool {
		ever[e.Operator]++
		if !e.Repaired {
			current[e.Operator]++
		}
		return true
	})
	if err != nil {
		o.t.Fatal(err)
	}
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	for i, q := range queries {
		f, name, sess, warning := fallibles[i], fmt.Sprint("view", i), db.Session(), ""
		sess.Warn = func(message string) { warning += message }
		got, rows, failing := ask(ctx, sess, "select * from random."+name), f.view, "0"
		if f.rows != "" {
			rows, failing = f.rows, o.expected(fmt.Sprintf(f.failing, q)).rows[0][0]
		} else if ever[name] > 0 {
			o.t.Errorf("%s\nhas %d dead letters after step %d", fmt.Sprintf(f.view, q), ever[name], step)
		}
		if d := difference(o.expected(fmt.Sprintf(rows, q)), got, false); d != "" {
			o.t.Errorf("%s\nin a job after step %d: %s", fmt.Sprintf(f.view, q), step, d)
		}
		warned := strings.Contains(warning, "omits "+failing+" row") && strings.HasSuffix(warning, "division by zero")
		if failing == "0" {
			warned = warning == ""
		}
		if !warned || fmt.Sprint(current[name]) != failing {
			o.t.Errorf("%s\nafter step %d: %d dead letters and the warning %q, want %s failing rows",
				fmt.Sprintf(f.view, q), step, current[name], warning, failing)
		}
	}
}

// The subquery fails for its second row, which most of these joins drop.
func TestSubqueriesAreComputedAfterTheirJoins(t *testing.T) {
	o := newOracle(t)
	o.exec("create table a (id int)")
	o.exec("create table b (id int, a int, y int)")
	o.exec("insert into a values (1), (50), (null)")
	o.exec("insert into b values (1, 1, 2), (2, 99, 0), (3, 1, 100), (4, null, 1)")
	const s = "(select id, a, 100 / y z, 'text' t from b)"
	const safe = "(select id, a, 100 / y z, 'text' t from b where y > 0)"
	for _, q := range []string{
		"select s.*, a.id from " + s + " s join a on a.id = s.a",
		"select s.*, a.id from a, " + s + " s where a.id = s.a",
		"select s.z, count(*) from a join " + s + " s on a.id = s.a join a c on c.id = a.id group by 1",
		"select s.z, u.z from " + s + " s join a on a.id = s.a join " + s + " u on u.a = a.id",
		"select * from (select id, a, z + 1 z from " + s + " s) u join a on a.id = u.a",
		"select s.z from " + s + " s where exists (select from a where a.id = s.a)",
		"select s.z from " + s + " s where not exists (select from a where a.id + 49 = s.a)",
		"select s.z, c.id from " + s + " s left join a c on c.id = s.id join a on a.id = s.a",
		"select * from " + safe + " s join a on a.id = s.z where s.t = 'text'",
		"select * from " + safe + " s left join a on a.id = s.z where s.z > 1",
		"select * from a left join " + safe + " s on a.id = s.z",
		"select * from a full join " + safe + " s on a.id = s.z",
		"with w as " + safe + " select * from w join w x on w.a = x.a join a on a.id = x.z",
	} {
		want := o.expected(q)
		if d := difference(want, ask(t.Context(), o.session, q), false); want.err != nil || d != "" {
			t.Errorf("%s\n%s %v", q, d, want.err)
		}
	}
}
