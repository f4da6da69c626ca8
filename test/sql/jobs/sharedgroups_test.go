package jobs_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// sharing returns the names of the views that share the groups of an aggregation, sorted. It checks
// that these have no segments, and that the counts of each view, which the web UI shows, match its
// rows.
func (w *warehouse) sharing() (names []string) {
	w.Helper()
	manifest := w.manifest()
	sizes := checkpoint.TableSizes(manifest)
	for _, table := range manifest.Tables {
		if table.Groups == nil {
			continue
		}
		name := checkpoint.RecordOf(manifest, table.Operator).Name
		names = append(names, name)
		if size := sizes[table.Name]; size.Rows > 0 {
			w.Errorf("the view %s stores %d rows", name, size.Rows)
		}
		counts := checkpoint.OperatorOf(manifest, table.Operator)
		got, want := fmt.Sprint(counts.GetRowsIn()-counts.GetRowsGone()), w.ask("select count(*) from shop."+name)
		if got != want {
			w.Errorf("the counts of the view %s amount to %s rows, want %s", name, got, want)
		}
	}
	slices.Sort(names)
	return names
}

// playScript is like play, for the tables and some other statements.
func (w *warehouse) playScript(statements string) {
	w.Helper()
	if _, err := run.Run(w.Context(), sqljob.Parse("shop.sql", w.script()+statements, nil), w.options); err != nil {
		w.Fatalf("%s%s\n%v", w.script(), statements, err)
	}
}

// expectSame compares the answers to two queries.
func (w *warehouse) expectSame(query, other string) {
	w.Helper()
	if got, want := w.ask(query), w.ask(other); got != want || want == "" {
		w.Fatalf("%s: %q\n%s: %q", query, got, other, want)
	}
}

// sharingQueries only select the columns of a GROUP BY. %s stands for a table.
var sharingQueries = map[string]string{
	"plain":     "select a k, count(*) n, sum(v) v from %s group by a",
	"reordered": "select sum(b) b, s, count(v) n, a k, a twice, count(v) again from %s group by a, s",
	"means":     "select a k, avg(v) v, avg(b::float8) f, sum(v::numeric / 4) m, var_pop(c) c from %s group by a",
	"extremes":  "select a k, min(v) v, max(s) s, bool_or(c > 3) c, max(b::numeric(9, 2)) b from %s group by a",
	"distincts": "select a k, count(distinct v) v, sum(distinct c) filter (where b > 2) c from %s group by a",
	"ranks":     "select a k, percentile_disc(0.5) within group (order by v) v from %s group by a",
	"modes":     "select a k, mode() within group (order by c) c from %s group by a",
	"keys":      "select distinct a k, s from %s",
}

// storingQueries need rows of their own.
var storingQueries = map[string]string{
	"computed": "select a k, count(*) + 1 n from %s group by a",
	"filtered": "select a k, count(*) n from %s group by a having count(*) > 1",
	"keyless":  "select a k, count(*) n from %s group by a, s",
	"global":   "select count(*) n, sum(v) v from %s",
	"lists":    "select a k, array_agg(v order by id) v from %s group by a",
}

// With and without the rule, views equal their queries through restarts with other resources. A
// view keeps the form with which it has begun.
func TestAViewSharesTheGroupsOfItsAggregation(t *testing.T) {
	for _, isDisabled := range []bool{false, true} {
		t.Run(fmt.Sprint("disabled=", isDisabled), func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(1, 0))
			var want []string
			for _, table := range []string{"f", "log"} {
				for name, query := range sharingQueries {
					w.views[name+"_"+table] = fmt.Sprintf(query, table)
					if !isDisabled && name+table != "keyslog" { // the rows of this one never change
						want = append(want, name+"_"+table)
					}
				}
				for name, query := range storingQueries {
					w.views[name+"_"+table] = fmt.Sprintf(query, table)
				}
			}
			slices.Sort(want)
			for round := range 4 {
				w.options.Lanes, w.options.Memory, w.options.DisableRules = 1+round%3, int64(round/3*2), nil
				if isDisabled == (round%2 == 0) {
					w.options.DisableRules = []string{plan.SharedAggregationRule}
				}
				w.changeRandomly(r, 25)
				w.play()
				w.check()
				if got := w.sharing(); !slices.Equal(got, want) {
					t.Fatalf("round %d: the views %q share their groups, want %q", round, got, want)
				}
			}
			for _, name := range slices.Sorted(maps.Keys(sharingQueries)) {
				w.expectSame("select * from shop."+name+"_f where k in (1, 2, 3, 99)",
					"select * from shop."+name+"_f where k + 0 in (1, 2, 3, 99)")
			}
			w.expectSame("select again, twice from shop.reordered_log", "select n, k from shop.reordered_log")
			w.expectSame("select sum(n) from shop.plain_f", "select n from shop.global_f")
		})
	}
}

func TestEditsOfAViewThatSharesGroups(t *testing.T) {
	for _, table := range []string{"f", "log"} {
		t.Run(table, func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(2, 0))
			// An edit is made together with changes, which a backfill must neither miss nor repeat.
			step := func(statements string, sharing ...string) {
				t.Helper()
				for range 2 {
					w.changeRandomly(r, 12)
					w.playScript(statements)
					w.check()
					if got := w.sharing(); !slices.Equal(got, sharing) {
						t.Fatalf("%s\nthe views %q share their groups, want %q", w.script(), got, sharing)
					}
				}
			}
			w.views["totals"] = "select a, count(*) n, sum(v) v, sum(b) b from " + table + " group by a"
			step("", "totals")
			const line = "rule shared-aggregation: reads its rows from the groups of totals"
			if described := w.describe(); !strings.Contains(described, line) {
				t.Errorf("the plan lacks %q:\n%s", line, described)
			}

			w.views["totals"] = "select sum(b) b, a k, sum(v) total, count(*) n from " + table + " group by a"
			step("", "totals")

			w.views["used"] = "select n, max(k) k, sum(total) total from totals group by n"
			step("create index on totals (total);", "totals", "used")
			w.expectSame("select * from shop.totals where total > 3", "select * from shop.totals where total + 0 > 3")

			// A view that is filled from stored rows has no aggregation of its own.
			w.views["twin"] = w.views["totals"]
			step("", "totals", "used")

			delete(w.views, "used")
			delete(w.views, "twin")
			w.views["totals"] = "select a k, sum(v) total, min(c) c from " + table + " group by a"
			step("", "totals")
		})
	}
}

func TestAViewThatSharesGroupsMayDropAColumnOrGetATTL(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(4, 0))
	step := func(setting, columns string, sharing int) {
		t.Helper()
		w.changeRandomly(r, 12)
		w.playScript(setting + "create materialized view totals as select a, " + columns + " from log group by a;" +
			"reset state_ttl; create materialized view computed as select a, sum(v) + 0 v from log group by a;")
		w.expectSame("select a, v from shop.totals", "select a, v from shop.computed")
		if got := w.sharing(); len(got) != sharing {
			t.Fatalf("with the columns %s, the views %q share their groups", columns, got)
		}
	}
	step("", "count(*) n, sum(v) v", 1)
	step("", "sum(v) v", 1)
	step("set state_ttl = '1 day';", "sum(v) v", 0)
}

// openView returns the job's state and its first view.
func (w *warehouse) openView() (*view.View, *view.Materialized) {
	w.Helper()
	v, err := view.Open(w.Context(), w.bucket, "shop")
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(v.Close)
	views, err := v.Materialized()
	if err != nil {
		w.Fatal(err)
	}
	return v, views[0]
}

func TestSharedGroupsAppearAsTheTableOfTheirView(t *testing.T) {
	w := newWarehouse(t)
	w.views["totals"] = "select count(*) n, a from f group by a"
	var last view.Cursor
	for i, want := range []string{"1", "2"} {
		w.change("f", []int{i}, "7")
		w.play()
		v, totals := w.openView()
		rows, err := v.Get(t.Context(), w.tables(plan.KindView)[0], 7)
		if err != nil || len(rows) != 1 || fmt.Sprint(rows[0].Value("n"), rows[0].Value("copies")) != want+" 1" {
			t.Errorf("the view's table has the rows %v, want one with n = %s: %v", rows, want, err)
		}
		if totals.Rows == 0 || totals.Bytes == 0 {
			t.Errorf("the view has %d rows in %d bytes", totals.Rows, totals.Bytes)
		}
		// Without a history, this is how a follower learns that it must read the view again.
		changed, _, err := totals.LastChange()
		if err != nil || changed.Checkpoint <= last.Checkpoint {
			t.Errorf("the view has changed at checkpoint %d, after %d: %v", changed.Checkpoint, last.Checkpoint, err)
		}
		last = changed
	}
}

func TestAViewThatSharesGroupsMayGainAndLoseAHistory(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(3, 0))
	const query = " as select a, count(*) n, sum(v) v from f group by a;"
	var id uint64
	step := func(options string) (rows string, epoch uint64) {
		t.Helper()
		w.change("f", []int{r.IntN(3), 3 + r.IntN(9)}, "", fmt.Sprint(r.IntN(4), " 0 0 ", r.IntN(100)))
		w.playScript("create materialized view totals " + options + query)
		manifest := w.manifest()
		if id == 0 {
			id = manifest.Results[0].Id
		}
		if got := w.sharing(); len(got) != 1 || manifest.Results[0].Id != id {
			t.Fatalf("the view has been built again, or does not share its groups: %q", got)
		}
		return w.ask("select * from shop.totals"), manifest.Epoch
	}
	w.changeRandomly(r, 20)
	step("")
	past := map[uint64]string{}
	for range 4 {
		rows, epoch := step("with (history = '1h')")
		past[epoch] = rows
	}
	_, totals := w.openView()
	for epoch, want := range past {
		was, _, err := totals.AtCheckpoint(epoch)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for rows, err := range was.Scan(t.Context(), nil, "a", "n", "v") {
			if err != nil {
				t.Fatal(err)
			}
			for i := range int(rows.NumRows()) {
				row := rows.Column(0).ValueStr(i) + "," + rows.Column(1).ValueStr(i) + "," + rows.Column(2).ValueStr(i)
				got = append(got, strings.ReplaceAll(row, "(null)", ""))
			}
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("at checkpoint %d, the view had %q, want %q", epoch, got, want)
		}
	}
	step("")
}

// A group has no row while a sum is out of range, even if a query does not read that sum.
func TestASharedGroupWhoseSumOverflows(t *testing.T) {
	w := newWarehouse(t)
	w.options.MaxBad = 1
	w.views["totals"] = "select a, count(*) n, sum(b * 1e307::float8) v from f group by a"
	expect := func(want string, failing int64) {
		t.Helper()
		w.play()
		if got := w.ask("select a, n from shop.totals"); got != want || len(w.sharing()) != 1 {
			t.Errorf("the view has %q, want %q from shared groups", got, want)
		}
		for _, counts := range w.manifest().Operators {
			n, _ := checkpoint.Failing(counts)
			failing -= n
		}
		if failing != 0 {
			t.Errorf("with the rows %q, the number of failures is off by %d", want, failing)
		}
	}
	w.change("f", []int{1, 2}, "1 10", "2 10")
	expect("1,1 2,1", 0)
	w.change("f", []int{3, 4, 5}, "1 10", "3 10", "3 10")
	expect("2,1", 2)
	w.change("f", []int{1, 4, 5}, "", "", "")
	expect("1,1 2,1", 0)
}
