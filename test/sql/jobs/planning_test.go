package jobs_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The first start lowers the statements, and the second copies their nodes.
func TestTheNextStartArrivesAtTheSamePlan(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v,at\na,1,2026-01-01 00:00:00\n")
	write(t, "u1.csv", "k,w\na,10\n")
	script := `create table t (k text, v int not null, at timestamp, twice as v * 2, watermark for at as at)
			with (connector = 'file', url = 't*.csv', watch = '1s');
		create table u (k text, w int) with (connector = 'file', url = 'u*.csv');
		create table late with (connector = 'file', url = 'late', format = 'csv');
		create table out with (connector = 'file', url = 'out', format = 'csv', changes = true);
		create materialized view joined as select twice, w from t join u using (k);
		create materialized view shared as select v + w as n from t join u using (k);
		create materialized view ranked as select k, rank() over (order by v) from t union all values ('none', 0);
		create materialized view totals as select k, string_agg(v::text, ','), sum(v) / 100 as s from t group by k;
		create materialized view hourly as select count(*) from tumble(t, interval '1 hour', late => late) group by window_end;
		create index on joined (w);
		insert into out select v, w from t join u for system_time as of proctime() u using (k);`
	for _, edit := range []*strings.Replacer{
		strings.NewReplacer(),
		strings.NewReplacer("sum(v) / 100", "sum(v) / 100.0", "create index", "create materialized view n as table ranked; create index"),
	} {
		script = edit.Replace(script)
		play(t, script)
		first := open(t).Manifest().Plan
		play(t, script)
		if second := open(t).Manifest().Plan; !bytes.Equal(first, second) {
			t.Errorf("the plan has changed from\n%s\nto\n%s", first, second)
		}
	}
}

// A view keeps no expression that its query has lost, because that could still fail.
func TestAViewOverStoredAggregatesMayBecomeConstant(t *testing.T) {
	for _, columns := range []string{"10 / (sum(v) - 4) as s from t group by k", "sum(v) + 1 as s from t group by k having count(*) > 0"} {
		t.Chdir(t.TempDir())
		write(t, "t1.csv", "k,v\na,4\nb,5\n")
		const start = "create table t (k text, v int) with (connector = 'file', url = 't*.csv', watch = '1s'); " +
			"create materialized view v as select "
		play(t, start+columns)
		_, rest, _ := strings.Cut(columns, " as s ")
		play(t, start+"1 as s "+rest)
		expect(t, "v", "s", "1 1")
	}
}

func TestAnIntervalJoinContinuesWithAnotherProjection(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = `create table t (k text, v int, at timestamp, watermark for at as at)
			with (connector = 'file', url = 't*.csv', watch = '1s');
		create table out with (connector = 'file', url = 'out', format = 'csv');
		insert into out select %s as s from t a join t b
			on a.k = b.k and b.at between a.at + interval '1 second' and a.at + interval '1 hour'`
	write(t, "t1.csv", "k,v,at\na,1,2026-01-01 00:00:00\n")
	play(t, fmt.Sprintf(script, "(a.v + b.v)::text"))
	write(t, "t2.csv", "k,v,at\na,2,2026-01-01 00:01:00\n")
	play(t, fmt.Sprintf(script, "(a.v + b.v)::text || a.v * b.v"))
	files, _ := filepath.Glob("out/*.csv") // the pattern is valid
	if len(files) != 1 {
		t.Fatalf("got the files %q, want one", files)
	}
	if got, err := os.ReadFile(files[0]); string(got) != "s\n32\n" || err != nil {
		t.Errorf("got %q and the error %v, want the match with the stored row", got, err)
	}
}

// The planner keys this view by all its columns, which is no reason to give them a fixed type.
func TestTheKeyOfAViewDoesNotAffectInferredJSON(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.jsonl", `{"p":{"a":1,"b":"x"}}`+"\n"+`{"p":{"a":"z","c":[1]}}`+"\n")
	play(t, `create table t with (connector = 'file', url = 't*.jsonl', watch = '1s');
		create materialized view v as select p, p->>'a' as a from t`)
	views, err := open(t).Materialized()
	if err != nil {
		t.Fatal(err)
	}
	if got := views[0].Schema.Field(0).Type; !types.IsJSON(got) {
		t.Errorf("the column has the type %s, want jsonb", types.Name(got))
	}
}

func TestOnlyTheSameProgramCanAttachToAStoredPlan(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k\na\n")
	const script = `create table t (k text) with (connector = 'file', url = '${FILES}', watch = '1s');
		create materialized view v as select k from t union all values ('b');`
	parse := func(script, files string) *sabot.Job {
		return sqljob.Parse("shop.sql", script, map[string]string{"FILES": files})
	}
	if err := start(t, parse(script, "t*.csv"), false); err != nil {
		t.Fatal(err)
	}
	stored, err := checkpoint.PlanOf(open(t).Manifest())
	if err != nil {
		t.Fatal(err)
	}
	attached, err := (*outline.Job)(parse(script, "t*.csv")).Attach(stored)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range attached.Nodes {
		if (n.Source != nil) != (n.Impl != nil) || !strings.HasPrefix(n.At, "shop.sql:") {
			t.Errorf("the %s %q has the connector %v and the location %q", n.Kind, n.Name, n.Impl, n.At)
		}
	}
	for name, other := range map[string]*sabot.Job{
		"another view":     parse(strings.Replace(script, "view v", "view w", 1), "t*.csv"),
		"another location": parse(script, "u*.csv"),
	} {
		if _, err := (*outline.Job)(other).Attach(stored); sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("%s: got the error %v, want one of kind Invalid", name, err)
		}
	}
}

func runFolder(b *testing.B, script string) {
	b.Helper()
	if _, err := run.Run(b.Context(), sqljob.Parse("j.sql", script, nil), run.Options{Bucket: "bucket", UntilIdle: true}); err != nil {
		b.Fatal(err)
	}
}

// reportCPU returns a function that reports the CPU time since this call. A short run mostly waits.
func reportCPU(b *testing.B) (stop func()) {
	seconds := func() float64 {
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
	}
	start := seconds()
	return func() { b.ReportMetric((seconds()-start)/float64(b.N), "cpu-s/op") }
}

// Each iteration is a short run that changes one view.
func BenchmarkEditBesideViews(b *testing.B) {
	for _, views := range []int{50, 200, 800} {
		b.Run(fmt.Sprint(views), func(b *testing.B) {
			b.Chdir(b.TempDir())
			if err := os.WriteFile("t.csv", []byte("k,a,b\nx,1,9\ny,2,3\n"), 0o644); err != nil {
				b.Fatal(err)
			}
			view := func(name string, n int) string {
				return fmt.Sprintf("create materialized view %s as select k, sum(a + %d) from t where b > %d group by k;", name, n, n%7)
			}
			script := "create table t (k text, a int, b int) with (connector = 'file', url = 't*.csv', watch = '1s');"
			for i := range views {
				script += view(fmt.Sprint("v", i), i)
			}
			runFolder(b, script)
			defer reportCPU(b)()
			for i := 0; b.Loop(); i++ {
				runFolder(b, script+view("edited", views+i))
			}
		})
	}
}

// Each iteration is a short run of an unchanged job.
func BenchmarkStartWithColumns(b *testing.B) {
	for _, columns := range []int{25, 400} {
		b.Run(fmt.Sprint(columns), func(b *testing.B) {
			b.Chdir(b.TempDir())
			var names []string
			for i := range columns {
				names = append(names, fmt.Sprint("c", i))
			}
			rows := strings.Join(names, ",") + "\n" + strings.Repeat("1,", columns-1) + "1\n"
			if err := os.WriteFile("t.csv", []byte(rows), 0o644); err != nil {
				b.Fatal(err)
			}
			script := "create table t (" + strings.Join(names, " int, ") + ` int) with (connector = 'file', url = 't*.csv', watch = '1s');
				create table u (c2 int, c3 int) with (connector = 'file', url = 't*.csv', watch = '1s');
				create materialized view v as select * from t where c1 > 0;
				create materialized view joined as select v.*, u.c3 as other from v join u using (c2);`
			runFolder(b, script)
			defer reportCPU(b)()
			for b.Loop() {
				runFolder(b, script)
			}
		})
	}
}
