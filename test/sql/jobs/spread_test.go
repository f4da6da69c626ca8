package jobs_test

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// startFourWorkers runs a script on workers with one lane each, and returns the coordinator.
func startFourWorkers(c *runtest.Cluster, script string) *runtest.Process {
	c.Job = func() *sabot.Job { return sqljob.Parse("meters.sql", script, nil) }
	c.Opt.Lanes = 1
	for i := range 4 {
		c.Worker(fmt.Sprint("worker-", i))
	}
	return c.Coordinator()
}

// clusterRows returns the sorted values of the column r in the only view of a cluster.
func clusterRows(c *runtest.Cluster) (rows []string) {
	state, err := view.Open(c.Ctx, c.Bucket, "meters")
	if err != nil {
		c.T.Fatal(err)
	}
	defer state.Close()
	views, err := state.Materialized()
	if err != nil {
		c.T.Fatal(err)
	}
	for batch, err := range views[0].Scan(c.Ctx, "r") {
		if err != nil {
			c.T.Fatal(err)
		}
		for row := range int(batch.NumRows()) {
			rows = append(rows, view.Text(batch.Column(0), row))
		}
	}
	slices.Sort(rows)
	return rows
}

func TestWorkersShareAFileAndItsDistinctValues(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	write(t, "in.parquet", string(runtest.LargeParquet(t)))
	const script = `create materialized view v as select concat_ws(',', count(distinct id % 100), count(*),
		count(distinct word) filter (where id % 10 < 3), sum(id), count(distinct nullif(word, 'a'))) r
		from 'in.parquet' group by id % 2`
	for _, disabled := range [][]string{nil, {"partial-aggregation"}} {
		synctest.Test(t, func(t *testing.T) {
			c := runtest.NewCluster(t, nil)
			c.Opt.Checkpoint, c.Opt.Rate = time.Second, 20_000
			c.Opt.DisableRules = disabled
			co := startFourWorkers(c, script)
			<-co.Ended
			if co.Err != nil {
				t.Fatal(co.Err)
			}
			want := []string{"50,110000,1,12100000000,5", "50,110000,2,12099890000,4"}
			runtest.SameRows(t, "the view", want, clusterRows(c))

			read := map[uint32]int64{}
			for _, s := range checkpoint.Splits(c.Manifest()) {
				read[s.Group] += s.Rows
			}
			busiest := float64(slices.Max(slices.Collect(maps.Values(read)))) / (runtest.LargeRows / 4)
			perRow := float64(c.Shuffled.Load()) / runtest.LargeRows
			t.Logf("without %v: a worker reads %.2f times the mean; %.2f bytes per row", disabled, busiest, perRow)
			if busiest > 1.5 || (perRow <= 1) != (disabled == nil) {
				t.Error("want at most 1.5 times the mean, and at most 1 byte only with the rule")
			}
		})
	}
}

// The rows with new values still have the file's dictionary when they leave the pre-aggregation.
func TestDistinctValuesByAnEncodedKey(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	write(t, "in.parquet", string(runtest.LargeParquet(t)))
	const script = "create materialized view v as select word, count(distinct id % 70) r from 'in.parquet' group by 1"
	want := slices.Repeat([]string{"7"}, 10)
	_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), run.Options{Bucket: "state", Lanes: 4})
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "v", "r", strings.Join(want, " "))
	synctest.Test(t, func(t *testing.T) {
		c := runtest.NewCluster(t, nil)
		c.Opt.Checkpoint = time.Second
		co := startFourWorkers(c, script)
		<-co.Ended
		if co.Err != nil {
			t.Fatal(co.Err)
		}
		runtest.SameRows(t, "the view", want, clusterRows(c))
	})
}

func storedSources(t *testing.T) []*pb.Source {
	t.Helper()
	bucket, err := bucketurl.OpenExisting(t.Context(), "state")
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("shop")}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return manifest.Sources
}

func TestAFileIsDividedUnlessItsOrderMatters(t *testing.T) {
	tier.Integration(t)
	body := string(runtest.LargeParquet(t))
	for _, c := range []struct {
		columns, options, query string
		splits                  uint64
	}{
		{"", "", "select id from t where id < 9", 4},
		{"", "", "select word, count(*) from t group by 1 order by 2, 1 limit 1", 4},
		{"", "", "select count(*) from t a join t b using (id) where id < 9", 4},
		{"", ", watch = '1h'", "select count(*) from t", 4},
		{"", ", watch = '1s', order = 'name'", "select count(*) from t", 1},
		{"", "", "select distinct on (word) id from t order by word, proctime()", 1},
		{"", "", "select string_agg(word, '') from t where id < 9", 1},
		{"(at timestamptz, watermark for at as at)", "", "select count(*) from tumble(t, '1 hour') group by window_end", 1},
	} {
		t.Run(c.query+c.options, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "in.parquet", body)
			play(t, fmt.Sprintf("create table t %s with (connector = 'file', url = '*.parquet'%s); "+
				"create materialized view v as %s", c.columns, c.options, c.query))
			if got := storedSources(t)[0].LastOrdinal; got != c.splits {
				t.Errorf("got %d splits, want %d", got, c.splits)
			}
		})
	}
}

func TestEditsOverADividedFile(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	body := string(runtest.LargeParquet(t))
	write(t, "a.parquet", body)
	script := `create table t with (connector = 'file', url = '*.parquet');
		create materialized view v as select count(*) n from t where id >= 0;`
	play(t, script)
	if err := os.Rename("a.parquet", "b.parquet"); err != nil {
		t.Fatal(err)
	}
	play(t, script)
	expect(t, "v", "n", "220000")
	if err := os.RemoveAll("state"); err != nil { // the warning about the move would forbid a rebuild
		t.Fatal(err)
	}

	play(t, script)
	script = strings.Replace(script, ">= 0", ">= 20000", 1)
	play(t, script)
	expect(t, "v", "n", "200000")
	script += "create materialized view w as select distinct on (id % 2) id from t order by id % 2, proctime()"
	play(t, script)
	expect(t, "w", "id", "0 1")
	expect(t, "v", "n", "200000")
}

func TestWorkersShareTheFilesOfAWatchedFolder(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	body := string(runtest.LargeParquet(t))
	write(t, "a.parquet", body)
	script := `create table t with (connector = 'file', url = '*.parquet', watch = '1s');
		create materialized view v as select count(*) || ',' || sum(id) r from t;`
	hasMerged := func(files int) func(*pb.Manifest) bool {
		return func(m *pb.Manifest) bool {
			src := m.Sources[0]
			return len(src.Splits) == files && src.PastRows == int64(files)*runtest.LargeRows
		}
	}
	synctest.Test(t, func(t *testing.T) {
		c := runtest.NewCluster(t, nil)
		c.Opt.Checkpoint, c.Opt.Rate = time.Second, 10_000
		co := startFourWorkers(c, script)
		c.Wait(co, "one entry for the first file", hasMerged(1))
		generation := c.Manifest().Generation

		write(t, "b.parquet", body)
		c.Wait(co, "rows of all parts", func(m *pb.Manifest) bool {
			readers := map[uint32]bool{}
			for _, s := range m.Sources[0].Splits {
				if s.Rows > 0 && !s.Ended {
					readers[s.Group] = true
				}
			}
			return len(readers) == 4
		})
		if c.Manifest().Generation != generation {
			t.Error("the workers have restarted for the new parts")
		}
		co.Kill()
		co = c.Coordinator()
		c.Wait(co, "one entry for each file", hasMerged(2))
		co.Kill()
		runtest.SameRows(t, "the view", []string{"440000,48399780000"}, clusterRows(c))
		if n := c.Manifest().Sources[0].PastSplits; n != 0 {
			t.Errorf("%d splits count as deleted", n)
		}
	})
}

func TestEditsOverAWatchedDividedFile(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	body := runtest.LargeParquet(t)
	damaged := slices.Clone(body)
	clear(damaged[len(body)*50/100 : len(body)*60/100])
	write(t, "a.parquet", string(body))
	script := `create table t with (connector = 'file', url = '*.parquet', watch = '1s');
		create materialized view v as select count(id) n from t where id >= 0;`
	play(t, script)
	play(t, script)
	script = strings.Replace(script, ">= 0", ">= 20000", 1) // merged parts must not pass for lost input
	play(t, script)
	expect(t, "v", "n", "200000")

	script += "create materialized view w as select sum(id % 2) n from t;"
	play(t, script)
	write(t, "b.parquet", string(damaged)) // for both twins
	play(t, script)
	expect(t, "v", "n", "360000")
	script += `create table o with (connector = 'stdout', begin = 'now'); insert into o select id from t where id < 0`
	play(t, script)
	write(t, "b.parquet", string(body))
	play(t, script)
	expect(t, "v", "n", "400000")
	expect(t, "w", "n", "220000")
}

func TestADividedFileIsReplaced(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	body := string(runtest.LargeParquet(t))
	write(t, "a.parquet", body)
	const script = `create table t with (connector = 'file', url = '*.parquet' /**/);
		create materialized view v as select count(id) n from t`
	play(t, script)
	writer := strings.LastIndex(body, "sabot") // in the footer
	write(t, "a.parquet", body[:writer]+"S"+body[writer+1:])
	if err := start(t, sqljob.Parse("shop.sql", script, nil), false); !strings.Contains(fmt.Sprint(err), "has changed") {
		t.Fatalf("got the error %v, want one about the changed file", err)
	}
	for range 2 {
		play(t, strings.Replace(script, "/**/", ", on_loss = 'skip'", 1))
		expect(t, "v", "n", "440000")
	}
}

func TestAnEditOrdersTheOpenPartsOfAFile(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	write(t, "in.parquet", string(runtest.LargeParquet(t)))
	script := `create table t with (connector = 'file', url = '*.parquet');
		create materialized view v as select count(distinct id / 1000) || ',' || count(*) r from t;`
	synctest.Test(t, func(t *testing.T) {
		c := runtest.NewCluster(t, func() *sabot.Job { return sqljob.Parse("meters.sql", script, nil) })
		c.Opt.Checkpoint = time.Second
		worker, co := c.Worker("before"), c.Coordinator()
		c.Wait(co, "the first rows", func(m *pb.Manifest) bool { return m.Sources[0].Splits[0].Rows > 0 })
		co.Kill()
		worker.Kill()
		co = startFourWorkers(c, script+`create materialized view w as select array_agg(id) from t where id < 9;
			create table o with (connector = 'stdout', begin = 'now');
			insert into o select id from t where id < 0`)
		c.Wait(co, "one part at a time", func(m *pb.Manifest) bool { return m.Sources[0].Sequential })
		<-co.Ended
		if co.Err != nil {
			t.Fatal(co.Err)
		}
		runtest.SameRows(t, "the view", []string{"220,220000"}, clusterRows(c))
	})
}

func TestAPythonFunctionUsesIdleLanes(t *testing.T) {
	tier.Integration(t)
	if runtime.GOMAXPROCS(0) < 2 {
		t.Skip("there is one interpreter for each core")
	}
	const script = `create function f(n bigint) returns bigint[] language python with (rows = 8) as $$
			import os, time
			time.sleep(0.004)
			return [n, os.getpid()] $$;
		create materialized view v as select count(*) filter (where a[1] = n) n, count(distinct a[2]) interpreters
		from (select n, f(n) a from 'in.csv')`
	lines := "n\n"
	for n := range 100 {
		lines += fmt.Sprintln(n)
	}
	for lanes := 1; lanes <= 2; lanes++ {
		t.Chdir(t.TempDir())
		write(t, "in.csv", lines)
		_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), run.Options{Bucket: "state", Lanes: lanes})
		if err != nil {
			t.Fatal(err)
		}
		expect(t, "v", "n interpreters", fmt.Sprint("100,", lanes))
	}
}

// All rows are equal, so no key could spread them.
func TestAPythonFunctionSpreadsOverWorkers(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	const rows = 1000
	c := runtest.NewRealTimeCluster(t, "Python", nil)
	co := startFourWorkers(c, `create table t (n int) with (connector = 'file', url = '*.csv', watch = '100ms');
		create function pid(n int) returns int language python with (spread = true) as 'return __import__("os").getpid()';
		create materialized view v as select count(*) <= 1.5 * 1000 / 4 as r from t group by pid(n)`)
	c.Wait(co, "four workers", func(m *pb.Manifest) bool { return len(checkpoint.GroupsIn(m, 1)) == 4 })
	write(t, ".in", "n\n"+strings.Repeat("1\n", rows))
	if err := os.Rename(".in", "in.csv"); err != nil {
		t.Fatal(err)
	}
	c.Wait(co, "all rows", func(m *pb.Manifest) bool {
		return slices.ContainsFunc(m.Sources[0].Splits, func(s *pb.Split) bool { return s.Rows == rows })
	})
	co.Kill()
	if got := clusterRows(c); len(got) < 4 || slices.ContainsFunc(got, func(r string) bool { return r[0] != 't' }) {
		t.Errorf("whether each interpreter has at most 1.5 times the mean: %v", got)
	}
}

func TestSpreadKeepsResults(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	const script = `create table t (n int, at timestamptz, watermark for at as at)
			with (connector = 'file', url = '*.csv', watch = '1s');
		create function f(n int) returns int language python with (spread = %t) as 'return 2 * n';
		create table o with (connector = 'file', url = 'o', format = 'jsonl');
		insert into o select f(n) from t;
		create materialized view u as select f(f(n)) x from t where f(n) > 2 union all select n from t;
		create materialized view w as select sum(f(n)) x from tumble(t, '1 day') group by window_end`
	for i, spreads := range []bool{false, true, true, false} {
		write(t, fmt.Sprint(i, ".csv"), fmt.Sprintf("n,at\n%d,2024-01-01T00:00:0%[1]dZ\n", i))
		play(t, fmt.Sprintf(script, spreads))
		expect(t, "u", "x", []string{"0", "0 1", "0 1 2 8", "0 1 12 2 3 8"}[i])
		expect(t, "w", "x", fmt.Sprint(i*(i+1)))
	}
}
