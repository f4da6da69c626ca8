package fanout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// fiveViews has branches of different lengths, and joins of stages that are in different waves.
const fiveViews = `
	create table sales (shop int, item int, cents int) with (connector = 'file', url = '${IN}/*.csv', watch = '1s');
	create materialized view shops as select shop, sum(cents) as cents from sales group by shop;
	create materialized view sizes as
		select n, count(*) as items from (select item, count(*) as n from sales group by item) i group by n;
	create materialized view best as
		select item, sum(cents) as cents from sales group by item order by cents desc, item limit 3;
	create materialized view shares as
		select shop, band, b.cents * 100 / s.cents as percent
		from (select shop, item % 3 as band, sum(cents) as cents from sales group by 1, 2) b join shops s using (shop);
	create materialized view ranges as
		select items, count(*) as shops
		from (select shop, count(distinct item) as items from sales where cents > 90 group by shop) s group by items`

// viewRows returns the rows of the five views as CSV.
func viewRows(t *testing.T, bucket *mem.Bucket) string {
	t.Helper()
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	var text strings.Builder
	for _, name := range []string{"shops", "sizes", "best", "shares", "ranges"} {
		query := "select * from shop." + name + " order by 1, 2"
		if err := db.Session().Run(t.Context(), "query", query, session.CSV(&text)); err != nil {
			t.Fatal(err)
		}
	}
	return text.String()
}

func TestTasksShareAWatchedFile(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	body := runtest.LargeParquet(t)
	job := func() *sabot.Job {
		return sqljob.Parse("shop.sql", `create table t with (connector = 'file', url = '*.parquet', watch = '1s');
			create materialized view v as select count(*) n, sum(id) s from t`, nil)
	}
	synctest.Test(t, func(t *testing.T) {
		o := newRig(t, workload{}).options
		o.Rate = 10_000
		invocation := o
		var readers atomic.Int64
		invocation.InvokeTask = func(ctx context.Context, payload []byte) ([]byte, error) {
			m, _, _ := checkpoint.Store{Bucket: o.Store, Paths: checkpoint.NewPaths("shop")}.ReadBare(ctx)
			groups := map[uint32]bool{}
			for _, s := range checkpoint.Splits(m) {
				if !s.Ended {
					groups[s.Group] = true
				}
			}
			if len(groups) == 4 {
				readers.Add(1)
			}
			return run.Task(ctx, job(), o, payload)
		}
		for _, name := range []string{"a.parquet", "b.parquet"} {
			if err := os.WriteFile(name, body, 0o600); err != nil {
				t.Fatal(err)
			}
			res, err := run.Invoke(t.Context(), job(), invocation)
			if n := readers.Swap(0); err != nil || res.End != run.InvocationIdle || n == 0 {
				t.Fatalf("%s: %d tasks ran with four readers, and the invocation ended with %#v, %v", name, n, res, err)
			}
		}
		db := session.Open(session.Options{Bucket: o.Store})
		defer db.Close()
		var got strings.Builder
		err := db.Session().Run(t.Context(), "query", "select * from shop.v", session.CSV(&got))
		if want := "n,s\n440000,48399780000\n"; err != nil || got.String() != want {
			t.Errorf("the view has %q and the error %v, want %q", got.String(), err, want)
		}
	})
}

// The number of tasks depends on the longest path through the job, not on the number of its stages.
func TestIndependentStagesShareAWave(t *testing.T) {
	tier.Integration(t)
	const rows, maxTasks = 12_000, 15
	var input strings.Builder
	input.WriteString("shop,item,cents\n")
	for i := range rows {
		c := clicks{rows: rows}.at(0, i)
		fmt.Fprintf(&input, "%d,%d,%d\n", i%17, c.User, c.Amount)
	}
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "sales.csv"), []byte(input.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	job := func() *sabot.Job { return sqljob.Parse("shop.sql", fiveViews, map[string]string{"IN": folder}) }

	synctest.Test(t, func(t *testing.T) {
		alone, bucket := mem.New(), mem.New()
		if _, err := run.Run(t.Context(), job(), run.Options{Store: alone, Lanes: 1, UntilIdle: true}); err != nil {
			t.Fatal(err)
		}
		r := newRig(t, workload{})
		o := r.options
		o.Store, o.Rate, o.MaxWorkers = bucket, 1000, 2
		var mu sync.Mutex
		var stages int
		tasks := map[uint64]int{} // by the checkpoint from which they start
		var calls atomic.Int64
		invocation := o
		invocation.InvokeTask = func(ctx context.Context, payload []byte) ([]byte, error) {
			m, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("shop")}.ReadBare(ctx)
			mu.Lock()
			tasks[m.GetEpoch()]++
			stages = len(m.GetStages())
			mu.Unlock()
			if err == nil && calls.Add(1)%5 == 0 { // a task may run twice
				_, _ = run.Task(ctx, job(), o, payload)
			}
			return run.Task(ctx, job(), o, payload)
		}
		res, err := run.Invoke(t.Context(), job(), invocation)
		if err != nil || res.End != run.InvocationIdle || res.RowsRead != rows || len(tasks) < 2 {
			t.Fatalf("after the tasks %v, the invocation ended with %#v, %v", tasks, res, err)
		}
		t.Logf("%d keyed stages; tasks by checkpoint: %v; %v", stages, tasks, res.TaskError)
		for epoch, n := range tasks {
			if n > maxTasks || n >= 2*stages {
				t.Errorf("%d stages took %d tasks after checkpoint %d", stages, n, epoch)
			}
		}
		if got, want := viewRows(t, bucket), viewRows(t, alone); got != want {
			t.Errorf("the views are\n%s\nwant\n%s", got, want)
		}
	})
}
