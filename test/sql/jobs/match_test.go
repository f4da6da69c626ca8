package jobs_test

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"
)

func TestPatternsFollowChangesAndEdits(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(3, 0))
	w.views["rises"] = `select * from f match_recognize (partition by s order by id
		measures low.id as id, count(*) as n pattern (low up+) define up as v >= prev(v))`
	w.views["tied"] = `select * from timed match_recognize (order by a
		measures sum(x.v) as v, y.s as s after match skip to next row pattern (x+? y) define y as sum(v) > 6)`
	w.views["bounded"] = `select n, count(*) from timed match_recognize (order by at
		measures count(*) as n pattern (x y*) within interval '5 seconds' define y as v <> x.v) group by n`
	w.views["joined"] = `select * from (select f.a, d.v, f.c from f join d on d.id = f.b) match_recognize (order by a
		measures first(c) as c, max(v) as v pattern (x y) define y as y.v >= x.v)`
	for step, edit := range [][2]string{{}, {"as n", "as rows"}, {">=", "<="}, {"count(*)", "min(c)"}, {"up+", "up*"}} {
		w.views["rises"] = strings.Replace(w.views["rises"], edit[0], edit[1], 1)
		w.changeRandomly(r, 60>>step)
		w.options.Lanes, w.options.Memory = 1+step%3, int64(step%2*2)
		w.play()
		w.check()
	}
}

func TestAnOpenMatchSurvivesShortRuns(t *testing.T) {
	t.Chdir(t.TempDir())
	const job = `create table t (k text, at timestamp, v int, watermark for at as at)
			with (connector = 'file', url = '*.csv', watch = '1s');
		create materialized view runs as select k, n from t match_recognize (partition by k order by at
			measures count(*) as n pattern (a b+) within interval '5 days' define b as v > a.v);`
	write(t, "1.csv", "k,at,v\nx,2026-01-01,1\nx,2026-01-02,2\nx,2026-01-03,3\n")
	play(t, job)
	expect(t, "runs", "k n", "")

	// Neither renaming a measure nor adding a view may lose the rows, which the source no longer has.
	if err := os.Remove("1.csv"); err != nil {
		t.Fatal(err)
	}
	edited := strings.NewReplacer("as n", "as size", "k, n", "k, size as n").Replace(job)
	write(t, "2.csv", "k,at,v\nx,2026-01-03,2\ny,2026-01-06,0\n")
	play(t, edited+"create materialized view sizes as select n from runs")
	expect(t, "runs", "k n", "x,4")
}
