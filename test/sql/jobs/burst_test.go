package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const slowSeries = "create materialized view v as select slow(i) from 'numbers.csv', generate_series(0, 99) i where k = 0"

var rowByRow = sqljob.Batching{Rows: 1, Concurrency: 1}

func invokeFor(t *testing.T, timeout time.Duration, job *sabot.Job, o run.Options) (run.Result, error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	o.Lanes, o.Partitions = 2, 2
	return run.Invoke(ctx, job, o)
}

// The calls take 100 seconds, and an invocation has 20.
func TestBurstSpansInvocations(t *testing.T) {
	t.Chdir(t.TempDir())
	writeNumbers(t, 100)
	times := "k,at\n"
	for k := range 100 {
		times += fmt.Sprintf("%d,1999-01-01 00:00:00\n", k)
	}
	write(t, "times.csv", times)
	const view = changingTable + "create materialized view v as "
	for name, script := range map[string]string{
		"series": slowSeries,
		"window": `create table e (k int, at timestamp, watermark for at as at)
				with (connector = 'file', url = 'times.csv');
			create materialized view v as select slow(max(k))
			from tumble(e, interval '1 hour') group by window_start, k`,
		"groups": view + "select slow(max(id)) from t group by k",
		"join":   view + "select slow(a.k + b.k - 99) from t a join t b on a.note = b.note where b.k = 99",
		"unnest": view + "select slow(i) from (select array_agg(k) a from t) x, unnest(a) i",
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &slowFunction{Batching: rowByRow, perRow: time.Second}
			o := run.Options{Store: mem.New()}
			for n := 1; ; n++ {
				result, err := invokeFor(t, 20*time.Second, f.job(script), o)
				t.Logf("%s: checkpoint %d, %d calls", name, result.Epoch, f.rows.Load())
				if err != nil || n > 9 {
					t.Fatalf("invocation %d has the error %v, want at most 9 and no errors", n, err)
				}
				// Each deadline cancels one call.
				if f.rows.Load() > int64(100+n) {
					t.Fatal("completed calls have been repeated")
				}
				if result.End != run.InvocationDeadline {
					break
				}
			}
			expectRow(t, o.Store, "select count(distinct slow), sum(slow) from shop.v", "100,4950")
			if _, _, err := o.Store.Stat(t.Context(), "shop/ANSWERS"); !errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("the saved answers remain: %v", err)
			}
		})
	}
}

// Saved answers must not let the source run ahead, or the checkpoint would grow with each replay.
func TestConsecutiveBurstsCommit(t *testing.T) {
	t.Chdir(t.TempDir())
	writeNumbers(t, 100)
	const query = "create materialized view v as select slow(i) from %s, generate_series(30 * k, 30 * k + 29) i"
	for _, script := range []string{fmt.Sprintf(query, "'numbers.csv'"), changingTable + fmt.Sprintf(query, "t")} {
		synctest.Test(t, func(t *testing.T) {
			f := &slowFunction{Batching: rowByRow, perRow: time.Second}
			o := run.Options{Store: mem.New()}
			for n := range 40 {
				result, err := invokeFor(t, 20*time.Second, f.job(script), o)
				if err != nil {
					t.Fatal(n, err)
				}
				if result.RowsRead > 0 {
					t.Logf("invocation %d has committed %d rows, after %d calls", n, result.RowsRead, f.rows.Load())
					return
				}
			}
			t.Errorf("nothing is committed after %d calls", f.rows.Load())
		})
	}
}

func TestStuckInvocationNamesItsFunction(t *testing.T) {
	t.Chdir(t.TempDir())
	writeNumbers(t, 1)
	const script = "create materialized view v as select slow(k) from 'numbers.csv'"
	for _, remedy := range []string{"timeout", "--until-idle"} {
		synctest.Test(t, func(t *testing.T) {
			f := &slowFunction{Batching: rowByRow, perRow: 25 * time.Second}
			o := run.Options{Store: mem.New()}
			result, err := invokeFor(t, 20*time.Second, f.job(script), o)
			const problem = "function slow: the calls of one checkpoint take longer than an invocation"
			for _, want := range []string{problem, "no call has completed", remedy} {
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Fatalf("after checkpoint %d and %d rows, the error is %v, want %q", result.Epoch, result.RowsRead, err, want)
				}
			}
			if remedy == "--until-idle" {
				runUntilIdle(t, f.job(script), o)
			} else if _, err := invokeFor(t, time.Minute, f.job(script), o); err != nil {
				t.Fatal(err)
			}
			expectRow(t, o.Store, countSlow, "1,1")
		})
	}
}

// New input changes every group between two invocations.
func TestChangingArgumentsFailTheInvocation(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = changingTable + `create materialized view v as
		select slow(i + top) from (select max(k) top from t) x, generate_series(0, 99) i`
	synctest.Test(t, func(t *testing.T) {
		f := &slowFunction{Batching: rowByRow, perRow: time.Second}
		o := run.Options{Store: mem.New()}
		var err error
		for i := 0; i < 12 && err == nil; i++ {
			write(t, fmt.Sprintf("t-%d.jsonl", i), upsertEvent(i, 1000*i, 0))
			_, err = invokeFor(t, 20*time.Second, f.job(script), o)
		}
		if !strings.Contains(fmt.Sprint(err), "keep changing") {
			t.Fatalf("the error is %v", err)
		}
		runUntilIdle(t, f.job(script), o)
		expectRow(t, o.Store, countSlow, "100,100")
	})
}
