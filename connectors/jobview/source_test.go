package jobview_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

const summary = `create materialized view summary as select count(*) as n, sum(value::int) as total
	from (table a.x union all table a.y) as both_views;
	create materialized view size as select count(*) from a.x`

func TestFollowerKeepsUp(t *testing.T) {
	eachHistory(t, func(t *testing.T, with string) {
		w, warnings := newWorld(t), 0
		step := func(o run.Options, want string) {
			t.Helper()
			w.run("a", copies(with), o)
			count := func(text string) { warnings += strings.Count(text, "a.x has no history") }
			w.run("b", summary, run.Options{Notice: count})
			w.want("b", "summary", want)
		}
		w.db.commit(put(0, "a", 1), put(1, "a", 1))
		step(run.Options{}, "2 2")
		w.save("a")
		w.db.commit(put(0, "a", 5), put(0, "b", 5), conntest.TableChange{Table: 1, Op: connectors.OpDelete, ID: "a"})
		step(run.Options{}, "2 10")
		w.want("b", "size", "2")
		w.db.keep(2)
		w.restore("a")
		step(run.Options{}, "2 2")
		w.db.keep(1)
		w.db.open[0] = false
		step(run.Options{Fresh: true}, "1 1")
		w.run("b", summary, run.Options{Resnapshot: []string{"a-x"}})
		w.want("b", "summary", "1 1")
		if (warnings > 0) != (with == "") {
			t.Errorf("there were %d warnings of the cost", warnings)
		}
	})
}

// folder returns the declaration of a table that watches a folder, and a function that adds a file
// to it.
func folder(t *testing.T) (table string, add func(rows ...string)) {
	dir, files := t.TempDir(), 0
	table = fmt.Sprintf(`create table sales (at timestamptz, cents int)
		with (connector = 'file', url = '%s/*.csv', watch = '1s');`, dir)
	return table, func(rows ...string) {
		files++
		text := "at,cents\n" + strings.Join(rows, "\n") + "\n"
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(files, ".csv")), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRedefinedView(t *testing.T) {
	tier.Integration(t)
	w := newWorld(t)
	table, add := folder(t)
	add("2026-01-01T00:00:00Z,1", "2026-01-01T00:00:00Z,2")
	define := func(columns string) {
		t.Helper()
		script := table + "create materialized view x " + withHistory + " as select " + columns + " from sales"
		w.run("a", script, run.Options{AllowStateLoss: true})
	}
	const follower = "create materialized view total as select sum(cents) from a.x"
	define("at, cents")
	w.run("b", follower, run.Options{})
	w.want("b", "total", "3")
	define("10 * cents as cents")
	w.run("b", follower, run.Options{})
	w.want("b", "total", "30")
	manifest, _, err := checkpoint.Store{Bucket: w.bucket, Paths: checkpoint.NewPaths("b")}.Read(t.Context())
	if x := manifest.GetIncidents(); len(x) != 1 || x[0].Kind != pb.Incident_NEW_COPY ||
		!strings.Contains(x[0].Text, "has been redefined") {
		t.Errorf("the incidents are %v, %v; want the new copy with its cause", x, err)
	}

	define("cents as amount")
	w.refuses("b", follower, run.Options{}, `column "cents" of view a.x has been dropped`)
	define("100::bigint * cents as cents")
	w.run("b", follower, run.Options{})
	w.want("b", "total", "300")
}

func TestAppendOnlyView(t *testing.T) {
	tier.Integration(t)
	w := newWorld(t)
	table, add := folder(t)
	producer := table + "create materialized view x " + withHistory + " as table sales"
	const follower = `create table x (at timestamptz, cents int, watermark for at as at)
			with (connector = 'view', job = 'a', view = 'x', inserts_only = true);
		create materialized view days as select extract(day from window_start) as day, sum(cents)
			from tumble(x, at, interval '1 day') group by window_start`
	var rows []string
	for day := 1; day <= 4; day++ { // the copy has them in another order, but none may be late
		rows = append(rows, fmt.Sprintf("2026-01-0%dT12:00:00Z,%[1]d", day))
	}
	add(rows...)
	w.run("a", producer, run.Options{})
	w.run("b", follower, run.Options{})
	add("2026-01-04T13:00:00Z,10", "2026-01-06T00:00:00Z,0")
	w.run("a", producer, run.Options{})
	w.run("b", follower, run.Options{})
	const days = "1 1, 2 2, 3 3, 4 14"
	if got := w.rows("b", "days"); !strings.HasPrefix(got, days) {
		t.Errorf("the days are %q, want %q", got, days)
	}

	w.run("a", producer, run.Options{Fresh: true})
	w.refuses("b", follower, run.Options{}, "view a.x has been replaced", "--resnapshot x")
	w.run("b", follower, run.Options{Resnapshot: []string{"x"}})
	add("2026-01-06T01:00:00Z,6", "2026-01-08T00:00:00Z,0")
	w.run("a", producer, run.Options{})
	w.run("b", follower, run.Options{})
	if got := w.rows("b", "days"); !strings.HasPrefix(got, days+", 6 6") {
		t.Errorf("after the gap, the days are %q", got)
	}
	w.run("a", producer, run.Options{Fresh: true})
	w.refuses("b", follower, run.Options{}, "view a.x has been replaced") // only one gap was accepted
}

func TestRefusals(t *testing.T) {
	tier.Integration(t)
	w, fresh := newWorld(t), run.Options{Fresh: true}
	copyOf := func(view string) string { return "create materialized view x as table " + view }
	if err := w.try("b", copyOf("a.x"), run.Options{}); !errors.Is(err, connectors.ErrNoInput) {
		t.Errorf("before the producer's first start: got %v, want ErrNoInput", err)
	}
	w.db.commit(put(0, "a", 1))
	w.run("a", copies(withHistory), run.Options{})
	w.refuses("b", copyOf("a.z"), run.Options{}, `job a has no view "z"`)
	w.run("b", copyOf("a.x"), run.Options{})
	w.run("c", copyOf("b.x"), run.Options{})
	const own = "create table t with (connector = 'view', job = 'a', view = 'y');"
	w.refuses("a", own+copyOf("t"), fresh, "cannot follow itself")
	w.refuses("a", copyOf("c.x"), fresh, "a follows c, which follows b, which follows a")

	appended := "create table t with (connector = 'view', job = '%s', view = 'x', inserts_only = true);" + copyOf("t")
	w.refuses("d", fmt.Sprintf(appended, "b"), run.Options{}, "view b.x has no history")
	w.run("d", fmt.Sprintf(appended, "a"), run.Options{})
	w.db.commit(put(0, "a", 2))
	w.run("a", copies(withHistory), run.Options{})
	w.refuses("d", fmt.Sprintf(appended, "a"), run.Options{}, "view a.x has deleted a row")

	if err := w.bucket.Put(t.Context(), "a/CURRENT", []byte("garbage")); err != nil {
		t.Fatal(err)
	}
	w.refuses("b", copyOf("a.x"), run.Options{}, "cannot read job a")
}

func TestIdleFollowerMakesOneRequestPerPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.db.commit(put(0, "a", 1), put(1, "a", 2))
		w.run("a", copies(""), run.Options{})
		bucket, o := fault.Wrap(w.bucket, nil), w.options(run.Options{})
		o.Store = bucket
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() {
			_, err := run.Run(ctx, w.job("b", summary), o)
			done <- err
		}()
		time.Sleep(time.Minute + time.Second/2)
		w.want("b", "summary", "2 3")
		before := len(bucket.Calls())
		const polls = 30
		time.Sleep(polls * time.Second)
		idle := bucket.Calls()[before:]
		cancel()
		<-done
		requests := map[string]int{}
		for _, c := range idle {
			if strings.HasPrefix(c.Key, "a/") || (c.Op.Writes() && c.Key != "b/PULSE") { // that one is written each minute
				requests[c.String()]++
			}
		}
		if len(requests) != 1 || requests["get a/CURRENT"] != polls {
			t.Errorf("%d polls of two views have made the requests %v", polls, requests)
		}
	})
}
