package sqlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// watchedJob is a job j over a watched folder, with the view total.
type watchedJob struct {
	*testing.T
	dir   string
	total string // the expression of its view; empty: the sum
}

func newWatchedJob(t *testing.T) watchedJob {
	j := watchedJob{T: t, dir: t.TempDir()}
	j.add("1.csv", "n\n5\n")
	return j
}

func (j watchedJob) add(name, rows string) {
	path := filepath.Join(j.dir, "in", name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(rows), 0o600)); err != nil {
		j.Fatal(err)
	}
}

func (j watchedJob) run(ctx context.Context, opt run.Options) error {
	job := sqljob.Parse("j.sql", fmt.Sprintf(`
		create table numbers (n int) with (connector = 'file', url = '%s/in/', format = 'csv', watch = '1s');
		create materialized view total as select %s from numbers`, j.dir, cmp.Or(j.total, "sum(n)")), nil)
	opt.Bucket, opt.Partitions, opt.FailOnBadRecord = j.dir+"/bucket", 1, true
	_, err := run.Run(ctx, job, opt)
	return err
}

// ask returns the rows of a query, and its standard error.
func (j watchedJob) ask(query string) (rows, warnings string) {
	var out, errs strings.Builder
	runWith(j.Context(), Process{Out: &out, Err: &errs}, "--bucket", j.dir+"/bucket", "--csv", "-c", query)
	_, rows, _ = strings.Cut(strings.TrimSpace(out.String()), "\n")
	return rows, errs.String()
}

func (j watchedJob) want(query, want string) {
	j.Helper()
	if got, warnings := j.ask(query); got != want || warnings != "" {
		j.Errorf("%s: got %q and %q, want %q", query, got, warnings, want)
	}
}

func TestViewOfAFailedJobAnswersWithAWarning(t *testing.T) {
	j := newWatchedJob(t)
	if err := j.run(t.Context(), run.Options{UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	j.want(`select job, name, state, checkpoint > 0, committed_at <= now(), lag > '0', failed, error is null
		from sabot_views`, "j,total,stopped,t,t,t,f,t")
	j.want("select * from j.total", "5")

	j.add("2.csv", "n\nfive\n")
	if j.run(t.Context(), run.Options{UntilIdle: true}) == nil {
		t.Fatal("the job has not failed")
	}
	j.want("select state, lag > '0', failed, error like '%five%' from pg_catalog.sabot_views", "failed,t,t,t")
	const warning = "WARNING: view j.total may be out of date, because its job has failed: "
	if rows, got := j.ask("select * from j.total"); rows != "5" || !strings.HasPrefix(got, warning) {
		t.Errorf("got %q and %q, want the last rows and a warning", rows, got)
	}

	j.add("2.csv", "n\n5\n")
	if err := j.run(t.Context(), run.Options{UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	j.want("select failed, sum from sabot_views, j.total", "f,10")
}

func TestIdleJobHasNoLagUntilItStops(t *testing.T) {
	tier.Integration(t)
	j := newWatchedJob(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- j.run(ctx, run.Options{}) }()
	tier.Wait(t, "the job to have no lag, long after its last commit", func() bool {
		rows, _ := j.ask("select state, lag, committed_at < now() - interval '7 seconds' from sabot_views")
		return rows == "running,00:00:00,t"
	})
	committed, _ := j.ask("select committed_at from sabot_views") // the stop commits once more, without new rows
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	j.want("select state, lag > '0', lag < now() - timestamptz '"+committed+"' from sabot_views", "stopped,t,t")
}

func TestCatalogHasTheQueryOfAView(t *testing.T) {
	j := newWatchedJob(t)
	if err := j.run(t.Context(), run.Options{UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	for _, query := range []string{
		"select definition from sabot_views",
		"select btrim(definition, ' ;') from pg_matviews",
		"select btrim(pg_get_viewdef('j.total'::regclass), ' ;')",
	} {
		j.want(query, "select sum(n) from numbers")
	}
}

func TestReplacedViewShowsItsOwnCheckpoint(t *testing.T) {
	j := newWatchedJob(t)
	j.add("2.csv", "n\n"+strings.Repeat("1\n", 5000))
	if err := j.run(t.Context(), run.Options{UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	before, _ := j.ask("select checkpoint, committed_at from sabot_views")

	j.total = "sum(2 * n)"
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- j.run(ctx, run.Options{Rate: 50}) }()
	tier.Wait(t, "the build to begin", func() bool {
		rows, _ := j.ask("select building like '% done' from sabot_views")
		return rows == "t"
	})
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	j.want("select checkpoint, committed_at from sabot_views where lag > '0'", before)
	const warning = "WARNING: view j.total has the rows of its earlier definition"
	if rows, got := j.ask("select * from j.total"); rows != "5005" || !strings.HasPrefix(got, warning) {
		t.Errorf("got %q and %q, want the earlier rows and a warning", rows, got)
	}

	if err := j.run(t.Context(), run.Options{UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	j.want("select building is null, sum from sabot_views, j.total", "t,10010")
}

func TestViewWithLateRowsAnswersWithAWarning(t *testing.T) {
	j := watchedJob{T: t, dir: t.TempDir()}
	script := fmt.Sprintf(`create table e (at timestamptz, watermark for at as at)
		with (connector = 'file', url = '%s/*.csv');
		create materialized view v as select count(*) from tumble(e, '1 day') group by window_start`, j.dir)
	for _, day := range []string{"2024-01-05", "2024-01-01"} {
		if err := os.WriteFile(j.dir+"/"+day+".csv", []byte("at\n"+day+"T00:00:00Z\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		opt := run.Options{Bucket: j.dir + "/bucket", Partitions: 1, UntilIdle: true}
		if _, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil), opt); err != nil {
			t.Fatal(err)
		}
	}
	if _, warnings := j.ask("table j.v"); !strings.Contains(warnings, "view j.v omits 1 late row") {
		t.Errorf("the warnings are %q", warnings)
	}
}
