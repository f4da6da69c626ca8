package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/iceberg-go/table"
	"github.com/apache/iceberg-go/table/compaction"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/base/nosubstrait" // as in Sabot's programs
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// TestMain runs a job instead of the tests if this is a process of conntest.ChaosJob.
func TestMain(m *testing.M) {
	switch os.Getenv(conntest.JobVariable) {
	case "lake":
		run.Main(lakeJob.build)
	case "follow":
		run.Main(followJob.build)
	}
	os.Exit(m.Run())
}

// lakeJob writes three tables: events is appended to, totals is updated, and most changes of tally are
// deletions and insertions. Each table counts the rows by split, which tells what input it reflects.
type lakeJob struct {
	Lake string `help:"Folder of the tables."`
	Rows int64  `help:"Number of rows."`
}

const splits = 3

func (j lakeJob) input() datagen.Source {
	return datagen.Source{Rows: j.Rows, Splits: splits, Keys: 300}
}

// sized has a known lag, which lets an invocation fan out.
type sized struct{ datagen.Source }

func (s sized) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	schema, all, err := s.Source.Describe(ctx, req)
	for i := range all {
		all[i].Bytes = s.Rows
	}
	return schema, all, err
}

func (j lakeJob) table(name string) Table { return Table{URL: j.Lake + "/" + name} }

func (j lakeJob) build() *sabot.Job {
	job := sabot.NewJob("lake")
	sink := func(name, key string, by ...string) *Sink {
		return &Sink{Table: j.table(name), Key: strings.Fields(key), PartitionBy: by, RollAge: 100 * time.Millisecond}
	}
	rows := job.Source("rows", sized{j.input()}, sabot.EventTime("at"))
	rows.Sink("events", sink("events", "", "bucket(2, key)"))
	counts, sums := []sabot.Agg{sabot.Sum("value").As("total")}, []sabot.Agg{sabot.Count().As("keys")}
	for i, name := range [splits]string{"a", "b", "c"} {
		counts = append(counts, sabot.Count().Where(sabot.Col("row").Mod(splits).Eq(i)).As(name))
		sums = append(sums, sabot.Sum(name).As(name))
	}
	totals := rows.KeyBy("key").Aggregate("by_key", counts...)
	totals.Sink("totals", sink("totals", "key"))
	totals.KeyBy("total").Aggregate("by_total", sums...).Sink("tally", sink("tally", "total", "bucket(2, a)"))
	return job
}

type group struct{ Key, Keys, Total, A, B, C int64 }

var queries = map[string]string{
	"events": `select key, sum(value) total, countif(row % 3 = 0) a, countif(row % 3 = 1) b, countif(row % 3 = 2) c
		from t group by key`,
	"totals": "from t",
	"tally":  "from t",
}

// expected returns the result of a table's query after the given number of rows of each split.
func (j lakeJob) expected(name string, read [splits]int64) []group {
	byKey := map[int64]group{}
	j.Rows = splits * (slices.Max(read[:]) + 1) // an earlier run may have had more input
	for r := range j.input().All() {
		if split := r.Row % splits; r.Row/splits < read[split] {
			g := byKey[r.Key]
			g.Key, g.Total = r.Key, g.Total+r.Value
			*[splits]*int64{&g.A, &g.B, &g.C}[split]++
			byKey[r.Key] = g
		}
	}
	if name != "tally" {
		return slices.SortedFunc(maps.Values(byKey), compareGroups)
	}
	byTotal := map[int64]group{}
	for _, g := range byKey {
		sum := byTotal[g.Total]
		byTotal[g.Total] = group{0, sum.Keys + 1, g.Total, sum.A + g.A, sum.B + g.B, sum.C + g.C}
	}
	return slices.SortedFunc(maps.Values(byTotal), compareGroups)
}

func compareGroups(a, b group) int {
	return slices.Compare([]int64{a.Key, a.Total}, []int64{b.Key, b.Total})
}

// check verifies that each snapshot is the exact result of a prefix of each split, and the last one that of
// all input. Unless the job has been rolled back, the prefixes never shrink.
func (j lakeJob) check(t *testing.T, rolledBack bool) {
	t.Helper()
	for name, query := range queries {
		readings, states := readIndependently[group](t, j.table(name).URL, query, *mostSnapshots), map[[splits]int64]bool{}
		var before [splits]int64
		for _, r := range readings {
			var read [splits]int64
			for _, g := range r.Rows {
				read = [splits]int64{read[0] + g.A, read[1] + g.B, read[2] + g.C}
			}
			slices.SortFunc(r.Rows, compareGroups)
			if want := j.expected(name, read); !slices.Equal(r.Rows, want) {
				t.Fatalf("%s reads snapshot %d of %s as\n%.900s\nwant\n%.900s", r.Reader, r.Sequence, name,
					fmt.Sprint(r.Rows), fmt.Sprint(want))
			}
			if !rolledBack && (read[0] < before[0] || read[1] < before[1] || read[2] < before[2]) {
				t.Fatalf("%s reads snapshot %d of %s as the rows %v, after %v", r.Reader, r.Sequence, name, read, before)
			}
			before, states[read] = read, true
		}
		if read := before[0] + before[1] + before[2]; read != j.Rows || len(states) < 3 {
			t.Errorf("%s reflects %d of %d rows, and has had %d states", name, read, j.Rows, len(states))
		}
		t.Logf("%s: %d snapshots with %d states", name, len(readings)/2, len(states))
	}
}

// outputs returns the number of outputs that a table has received since it was created.
func (j lakeJob) outputs(t *testing.T, name string) (n int) {
	at, err := j.table(name).open(t.Context())
	must(t, err)
	defer at.Close()
	if err := at.Load(t.Context()); err != nil {
		must(t, withoutNoTable(err))
		return 0
	}
	for _, s := range at.Snapshots() {
		if lake.Summary(&s).Properties[outputProperty] != "" {
			n++
		}
	}
	return n
}

// rivalCatalog lets iceberg-go's own transactions commit to a folder.
type rivalCatalog struct{ *lake.Table }

func (c rivalCatalog) LoadTable(ctx context.Context, name table.Identifier) (*table.Table, error) {
	if err := c.Load(ctx); err != nil {
		return nil, err
	}
	return table.New(name, c.Metadata, "", c.Reader().FS, c), nil
}

func (c rivalCatalog) CommitTable(ctx context.Context, _ table.Identifier, needs []table.Requirement,
	updates []table.Update) (table.Metadata, string, error) {
	err := c.Update(ctx, needs, updates)
	return c.Metadata, "", err
}

// compactAsRival rewrites the files of a table with the compaction of iceberg-go, and reports whether it has.
func compactAsRival(ctx context.Context, at Table) (bool, error) {
	handle, err := at.open(ctx)
	if err != nil {
		return false, err
	}
	defer handle.Close()
	loaded, err := rivalCatalog{handle}.LoadTable(ctx, table.Identifier{"rival"})
	if err != nil {
		return false, withoutNoTable(err)
	}
	config := compaction.DefaultConfig()
	config.MinInputFiles, config.DeleteFileThreshold = 2, 1
	plan, err := compaction.Analyze(ctx, loaded, config)
	if err != nil || len(plan.Groups) == 0 {
		return false, err
	}
	var groups []table.CompactionTaskGroup
	for _, g := range plan.Groups {
		groups = append(groups, table.CompactionTaskGroup{PartitionKey: g.PartitionKey, Tasks: g.Tasks,
			TotalSizeBytes: g.TotalSizeBytes})
	}
	tx := loaded.NewTransaction()
	if _, err = tx.RewriteDataFiles(ctx, groups, table.RewriteDataFilesOptions{}); err == nil {
		_, err = tx.Commit(ctx)
	}
	if errors.Is(err, lake.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

// Processes are killed and frozen at random moments, while a rival compacts the tables.
func TestExactlyOnce(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	faults := conntest.NewChaosJob(t, "")
	j := lakeJob{t.TempDir(), int64(1500 * (faults.Kills + 4*faults.Freezes + 2))}
	processes := conntest.NewChaosJob(t, "lake", "--lake", j.Lake, "--rows", fmt.Sprint(j.Rows), "--rate", "2000",
		"--lanes", "3", "--lease", "200ms")
	var compactions atomic.Int64
	compact := func() {
		for name := range queries {
			if done, err := compactAsRival(t.Context(), j.table(name)); err != nil {
				t.Errorf("compact %s: %v", name, err)
			} else if done {
				compactions.Add(1)
			}
		}
	}
	var rival sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer rival.Wait()
	defer stop()
	rival.Go(func() {
		for tick := time.Tick(700 * time.Millisecond); ctx.Err() == nil; <-tick {
			compact()
		}
	})
	seen := 0
	processes.InjectFaults(func(kill int) {
		if kill%2 == 0 { // on a busy machine, most processes die before they publish
			tier.Wait(t, "two outputs", func() bool { return j.outputs(t, "totals") >= seen+2 })
			seen = j.outputs(t, "totals")
		}
	})
	compact()
	must(t, processes.Start("--rate", "10000").Wait())
	stop()
	rival.Wait()
	if compactions.Load() == 0 {
		t.Error("the rival has never compacted")
	}
	t.Logf("the rival has committed %d times", compactions.Load())
	j.check(t, false)
}

// Three workers are killed in turn.
func TestCluster(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	j, bucket, address := lakeJob{t.TempDir(), 60_000}, t.TempDir(), freeport.Must(t)
	start := func(args ...string) *exec.Cmd {
		return startProcess(t, "lake", append(args, "--bucket", bucket, "--lake", j.Lake, "--rows", fmt.Sprint(j.Rows))...)
	}
	worker := func(rate string) *exec.Cmd { return start("worker", "--coordinator", address, "--rate", rate) }
	coordinator := start("coordinator", "--listen", address, "--checkpoint", "100ms", "--lease", "2s")
	for _, old := range []*exec.Cmd{worker("100"), worker("100"), worker("100")} {
		seen := j.outputs(t, "tally")
		tier.Wait(t, "three outputs", func() bool { return j.outputs(t, "tally") >= seen+3 })
		must(t, old.Process.Kill())
		worker("15000")
	}
	must(t, coordinator.Wait())
	j.check(t, false)
}

// Tasks of an invocation are killed and duplicated.
func TestFanOut(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	j := lakeJob{t.TempDir(), 24_000}
	o := run.Options{Store: mem.New(), Lanes: 1, Rate: 1500, Partitions: 16, MaxWorkers: 3, CatchUp: 3 * time.Second}
	tasks := o
	var calls atomic.Int64
	o.Rate, o.InvokeTask = 200, func(ctx context.Context, payload []byte) ([]byte, error) {
		switch calls.Add(1) % 7 {
		case 1:
			var kill func()
			ctx, kill = context.WithTimeout(ctx, 50*time.Millisecond)
			defer kill()
			_, _ = run.Task(ctx, j.build(), tasks, payload)
			return nil, errors.New("killed")
		case 4:
			var twin sync.WaitGroup
			defer twin.Wait()
			twin.Go(func() { _, _ = run.Task(ctx, j.build(), tasks, payload) })
		}
		return run.Task(ctx, j.build(), tasks, payload)
	}
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	if res, err := run.Invoke(ctx, j.build(), o); err != nil || res.Tasks < 8 {
		t.Fatalf("the invocation ended after %d tasks with the errors %v and %v", res.Tasks, err, res.TaskError)
	}
	j.check(t, false)
}

// A sink that moves, or belongs to a clone, creates its new table and fills it with the current result.
func TestSinksMove(t *testing.T) {
	schema := schemaOf(t, "k int64")
	in, o := ready(t, &Sink{}, schema), run.Options{Store: mem.New(), UntilIdle: true}
	for n, want := range [][]string{{"0|1"}, {"0|1", "1|1"}, {"0|1", "1|1", "2|1"}} {
		if n == 2 {
			pins, store := savepoint.Offline{Bucket: o.Store, Job: "j", Clock: clock.Real()},
				checkpoint.Store{Bucket: o.Store, Paths: checkpoint.NewPaths("j"), Clock: clock.Real()}
			must(t, pins.Create(t.Context(), "id", "now"))
			_, err := savepoint.Clone(t.Context(), pins, store, "now", "twin")
			must(t, err)
			o.As = "twin"
		}
		publish(t, in, uint64(n+1), schema, fmt.Sprint(n))
		job, out := sabot.NewJob("j"), Table{URL: t.TempDir()}
		job.Source("in", Source{Table: in.Table, Watch: time.Second}).KeyBy("k").Aggregate("counts", sabot.Count()).
			Sink("out", &Sink{Table: out, Key: []string{"k"}})
		_, err := run.Run(t.Context(), job, o)
		must(t, err)
		expect(t, out, want...)
	}
}

// Equal intervals are one key in the job, but different strings in the table.
func TestARespelledKeyReplacesItsRow(t *testing.T) {
	schema := schemaOf(t, "n int64; term string")
	in, out, bucket := ready(t, &Sink{}, schema), Table{URL: t.TempDir()}, mem.New()
	for n, row := range []string{"1|30 days", "2|1 mon", "3|1 mon", "4|720:00:00"} {
		publish(t, in, uint64(n+1), schema, row)
		job := sabot.NewJob("j")
		job.Source("in", Source{Table: in.Table, Watch: time.Second}).
			Select(sabot.Col("n"), sabot.Cast(sabot.Col("term"), types.Interval).As("term")).
			KeyBy("term").Top("last", 1, sabot.Desc("n")).Sink("out", &Sink{Table: out, Key: []string{"term"}})
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true})
		must(t, err)
		expect(t, out, row)
	}
}

// A short run stops with an error at a change, and a drain publishes the rows before it.
func TestAChangeStopsTheJob(t *testing.T) {
	schema := schemaOf(t, "k int64")
	in, out, bucket := ready(t, &Sink{Key: []string{"k"}}, schema), Table{URL: t.TempDir()}, mem.New()
	start := func(policy ChangePolicy, drain bool) error {
		job := sabot.NewJob("j")
		job.Source("in", Source{Table: in.Table, Watch: time.Second, OnChange: policy}).Sink("out", &Sink{Table: out})
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: !drain, Drain: drain})
		return err
	}
	publish(t, in, 1, schema, "1")
	must(t, start(Fail, false))
	for n, row := range []string{"2", "1", "3"} {
		publish(t, in, uint64(n+2), schema, row)
	}
	expectInvalid(t, start(Fail, false), "deletes or overwrites")
	must(t, start(Fail, true))
	expect(t, out, "1", "2")
	must(t, start(Skip, false))
	expect(t, out, "1", "2", "3")
}

// After a restore and after --fresh, the tables have neither duplicates nor rows of the abandoned future.
func TestRestoreAndFresh(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	j, bucket := lakeJob{t.TempDir(), 6000}, mem.New()
	pins := savepoint.Offline{Bucket: bucket, Job: "lake", Clock: clock.Real()}
	runUntil := func(outputs int) {
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() {
			_, err := run.Run(ctx, j.build(), run.Options{Store: bucket, Rate: 100, Checkpoint: 50 * time.Millisecond})
			done <- err
		}()
		tier.Wait(t, "outputs", func() bool { return j.outputs(t, "events") >= outputs })
		stop()
		if err := <-done; !errors.Is(err, context.Canceled) {
			must(t, err)
		}
	}
	finish := func(o run.Options) {
		o.Store = bucket
		_, err := run.Run(t.Context(), j.build(), o)
		must(t, err)
	}
	runUntil(2)
	must(t, pins.Create(t.Context(), "id", "early"))
	runUntil(j.outputs(t, "events") + 2)
	finish(run.Options{})
	for range 2 {
		_, _, err := pins.Restore(t.Context(), "early")
		must(t, err)
		finish(run.Options{})
	}
	j.check(t, true)
	j.Rows = 900
	finish(run.Options{Fresh: true})
	j.check(t, true)
}
