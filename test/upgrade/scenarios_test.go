package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Each pair of functions in this file records and checks something that a job stores besides the state
// of its operators. The expected rows come from the input, and not from any version of Sabot.

// recordEdited records a job whose plan is the result of edits, so that no script compiles to it.
func recordEdited(s shop) {
	edited := s.Read("shop.sql")
	s.Write("shop.sql", s.Read("first.sql"))
	s.advance(0)
	s.Write("shop.sql", edited)
	s.advance(1)
}

func checkEdited(r recorded) {
	for step := 1; step <= 2; step++ {
		if step == 2 {
			r.advance(2)
		}
		r.expectTotals("shop.totals", step)
		r.expect("select count(*) from shop.pairs", fmt.Sprintln(pairsAfter(step)))
		r.expect("select count(*) from shop.guests", "13\n")
	}
}

// pairsAfter returns the number of ordered pairs of visits by the same guest.
func pairsAfter(step int) (pairs int) {
	for guest := range 13 {
		visits := (200*(step+1) - guest + 12) / 13
		pairs += visits * visits
	}
	return pairs
}

func recordClients(s shop) {
	s.advance(0)
	s.Run("sql", "-c", `CREATE SCHEMA reports;
		CREATE MATERIALIZED VIEW shop.sums AS SELECT store, sum(cents) AS cents FROM orders GROUP BY store`)
	s.runScript()
	s.Run("sql", "-c", "ALTER MATERIALIZED VIEW shop.sums RENAME TO totals")
	s.runScript()
	s.Run("sql", "-c", `CREATE VIEW reports.plain AS SELECT * FROM shop.totals;
		CREATE UNIQUE INDEX by_store ON shop.totals (store);
		COMMENT ON MATERIALIZED VIEW shop.totals IS 'by a client'`)
	s.advance(1)
}

func checkClients(r recorded) {
	for step := 1; step <= 2; step++ {
		if step == 2 {
			r.advance(2)
		}
		r.expectTotals("shop.totals", step)
		r.expectTotals("shop.reports.plain", step)
		r.expect("select obj_description('totals'::regclass)", "by a client\n")
		r.expect("select tablename from pg_indexes where indexname = 'by_store'", "totals\n")
	}
}

// recordRequests records the requests of a client and of the owner that a stopped job has yet to see.
func recordRequests(s shop) {
	s.advance(0)
	s.advance(1)
	s.Run("sql", "-c", "CREATE MATERIALIZED VIEW shop.copied AS SELECT * FROM totals")
	s.Run("repair", "shop", "--rebuild", "visited", "--allow-state-loss")
}

func checkRequests(r recorded) {
	r.expectTotals("shop.totals", 1)
	r.expect("select * from shop.visited", "400\n")
	r.advance(2)
	r.expectTotals("shop.totals", 2)
	r.expectTotals("shop.copied", 2)
	r.expect("select * from shop.visited", "200\n") // It has been built from the only file that remains.
}

func recordSavepoints(s shop) {
	s.advance(0)
	s.Run("savepoint", "create", "shop", "first")
	s.Run("savepoint", "restore", "shop", "first", "--to", "twin")
	s.advance(1)
}

func checkSavepoints(r recorded) {
	const saved = "shop.totals FOR SYSTEM_TIME AS OF 'first'"
	r.expectTotals("shop.totals", 1)
	r.expectTotals(saved, 0)
	r.expectTotals("twin.totals", 0)

	r.advance(2)
	r.expectTotals("shop.totals", 2)
	r.expectTotals(saved, 0)

	r.Run("savepoint", "restore", "shop", "first")
	r.expectTotals("shop.totals", 0)
	must(r.T, os.RemoveAll(filepath.Join(r.Dir, "in")))
	for step := 1; step <= 2; step++ {
		r.advance(step)
		r.runScript("--as", "twin")
		r.expectTotals("shop.totals", step)
		r.expectTotals("twin.totals", step)
	}
}

func recordHistory(s shop) {
	s.advance(0)
	s.Write("notes/time", strings.TrimSpace(s.query("select now()")))
	s.Write("notes/checkpoint", fmt.Sprint(s.manifest().Epoch))
	s.advance(1)
}

func checkHistory(r recorded) {
	earlier := fmt.Sprintf("shop.totals FOR SYSTEM_TIME AS OF '%s'", r.Read("notes/time"))
	r.expectTotals("shop.totals", 1)
	r.expectTotals(earlier, 0)

	r.advance(2)
	r.expectTotals("shop.totals", 2)
	r.expectTotals(earlier, 0)

	// A subscriber of the earlier version continues with the changes of both versions.
	subscriber := r.Start("sql", "--csv", "-c", "subscribe shop.totals after "+r.Read("notes/checkpoint"))
	subscriber.Await("the changes of two steps", func() bool {
		rows := multisetOf(totalsAfter(0))
		for line := range strings.Lines(subscriber.Output()) {
			if _, row, ok := strings.Cut(line, ",insert,"); ok {
				rows[row]++
			} else if _, row, ok := strings.Cut(line, ",delete,"); ok {
				rows[row]--
			}
		}
		return rows.String() == totalsAfter(2)
	})
}

// multiset counts lines.
type multiset map[string]int

func multisetOf(text string) multiset {
	lines := multiset{}
	for line := range strings.Lines(text) {
		lines[line]++
	}
	return lines
}

// String returns the sorted lines. A line that does not count once comes with its count.
func (m multiset) String() string {
	var text strings.Builder
	for _, line := range slices.Sorted(maps.Keys(m)) {
		switch m[line] {
		case 0:
		case 1:
			text.WriteString(line)
		default:
			fmt.Fprintf(&text, "%d times %s", m[line], line)
		}
	}
	return text.String()
}

// recordLetters records a dead letter that has been replayed, two that have not, and failing rows.
func recordLetters(s shop) {
	script := s.Read("shop.sql")
	payments := "id,cents\n"
	for id := range 100 {
		payments += fmt.Sprintf("%d,1\n", id)
	}
	s.Write("shop.sql", strings.Replace(script, "ARRAY['NA']", "ARRAY['']", 1))
	s.Write("in/payments/0.csv", payments+"100,NA\n101,none\n")
	s.advance(0)
	s.Write("shop.sql", script)
	s.Run("dead-letters", "replay", "shop.sql", "--until-idle")
	s.Write("in/payments/1.csv", payments+"102,none\n")
	s.advance(1)
}

func checkLetters(r recorded) {
	failing := func(step int) (n int) {
		for _, o := range ordersAfter(step) {
			if o.cents%50 == 0 {
				n++
			}
		}
		return n
	}
	expect := func(step int, payments string, rejected ...string) {
		r.T.Helper()
		r.expect("select * from shop.paid", payments)
		r.expect("select count(*) from shop.shares", fmt.Sprintln(len(ordersAfter(step))-failing(step)))
		var records []string
		failingRows := 0
		for line := range strings.Lines(r.Run("dead-letters", "ls", "shop", "--json")) {
			var letter struct{ Raw string }
			must(r.T, json.Unmarshal([]byte(line), &letter))
			if letter.Raw == "" {
				failingRows++
			} else {
				records = append(records, strings.TrimSpace(letter.Raw))
			}
		}
		slices.Sort(records)
		if !slices.Equal(records, rejected) || failingRows != failing(step) {
			r.T.Errorf("after step %d, the dead letters are %q and %d failing rows, want %q and %d",
				step, records, failingRows, rejected, failing(step))
		}
	}
	expect(1, "201,200\n", "101,none", "102,none")
	r.Write("in/payments/2.csv", "id,cents\n103,5\n")
	r.advance(2)
	expect(2, "202,205\n", "101,none", "102,none")
	r.Write("shop.sql", strings.Replace(r.Read("shop.sql"), "ARRAY['NA']", "ARRAY['NA', 'none']", 1))
	r.Run("dead-letters", "replay", "shop.sql", "--until-idle")
	expect(2, "204,205\n")
}

// readings returns a file with enough rows for the limit on bad records to apply.
func readings(value string) string { return "n\n" + strings.Repeat(value+"\n", 1000) }

// recordFailed records a view that has been set aside, with the savepoint that keeps its state.
func recordFailed(s shop) {
	s.Write("in/readings/0.csv", readings("1"))
	s.advance(0)
	s.Write("in/readings/1.csv", readings("0"))
	s.advanceDespiteFailure(1)
}

func (s shop) advanceDespiteFailure(step int) {
	s.T.Helper()
	s.deliver(step)
	if result := s.Try("run", "shop.sql", "--until-idle"); result.Code != 2 {
		s.T.Fatalf("want the exit code for a failed result, got %+v", result)
	}
}

func checkFailed(r recorded) {
	const state = "select view_state from sabot_views where name = 'ratios'"
	for step := 1; step <= 2; step++ {
		if step == 2 {
			r.advanceDespiteFailure(2)
		}
		r.expectTotals("shop.totals", step)
		r.expect("select * from shop.ratios", "100000\n")
		r.expect(state, "failed\n")
	}

	// With corrected input, the view continues from the state that was set aside.
	var savepoints []struct{ Name string }
	must(r.T, json.Unmarshal([]byte(r.Run("savepoint", "ls", "shop", "--json")), &savepoints))
	for _, savepoint := range savepoints {
		if strings.HasPrefix(savepoint.Name, "set-aside-") {
			r.Run("savepoint", "restore", "shop", savepoint.Name)
		}
	}
	must(r.T, os.RemoveAll(filepath.Join(r.Dir, "in")))
	r.Write("in/readings/1.csv", readings("2"))
	r.advance(1)
	r.advance(2)
	r.expectTotals("shop.totals", 2)
	r.expect("select * from shop.ratios", "150000\n")
	r.expect(state, "serving\n")
}

// recordOutputs records outputs that are published, others that are open, and one that is closed but
// could not be published.
func recordOutputs(s shop) {
	s.advance(0)
	s.Run("run", "shop.sql", "--drain")

	folder, away := filepath.Join(s.Dir, "out/blocked"), filepath.Join(s.Dir, "away")
	job := s.Start("run", "shop.sql")
	job.Await("the job to start", func() bool { return s.Try("status").Code == 0 })
	must(s.T, os.Rename(folder, away))
	s.Write("out/blocked", "A file is in the place of the sink's folder.")
	s.deliver(1)
	job.Await("the second step", func() bool {
		return s.query("select * from shop.visited") == "400\n" &&
			s.query("select store, cents from shop.totals order by store") == totalsAfter(1)
	})
	job.Kill()
	must(s.T, os.Remove(folder))
	must(s.T, os.Rename(away, folder))
}

func checkOutputs(r recorded) {
	expect := func(step int) {
		r.T.Helper()
		var visits string
		for i := range step + 1 {
			visits += visitsJSON(i)
		}
		for _, folder := range []string{"out/open", "out/blocked"} {
			r.expectText(folder, multisetOf(r.Read(folder+"/*.jsonl")).String(), multisetOf(visits).String())
		}
		totals := multiset{}
		for line := range strings.Lines(r.Read("out/changes/*.csv")) {
			if row, ok := strings.CutSuffix(line, ",insert\n"); ok {
				totals[row+"\n"]++
			} else if row, ok := strings.CutSuffix(line, ",delete\n"); ok {
				totals[row+"\n"]--
			}
		}
		r.expectText("out/changes", totals.String(), totalsAfter(step))
	}
	expect(0)
	r.expectTotals("shop.totals", 1)
	r.advance(2)
	r.Run("run", "shop.sql", "--drain")
	expect(2)
}

// tallied is a query of the job in 19-cluster, in which each visit yields ten groups of one row.
const tallied = "select count(*), sum(n) from shop.tallies"

func talliedAfter(step int) string {
	rows := 10 * 200 * (step + 1)
	return fmt.Sprintf("%d,%d\n", rows, rows)
}

// recordCluster kills two workers and their coordinator while the rows of the last step are in a shuffle.
func recordCluster(s shop) {
	s.deliver(0)
	address := freeport.Must(s.T)
	coordinator := s.Start("coordinator", "shop.sql", "--listen", address)
	first := s.Start("worker", "shop.sql", "--coordinator", address, "--name", "first")
	second := s.Start("worker", "shop.sql", "--coordinator", address, "--name", "second")
	await := func(step int) {
		coordinator.Await(fmt.Sprint("step ", step, " in two groups"), func() bool {
			isRead := strings.HasSuffix(s.Try("sql", "--csv", "-c", tallied).Stdout, talliedAfter(step))
			return isRead && len(s.manifest().Groups) == 2
		}, first.Output, second.Output)
	}
	await(0)
	s.deliver(1)
	await(1)

	earlier := s.shuffleObjects()
	isNew := func(path string) bool { return !slices.Contains(earlier, path) }
	s.deliver(2)
	// The commit follows within milliseconds, so this loop must not sleep.
	for began := time.Now(); !slices.ContainsFunc(s.shuffleObjects(), isNew); {
		if time.Since(began) > tier.Timeout {
			s.T.Fatal("no shuffle object has appeared")
		}
	}
	coordinator.Kill()
	first.Kill()
	second.Kill()
	if s.query(tallied) != talliedAfter(1) {
		s.T.Fatal("the kill came after the commit: record again")
	}
}

func (s shop) shuffleObjects() []string {
	s.T.Helper()
	paths, err := filepath.Glob(filepath.Join(s.Dir, "bucket/shop/packs/*.shuffle"))
	must(s.T, err)
	return paths
}

func checkCluster(r recorded) {
	if len(r.shuffleObjects()) == 0 {
		r.T.Fatal("the recording has no shuffle object")
	}
	r.expect(tallied, talliedAfter(1))
	r.advance(2)
	r.expect(tallied, talliedAfter(2))

	// The same bucket also resumes on a cluster.
	s := r.another()
	s.deliver(2)
	address := freeport.Must(s.T)
	coordinator := s.Start("coordinator", "shop.sql", "--listen", address)
	first := s.Start("worker", "shop.sql", "--coordinator", address)
	second := s.Start("worker", "shop.sql", "--coordinator", address)
	coordinator.Await("the last step", func() bool { return s.query(tallied) == talliedAfter(2) },
		first.Output, second.Output)
}
