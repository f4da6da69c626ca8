package session

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// sortedLines runs a script, and returns its CSV output in sorted order.
func sortedLines(t *testing.T, s *Session, script string) []string {
	t.Helper()
	var out strings.Builder
	if err := s.Run(t.Context(), "test", script, CSV(&out)); err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(strings.Lines(out.String()))
}

// randomRelation returns a query with the columns k and v. It may read the shared subquery w.
func randomRelation(r *rand.Rand, depth int) string {
	pick := func(options ...string) string { return options[r.IntN(len(options))] }
	if depth == 0 {
		return "select k, v from " + pick("a", "b", "c", "w") + pick("", "", " where v > 1", " where k < 0")
	}
	x, y := randomRelation(r, depth-1), randomRelation(r, r.IntN(depth))
	on := pick("x.k = y.k", "x.k = y.k", "x.v = y.k", "x.k = y.k and x.v = y.v", "x.k = y.k and x.v <> y.v",
		"x.k is not distinct from y.k", "x.k < y.v and y.k = 2")
	return fmt.Sprintf(pick(
		"select x.k, y.v from (%s) x join (%s) y on %s",
		"select y.k, x.v from (%s) x "+pick("left", "right", "full")+" join (%s) y on %s",
		"select * from (%s) x where "+pick("", "not")+" exists (select from (%s) y where %s)",
		"select k, (select max(y.v) from (%[2]s) y where %[3]s) v from (%[1]s) x",
		"select x.k, count(*) v from (%s) x, (%s) y where %s group by 1",
		"select k, min(v) v from (%[1]s) x group by k",
		"select * from (%[1]s) x order by 1, 2 limit 5",
		"(%[1]s) union all (%[2]s)",
	), x, y, on)
}

func TestBoundedPlansEqualIncrementalPlans(t *testing.T) {
	tier.Integration(t)
	r := rand.New(rand.NewPCG(1, 2))
	values := []string{"null", "-9223372036854775807", "9223372036854775807", "16777217", "-1", "0", "1", "2", "3", "4"}
	var setup strings.Builder
	for i, table := range []string{"a", "b", "c"} {
		fmt.Fprintf(&setup, "create table %s (k bigint, v bigint);", table)
		for range 3 << i {
			fmt.Fprintf(&setup, "insert into %s values (%s, %s);", table, values[r.IntN(10)], values[r.IntN(10)])
		}
	}
	bounded, incremental := Open(Options{}).Session(), Open(Options{incremental: true}).Session()
	sortedLines(t, bounded, setup.String())
	sortedLines(t, incremental, setup.String())
	rows := 0
	for range 200 {
		q := "with w as (select * from b union select * from a) " + randomRelation(r, 1+r.IntN(3))
		got, want := sortedLines(t, bounded, q), sortedLines(t, incremental, q)
		rows += len(want) - 1
		if !slices.Equal(got, want) {
			t.Fatalf("%s\nbounded: %q\nincremental: %q", q, got, want)
		}
	}
	if rows < 500 {
		t.Errorf("the queries have only %d rows", rows)
	}
}

func TestMemoryLimit(t *testing.T) {
	s := Open(Options{Memory: 4 << 20}).Session()
	sortedLines(t, s, "create table t as select i from generate_series(1, 10000) i")
	const pairs = "select a.i x, b.i y from t a, t b"
	for _, q := range []string{
		pairs + " order by 2, 1",
		"select count(*) from (select distinct * from (" + pairs + "))",
		"select cardinality(array_agg(x)) from (" + pairs + ")",
		"select count(distinct x::bigint * 10000 + y) from (" + pairs + ")",
		"select max(n) from (select row_number() over (order by x, y) n from (" + pairs + "))",
		"select max(x) from (" + pairs + " order by 2, 1 limit 50000000)",
		"select count(*) from (" + pairs + ") p join (" + pairs + ") q on p.x = -q.y",
		"with p as (" + pairs + ") select count(*) from p where x > (select avg(y) from p)",
		"create table u as " + pairs,
		"create materialized view u as " + pairs,
	} {
		err := s.Run(t.Context(), "test", q, CSV(new(strings.Builder)))
		if e, _ := errors.AsType[*Error](err); e == nil || e.State != sqlstate.OutOfMemory {
			t.Errorf("%s: the error is %v", q, err)
		}
	}
	// The larger input of a join is not stored.
	got := sortedLines(t, s,
		"select count(*) from t a, generate_series(0, 99) g where a.i + g * 10000 in (select i from t)")
	if got[0] != "10000\n" {
		t.Errorf("the count is %q", got)
	}
}

func TestLongSeriesNeedsLittleMemory(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := sortedLines(t, Open(Options{}).Session(), "select * from generate_series(1, 100000000) limit 1")
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; got[0] != "1\n" || allocated > 100<<20 {
		t.Errorf("the result %q took %d MiB", got, allocated>>20)
	}
}

func TestCancelJoinWithoutMatches(t *testing.T) {
	s := Open(Options{}).Session()
	sortedLines(t, s, "create table t as select i from generate_series(1, 200000) i")
	ctx := &countdown{Context: t.Context(), checks: 1000} // far more than the tables have batches
	err := s.Run(ctx, "test", "select count(*) from t a, t b where a.i + b.i < 0", CSV(new(strings.Builder)))
	if e, _ := errors.AsType[*Error](err); e == nil || e.State != sqlstate.QueryCanceled {
		t.Errorf("the error is %v", err)
	}
}

// countdown is a context that is canceled once it has been checked a number of times.
type countdown struct {
	context.Context
	checks int
}

func (c *countdown) Value(any) any { return nil } // hides the cause of the parent

func (c *countdown) Err() error {
	if c.checks--; c.checks < 0 {
		return context.Canceled
	}
	return nil
}

// The limit turns growth into a failure: all rows that pass through would need many times as much.
func TestViewsDoNotGrowUnderChurn(t *testing.T) {
	tier.Integration(t)
	s := Open(Options{Memory: 2 << 20}).Session()
	sortedLines(t, s, `create table t as select i, 'row ' || i s from generate_series(1, 1000) i;
		create materialized view joined as select a.s, b.i from t a left join t b on a.i = b.i + 1;
		create materialized view grouped as select s, max(i), count(distinct i) from t group by 1;
		create materialized view best as select * from t order by s limit 10;
		create materialized view ranked as select i, rank() over (partition by i / 10 order by s) from t`)
	for range 100 {
		sortedLines(t, s, "update t set i = i + 1000, s = 'row ' || i; flush")
	}
	if got := sortedLines(t, s, "select min(i), count(*) from joined"); got[0] != "100001,1000\n" {
		t.Errorf("the view has %q", got)
	}
}

// A cross join keeps all rows under one key, and indexes them for a batch of retractions.
func TestManyRetractionsOfOneKey(t *testing.T) {
	s := Open(Options{}).Session()
	const query = "select i % 700 n, s from t where i % 700 > (select avg(i % 10) from t)"
	sortedLines(t, s, `create table t as select i, nullif('s' || i % 3, 's0') s from generate_series(1, 5000) i;
		create materialized view v as `+query)
	for _, change := range []string{
		"delete from t where i % 7 < 3",
		"update t set i = i + 1 where i > 2000; delete from t where i % 5 = 0",
		"delete from t where i > 10",
	} {
		got, want := sortedLines(t, s, change+"; select * from v"), sortedLines(t, s, query)
		if !slices.Equal(got, want) {
			t.Fatalf("after %s, the view has %d rows, and the query %d", change, len(got), len(want))
		}
	}
}
