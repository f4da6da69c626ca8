package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/bench/harness/report"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// asProgram is an environment variable that makes the test binary act as sabot-bench.
const asProgram = "RUN_SABOT_BENCH"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

// program returns a sabot-bench command. It inherits no SABOT_ variables, which would set flags.
func program(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SABOT_") })
	cmd.Env = append(cmd.Env, asProgram+"=1")
	return cmd
}

var update = flag.Bool("update", false, "rewrite the golden files")

func TestHelp(t *testing.T) {
	tier.Integration(t)
	var got []byte
	for _, name := range []string{"", "cluster", "micro", "state", "soak"} {
		cmd := program(strings.Fields(name + " --help")...)
		cmd.Env = append(cmd.Env, "COLUMNS=100")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("sabot-bench %s --help: %v\n%s", name, err, out)
		}
		got = append(got, out...)
	}
	const path = "testdata/help.golden"
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the help differs from %s (%v); -update rewrites the file:\n%s", path, err, got)
	}
}

// bench runs sabot-bench and returns its figures by name.
func bench(t *testing.T, args ...string) map[string]report.Figure {
	t.Helper()
	cmd := program(args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		t.Fatalf("sabot-bench %v: %v\n%s%s", args, err, out.String(), errs.String())
	}
	all := map[string]report.Figure{}
	for d := json.NewDecoder(&out); d.More(); {
		var f report.Figure
		if err := d.Decode(&f); err != nil {
			t.Fatal(err)
		}
		if _, twice := all[f.Name]; twice {
			t.Errorf("figure %s is printed twice", f.Name)
		}
		if f.Value < 0 || math.IsNaN(f.Value) || math.IsInf(f.Value, 0) {
			t.Errorf("implausible figure %s: %v %s", f.Name, f.Value, f.Unit)
		}
		all[f.Name] = f
	}
	return all
}

var benchAll = flag.Bool("all-parts", false, "run all parts of the cluster benchmark, which takes several minutes")

// The benchmark prints every figure with a plausible value. The speed of the machine does not
// matter.
func TestBenchCluster(t *testing.T) {
	tier.Full(t)
	args := []string{"cluster", "--quick", "--json", "--bucket", t.TempDir()}
	if !*benchAll {
		args = append(args, "--only", "requests")
	}
	got := bench(t, args...)
	want := map[string]string{} // unit by name
	positive := map[string]bool{}
	add := func(name, unit string, above0 bool) { want[name], positive[name] = unit, above0 }
	for _, load := range []string{"idle", "idle_with_standby", "1k", "100k"} {
		unit := "1/checkpoint"
		if strings.HasPrefix(load, "idle") {
			unit = "1/h"
		} else {
			add("requests_"+load+"_checkpoints", "1/s", true)
		}
		for _, op := range []string{"get", "get_range", "stat", "put", "put_if", "list", "delete"} {
			add("requests_"+load+"_"+op, unit, false)
		}
		add("stored_"+load, "MB", true)
		add("dollars_"+load, "$/month", true)
	}
	if *benchAll {
		addOtherParts(add)
	}
	for name, unit := range want {
		f, ok := got[name]
		switch {
		case !ok:
			t.Errorf("figure %s is missing", name)
		case f.Unit != unit:
			t.Errorf("figure %s is in %q, want %q", name, f.Unit, unit)
		case positive[name] && f.Value == 0:
			t.Errorf("figure %s is 0", name)
		}
	}
	for name := range got {
		if _, ok := want[name]; !ok {
			t.Errorf("unexpected figure %s", name)
		}
	}
	// A folder needs no lease, so an idle job sends no requests in so short a time.
	for _, op := range []string{"put", "put_if", "get", "delete", "list"} {
		if n := got["requests_idle_"+op].Value; n != 0 {
			t.Errorf("an idle job sends %v %s requests per hour, want none", n, op)
		}
	}
	// A request may be sent before the first count of checkpoints and counted after it.
	if n := got["requests_1k_put_if"].Value; n < 0.6 || n > 1.5 {
		t.Errorf("%v conditional writes per checkpoint, want 1", n)
	}
	if got["state_large"].Value < got["state_small"].Value {
		t.Errorf("the large state has %v MB, less than the small one with %v MB", got["state_large"].Value,
			got["state_small"].Value)
	}
}

// addOtherParts adds the figures of all parts but the requests.
func addOtherParts(add func(name, unit string, above0 bool)) {
	for _, n := range []int{1, 2, 4} {
		add(fmt.Sprintf("throughput_%d_workers", n), "rows/s", true)
	}
	for _, ms := range []int{200, 1000} {
		for _, n := range []int{1, 2} {
			add(fmt.Sprintf("latency_%dms_%d_workers_p50", ms, n), "s", true)
			add(fmt.Sprintf("latency_%dms_%d_workers_p99", ms, n), "s", true)
		}
	}
	for _, state := range []string{"small", "large"} {
		add("state_"+state, "MB", true)
		for _, what := range []string{"none", "join", "drain", "rescale"} {
			add("pause_"+what+"_"+state, "s", true)
			add("pause_"+what+"_"+state+"_output", "s", true)
		}
		add("recovery_worker_"+state, "s", true)
		add("recovery_coordinator_"+state, "s", true)
	}
	addScaling(add)
	for unit, names := range map[string]string{
		"ns/row":    "cpu_1_worker cpu_4_workers_and_coordinator",
		"s":         "shuffle_latency_1_workers_p50 shuffle_latency_8_workers_p50 immediate_latency_p50 immediate_latency_p99",
		"x":         "cpu_4_workers_over_1 shuffle_latency_8_workers_over_1 manifest_8_workers_over_4",
		"KB":        "manifest_4_workers manifest_8_workers",
		"MB":        "recovery_state",
		"intervals": "recovery_median recovery_longest",
	} {
		for name := range strings.FieldsSeq(names) {
			add(name, unit, true)
		}
	}
}

func addScaling(add func(name, unit string, above0 bool)) {
	for _, query := range []string{"sum", "distinct", "join", "star"} {
		for _, n := range []int{1, 8, 32} {
			add(fmt.Sprintf("%s_%d_lanes_cpu", query, n), "ns/row", true)
		}
	}
	for _, run := range []string{"join_1", "join_4", "join_16", "star_1", "star_4", "star_16"} {
		add(run+"_workers_cpu", "ns/row", true)
		add(run+"_workers_coordinator", "ns/row", false)
		add(run+"_workers_busiest", "%", true)
		add(run+"_workers_speedup", "x", true)
		add(run+"_workers_reads", "per million rows", false)
		add(run+"_workers_writes", "per million rows", true)
	}
	for _, run := range []string{"join_0", "star_0", "join_50"} {
		add(run+"_idle_views_measured", "$/month", true)
		add(run+"_idle_views_estimated", "$/month", true)
	}
}

// A short soak ends without an error: its output matches brute force, and its bucket is intact.
func TestBenchSoak(t *testing.T) {
	tier.Full(t)
	got := bench(t, "soak", "--duration", "8s", "--json")
	var names []string
	for name := range got {
		names = append(names, name)
	}
	slices.Sort(names)
	want := []string{"soak_checkpoints", "soak_heap_early", "soak_heap_late", "soak_live_share_early",
		"soak_live_share_late", "soak_live_share_least",
		"soak_objects_early", "soak_objects_late", "soak_output_rows", "soak_rss_early", "soak_rss_late",
		"soak_state_early", "soak_state_late"}
	if !slices.Equal(names, want) {
		t.Errorf("figures %v, want %v", names, want)
	}
	if n := got["soak_output_rows"].Value; n < 8000 { // the output of windows comes on top
		t.Errorf("%v output rows for 8000 input rows, want at least as many", n)
	}
}

// A benchmark refuses a bucket with objects in it, because it would resume the jobs of an earlier
// run.
func TestBenchNeedsAnEmptyBucket(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "something"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"cluster", "--bucket", dir}, {"cluster", "--bucket", dir, "--minio", "minio"},
		{"cluster", "--only", "everything"}, {"soak", "--keys", "9"}} {
		out, err := program(args...).CombinedOutput()
		if err == nil || !strings.HasPrefix(string(out), "error: ") {
			t.Errorf("sabot-bench %v: %v, want an error\n%s", args, err, out)
		}
	}
}

// The benchmark fails unless its results match DuckDB's.
func TestBenchNested(t *testing.T) {
	tier.Integration(t)
	cmd := program("nested", "--events=500", "--runs=1", "--duckdb", servertest.DuckDB(t))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// The benchmark fails unless each added view has all rows and updates.
func TestBenchEdits(t *testing.T) {
	tier.Integration(t)
	got := bench(t, "edits", "--rows=20000", "--checkpoint=100ms", "--json")
	for _, name := range []string{"sums: CPU time", "copy: CPU time"} {
		if got[name].Value == 0 || got[name].Baseline == 0 {
			t.Errorf("figure %s is %+v, want both times", name, got[name])
		}
	}
}

func TestBenchInvoke(t *testing.T) {
	tier.Integration(t)
	got := bench(t, "invoke", "--orders=2000", "--rows=10", "--json")
	for _, name := range []string{"duration", "trips", "bytes read", "bytes read over distinct bytes"} {
		if got["10 rows, 512 MB of disk: "+name].Value == 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails if a read lacks the write before it.
func TestBenchFresh(t *testing.T) {
	tier.Integration(t)
	url := servertest.StartPostgres(t).URL("postgres")
	got := bench(t, "fresh", "--postgres", url, "--clients=4", "--reads=3", "--views=3", "--json")
	for _, name := range []string{"running job, 4 clients: p99", "warm function, 4 clients: p99"} {
		if got[name].Value == 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails unless each view ends with the rows that PostgreSQL computes.
func TestBenchApp(t *testing.T) {
	tier.Full(t)
	url := servertest.StartPostgres(t).URL("postgres")
	got := bench(t, "app", "--postgres", url, "--rows=3000", "--views=4", "--json")
	for _, operation := range []string{"build", "new column", "new table and a second edit", "migration"} {
		if got[operation+": slowest fresh read"].Value == 0 || got[operation+": failed plain reads"].Value > 0 {
			t.Errorf("%s: the figures are %+v", operation, got)
		}
	}
	got = bench(t, "app", "--postgres", url, "--rows=3000", "--views=4", "--reads=200", "--json")
	if got["with writes, join, prepared: CPU time"].Value == 0 {
		t.Errorf("the figures of reads are %+v", got)
	}
	got = bench(t, "app", "--postgres", url, "--rows=3000", "--views=4", "--follow=3", "--json")
	if got["3 subscribers: median CPU time"].Value == 0 || got["3 subscribers: peak RSS"].Value == 0 {
		t.Errorf("the figures of subscribers are %+v", got)
	}
}

// The benchmark fails unless each choice ends with the right rows.
func TestBenchChoices(t *testing.T) {
	tier.Full(t)
	url := servertest.StartPostgres(t).URL("postgres")
	sabot := programtest.Path(t, "cmd/sabot")
	got := bench(t, "choices", "--postgres", url, "--orders=50000", "--updates=200", "--sabot", sabot, "--json")
	for _, name := range []string{"Sabot: first build", "Sabot: update of one row", "trigger: update of 100 rows", "REFRESH"} {
		if got[name].Value <= 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails unless the table equals its query in the end.
func TestBenchInPlace(t *testing.T) {
	tier.Full(t)
	url := servertest.StartPostgres(t).URL("postgres")
	got := bench(t, "in-place", "--postgres", url, "--orders=50000", "--period=1s", "--json")
	for _, name := range []string{"commit to table, p99", "refresh, median"} {
		if got[name].Value <= 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails unless sabot verify finds each view equal, and each fresh read has its write.
func TestBenchAppSoak(t *testing.T) {
	tier.Full(t)
	url := servertest.StartPostgres(t).URL("postgres")
	sabot := programtest.Path(t, "cmd/sabot")
	got := bench(t, "app", "--postgres", url, "--rows=3000", "--views=4", "--soak=12s", "--sabot", sabot, "--json")
	for _, name := range []string{"fresh reads", "resident memory, late", "goroutines, late", "bucket, late"} {
		if got[name].Value == 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails unless each report matches PostgreSQL's answer.
func TestBenchTPCC(t *testing.T) {
	tier.Full(t)
	url := servertest.StartPostgres(t).URL("postgres")
	sabot := programtest.Path(t, "cmd/sabot")
	got := bench(t, "tpcc", "--postgres", url, "--sabot", sabot, "--customers=20", "--rate=200", "--json")
	for _, name := range []string{
		"build: stored rows over the tables' rows", "transactions: CPU time over PostgreSQL's", "peak RSS",
	} {
		if got[name].Value == 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails unless each view matches DuckDB's.
func TestBenchCliffs(t *testing.T) {
	tier.Full(t)
	duckdb, sabot := servertest.DuckDB(t), programtest.Path(t, "cmd/sabot")
	got := bench(t, "cliffs", "--sabot", sabot, "--duckdb", duckdb, "--rows=10k", "--json",
		"--only=leaderboard,join_order,keys")
	for _, name := range []string{"leaderboard, deletes", "leaderboard, restart", "join_order, state", "keys, CPU time"} {
		if got[name].Value == 0 {
			t.Errorf("figure %q is missing from %+v", name, got)
		}
	}
}

// The benchmark fails unless both servers return the right rows.
func TestBenchLookups(t *testing.T) {
	url := servertest.StartPostgres(t).URL("postgres")
	got := bench(t, "lookups", "--postgres", url, "--rows=2000", "--lookups=200", "--clients=5", "--json")
	if got["COPY binary: CPU time"].Value == 0 || got["many clients: peak RSS"].Value == 0 {
		t.Errorf("the figures of COPY and of many clients are missing from %+v", got)
	}
	for _, pass := range []string{"simple", "prepared", "by index, simple", "by index, prepared"} {
		if got[pass+": CPU time over PostgreSQL's"].Value == 0 || got[pass+": requests"].Value < 1 {
			t.Errorf("the figures of the pass %q are missing from %+v", pass, got)
		}
	}
}
