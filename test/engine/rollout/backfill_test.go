package rollout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

const latest = "d: {from: in, dedupe: {by: [k], keep: last}}; "

func TestNewLogStartsWithCurrentRows(t *testing.T) {
	for name, c := range map[string]struct{ operators, want string }{
		"aggregate": {"z: {from: in, key_by: [k], aggregate: {a: sum(n)}}", "a,3+ b,5+ | a,3- a,12+"},
		"global":    {latest + "z: {from: d, aggregate: {a: min(n)}}", "2+ | 2- 5+"},
		"dedupe":    {latest + "z: {from: d, filter: n < 9, select: [k, n]}", "a,2+ b,5+ | a,2-"},
		"top": {"t: {from: in, key_by: [k], top: {n: 2, by: [n desc]}}; z: {from: t, select: [k, n]}",
			"a,1+ a,2+ b,5+ | a,1- a,9+"},
		"over": {"o: {from: in, key_by: [k], over: {changelog: true}, aggregate: {t: sum(n)}}; " +
			"z: {from: o, select: [k, t]}", "a,1+ a,3+ b,5+ | a,12+"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, job(c.operators, changes))
			r.run("a,1,10,1", "a,2,20,2", "b,5,30,3")
			r.edit("sinks:\n", "sinks:\n  copy: {from: z, file: {url: DIR/copy, format: csv, changes: true}}\n")
			current, changes, _ := strings.Cut(c.want, " | ")
			r.run()
			r.expect("copy", current)
			r.run("a,9,1,4")
			r.expect("copy", changes)
			r.edit("  copy:", "  renamed:")
			r.run()
			r.expect("copy", "")
		})
	}
}

// refused checks that a start fails with an error that contains text.
func (r *rig) refused(text string) {
	r.Helper()
	if _, err := r.start(run.Options{}); err == nil || !strings.Contains(err.Error(), text) {
		r.Fatalf("got %v, want an error with %q\n%s", err, text, r.notices)
	}
}

func TestLogThatMissedChangesIsRefused(t *testing.T) {
	const sink = "  copy: {from: z, file: {url: DIR/copy, format: csv, changes: true}}\n"
	r := newRig(t, job("z: {from: in, key_by: [k], aggregate: {a: count()}}; "+
		"y: {from: in, key_by: [k], aggregate: {a: sum(m)}}",
		changes)+"  other: {from: y, file: {url: DIR/other, format: csv, changes: true}}\n")
	without := r.Text
	r.Text += sink
	r.run("a,1,0,1", "b,1,0,1")
	r.edit("  copy: {from: z", "  renamed: {from: y")
	r.refused(`"renamed": rows that it has published may stay`)
	r.Text = without
	r.run("a,1,0,2")
	r.Text += sink
	r.refused("has missed the changes")
	r.edit("  copy:", "  renamed:")
	r.refused("has missed the changes")

	r.expect("copy", "a,1+ b,1+") // this empties the folder
	_, err := r.start(run.Options{AllowStateLoss: true})
	r.Check(err)
	r.run("b,1,0,3")
	r.expect("copy", "a,2+ b,1+ b,1- b,2+")
}

func TestSecondLogInAFolderStartsWithCurrentRows(t *testing.T) {
	r := newRig(t, job("z: {from: in, key_by: [k], aggregate: {a: count()}}", changes))
	r.run("a,1,0,1")
	r.expect("out", "a,1+")
	r.Text += "  copy: {from: z, " + changes + "}\n"
	r.run()
	r.expect("out", "a,1+")
}

func TestFinalResultGainsAColumn(t *testing.T) {
	r := newRig(t, job(latest+"z: {from: d, key_by: [m], aggregate: {a: sum(n)}}",
		"file: {url: DIR/out, format: csv, final: true}"))
	r.run("a,1,10,1", "b,2,10,2", "c,5,30,3")
	r.edit("{a:", "{c: count(), a:",
		"sinks:\n", "sinks:\n  copy: {from: z, file: {url: DIR/copy, format: csv, final: true}}\n")
	r.run("a,9,10,4")
	r.edit(" watch: 1s,", "")
	_, err := r.startWith(run.Run, run.Options{})
	r.Check(err)
	r.expect("out", "10,2,11 30,1,5")
	r.expect("copy", "10,2,11 30,1,5")
}

// The scan takes several steps, and one key spans several batches.
func TestLargeResultIsScanned(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, job("o: {from: in, key_by: [m], over: {changelog: true, by: [n]}, aggregate: {t: count()}}; "+
		"z: {from: o, filter: t = 2 or t = 40000, select: [t]}", changes))
	var rows []string
	for i := range 140_000 {
		rows = append(rows, fmt.Sprintf("a,%d,%d,1", i, min(i/2, 50_000)))
	}
	r.run(rows...)
	r.edit("sinks:\n", "sinks:\n  copy: {from: z, file: {url: DIR/copy, format: csv, changes: true}}\n")
	r.run()
	r.expect("copy", strings.Repeat("2+ ", 50_001)+"40000+")
}

// database is a Postgres server for one test.
type database struct {
	r   *rig
	url string
	db  *pgx.Conn
}

func newDatabase(r *rig) database {
	url := servertest.StartPostgres(r.T).URL("postgres")
	db, err := pgx.Connect(r.Context(), url)
	r.Check(err)
	r.Cleanup(func() { db.Close(r.Context()) })
	r.edit("PGURL", url)
	return database{r, url, db}
}

func (d database) exec(sql string) {
	d.r.Helper()
	_, err := d.db.Exec(d.r.Context(), sql)
	d.r.Check(err)
}

func (d database) expect(table, want string) {
	d.r.Helper()
	var got string
	d.r.Check(d.db.QueryRow(d.r.Context(), "select string_agg(t::text, '' order by k) from "+table+" t").Scan(&got))
	if got != want {
		d.r.Errorf("%s: got %s, want %s\n%s", table, got, want, d.r.notices)
	}
}

const totals = "postgres: {url: 'PGURL', table: totals, key: [k], create: true}"

func TestTableGetsUnchangedRows(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, job("g: {from: in, key_by: [k], aggregate: {a: sum(n)}}; z: {from: g, add: {b: a * 2}}", totals))
	db := newDatabase(r)
	r.run("a,1,10,1", "b,5,30,3")
	r.edit(", add: {b: a * 2}", ", select: [k, a]")
	r.run("a,1,10,4")
	r.edit(", select: [k, a]", ", add: {b: a * 3}",
		"sinks:\n", "sinks:\n  copy: {from: z, postgres: {url: '"+db.url+"', table: more, key: [k], create: true}}\n")
	r.run()
	db.expect("totals", "(a,2,6)(b,5,15)")
	db.expect("more", "(a,2,6)(b,5,15)")
	r.edit("table: more", "table: moved")
	r.run()
	db.expect("moved", "(a,2,6)(b,5,15)")
	r.edit("table: moved", "table: more")
	r.refused("has missed the changes")
}

func TestCapturedTableNeedsNoFlag(t *testing.T) {
	tier.Integration(t)
	for name, c := range map[string]struct{ operator, from, to, want string }{
		"copy":      {"select: [k, n]", "[k, n]", "[k, n, m]", "(a,2,10)(b,5,30)"},
		"aggregate": {"key_by: [k], aggregate: {a: sum(n)}", "{a:", "{b: max(m), a:", "(a,2,10)(b,5,30)"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "sources:\n  in: {postgres: {url: 'PGURL', table: events, create: true}}\n"+
				"operators:\n  z: {from: in, "+c.operator+"}\nsinks:\n  out: {from: z, "+totals+"}\n")
			db := newDatabase(r)
			db.exec("create table events (k text primary key, n int, m int);" +
				"insert into events values ('a', 1, 10), ('b', 5, 30)")
			r.run()
			r.edit("sinks:\n",
				"sinks:\n  copy: {from: z, postgres: {url: '"+db.url+"', table: more, key: [k], create: true}}\n")
			r.run()
			db.expect("more", "(a,1)(b,5)")
			first := r.Text
			r.edit(c.from, c.to)
			db.exec("update events set n = 2 where k = 'a'")
			r.run()
			db.expect("totals", c.want)
			db.expect("more", c.want)
			r.Text = first
			db.exec("delete from events where k = 'a'")
			r.run()
			db.expect("(select k from totals)", "(b)")
		})
	}
}
