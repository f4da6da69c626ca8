package jobs_test

import (
	"math/rand/v2"
	"testing"
)

func TestAllRowsAndMatchNumbersFollowChanges(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(4, 0))
	// The partition is long enough for several marks, at which the numbers resume.
	const input = "(select id * 10 + i id, (v + i * a) % 5 v from f, generate_series(0, 9) i) match_recognize (order by id "
	w.views["rises"] = "select * from " + input + `measures match_number() as m, sum(up.v) as s, final count(*) as n
		all rows per match pattern (low up+) define up as v > prev(v))`
	w.views["bounded"] = `select * from (select to_timestamp(id * 10 + i) at, (v + i * a) % 5 v from f, generate_series(0, 9) i)
		match_recognize (order by at measures match_number() as m, first(at) as since after match skip to next row
		pattern (x y+) within interval '4 seconds' define y as v > x.v)`
	for _, changes := range []int{60, 2, 1, 3} {
		w.changeRandomly(r, changes)
		w.play()
		w.check()
	}
}

func TestMatchNumbersContinueAfterARestart(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = eventsTable + outTable + `insert into out select * from events match_recognize (order by at
		measures match_number() as m, classifier() as c all rows per match
		pattern (a b) within interval '5 minutes' define b as id > a.id)`
	writeEvents(t, 1, "10:00,1", "10:01,2", "11:00,9")
	play(t, script)
	writeEvents(t, 2, "12:00,3", "12:01,4", "13:00,9")
	play(t, script)
	expectOut(t, "concat(m, c, id)", "1a1 1b2 2a3 2b4")
}
