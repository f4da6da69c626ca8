package programs

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// boundedJob is a job whose state or output is several times its memory limit.
type boundedJob struct {
	name       string
	query      string // or a command line of countWindows
	sink       string // further options
	rows, keys int
	want       int    // rows of the result
	suffix     string // of each of them
	tooLarge   bool   // a single key cannot fit
}

// A process stays within 1.5 times its limit. If it cannot, it says why, and resumes with a higher one.
func TestMemoryBound(t *testing.T) {
	tier.Alone(t)
	const limit, million = 128, 1_000_000
	const (
		changes  = ", changes = true"
		daily    = " from tumble(s, interval '1 day') group by k, window_start"
		sessions = " from session(s, interval '1 day', partition => k) group by k, window_start, window_end"
		count    = "select k, count(*) n"
		distinct = "select k, count(distinct v) n"
		join     = "select a.v x, b.v y from s a join s b on a.k = b.k"
		nearby   = " and b.at between a.at - interval '1 millisecond' and a.at + interval '1 millisecond'"
		overTime = "select ms, k, v, count(*) over (partition by k order by at rows 1 preceding) n from s"
		overRows = "select ms, k, v, count(*) over (partition by k order by ms rows 1 preceding) n from s"
	)
	for _, j := range []boundedJob{
		{"join", join, "", 1500, 1, 1500 * 1500, "", false},
		{"windows", count + daily, "", million, million, million, ",1", false},
		{"sessions", count + sessions, "", million, million / 2, million / 2, ",2", false},
		{"timers", countWindows + " --size 5", "", million, million, million, ",1", false},
		{"final", count + " from s group by k", ", final = true", million / 2, million / 2, million / 2, ",1", false},
		{"append-only over", overTime, "", million, million / 2, million / 2, ",2", false},
		{"over", overRows, changes, 800_000, 10, 800_000 - 10, ",2", false},
		{"waiting rows of one key", overTime, "", million, 1, million - 1, ",2", false},
		{"interval join of one key", join + nearby, "", million, 1, 3*million - 2, "", false},
		{"distinct", distinct + " from s group by k", changes, million, 1, 1, ",1000000", false},
		{"distinct in a window", distinct + daily, "", million, 1, 1, ",1000000", false},
		{"distinct in a session", distinct + sessions, "", million, 1, 1, ",1000000", false},
		{"distinct in a count window", countWindows + " --size 2000000 --distinct", "", million, 1, 1, ",1000000", true},
		{"percentile in a window", "select k, percentile_disc(0.5) within group (order by v) p" + daily, "",
			million, 1, 1, "0499999", false},
	} {
		t.Run(j.name, func(t *testing.T) {
			dir := j.write(t)
			command := func(mib int) *exec.Cmd {
				cmd := j.command(t)
				cmd.Args = append(cmd.Args, "--lanes", "2", "--memory", fmt.Sprint(mib, "MiB"))
				cmd.Dir = dir
				return cmd
			}
			peak, err := measure(t, command(limit))
			t.Logf("%d MiB", peak)
			if peak > limit*3/2 {
				t.Errorf("the process took %d MiB with --memory %dMiB", peak, limit)
			}
			if j.tooLarge {
				if s := fmt.Sprint(err); !strings.Contains(s, `operator "r"`) || !strings.Contains(s, "larger --memory") {
					t.Fatalf("got %v, want an error that names the operator and the flag", err)
				}
				_, err = measure(t, command(16*limit))
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := j.count(t, dir); got != j.want {
				t.Errorf("%d rows end in %q, want %d", got, j.suffix, j.want)
			}
		})
	}
}

// A new view whose only key cannot fit fails alone.
func TestMemoryOfOneKeyFailsOnlyItsView(t *testing.T) {
	tier.Full(t)
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sabot := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), built(t, "sabot"), args...)
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput() // it has any error
		return string(out)
	}
	var rows strings.Builder
	for i := range 400_000 {
		fmt.Fprintf(&rows, "1,%0400d\n", i)
	}
	write("1.csv", "k,v\n"+rows.String())
	script := `create table s (k int, v text) with (connector = 'file', url = '*.csv', watch = '1s');
		create materialized view counted as select count(*) n from s;`
	write("j.sql", script)
	sabot("run", "j.sql", "--until-idle")

	write("2.csv", "k,v\n2,x\n")
	write("j.sql", script+"create materialized view big as select length(string_agg(v, ',' order by v)) from s group by k")
	out := sabot("run", "j.sql", "--until-idle", "--lanes", "2", "--memory", "128MiB")
	if !strings.Contains(out, `The view "big" has failed, and the job continues without it: out of memory`) {
		t.Fatalf("the run says %s", out)
	}
	if got := sabot("sql", "--bucket", ".sabot", "--csv", "-c", "table j.counted"); !strings.Contains(got, "400001") {
		t.Errorf("the other view has %s", got)
	}
}

func TestLowMemoryIsNamedAtTheStart(t *testing.T) {
	tier.Integration(t)
	w := &runtest.Workspace{T: t, Dir: t.TempDir()}
	w.Put("j.sql", "create materialized view v as select 1 as n")
	const warning = "--memory is only 128 MiB, so a job with much input will be very slow or run out of memory; " +
		"raise --memory to at least 256MiB"
	for memory, wantsWarning := range map[string]bool{"128MiB": true, "256MiB": false, "0": false} {
		cmd := exec.CommandContext(t.Context(), built(t, "sabot"), "run", "j.sql", "--bucket", memory, "--memory", memory)
		cmd.Dir = w.Dir
		out, err := cmd.CombinedOutput()
		text := string(out)
		if err != nil || strings.Contains(text, "WARN") != wantsWarning || strings.Contains(text, warning) != wantsWarning {
			t.Errorf("with --memory %s, the run ends with %v, and says: %s", memory, err, out)
		}
	}
}

// The views are small when they are built. The second one stores nothing large, and would need 20 GB for one batch.
func TestClientViewsThatOutgrowTheMemoryAreSetAside(t *testing.T) {
	tier.Full(t)
	w := &runtest.Workspace{T: t, Dir: t.TempDir()}
	sabot := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), built(t, "sabot"), args...)
		cmd.Dir = w.Dir
		out, _ := cmd.CombinedOutput() // it has any error
		return string(out)
	}
	runJob := func() string { return sabot("run", "j.sql", "--until-idle", "--lanes", "2", "--memory", "128MiB") }
	w.Put("1.csv", "n\n1\n")
	w.Put("j.sql", `set client_views = true; create table s (n int) with (connector = 'file', url = '*.csv', watch = '1s');
		create materialized view counted as select count(*) from s;`)
	runJob()
	sabot("sql", "-c", `create materialized view j.total as select sum(n) from s;
		create materialized view j.stores as select length(string_agg(repeat('x', n), ',')) from s;
		create materialized view j.computes as select count(*) from s where md5(repeat('x', 100 * n)) > '';
		create materialized view j.repeats as select md5(concat(`+strings.Repeat("r, ", 900)+`r))
			from (select repeat('x', 20 * max(n)) r from s) t`)
	runJob()
	w.Put("2.csv", "n\n"+strings.Repeat("100000\n", 2000))
	out := runJob()
	got := sabot("sql", "--csv", "-c", `select count, sum, (select count(*) from sabot_views where error like 'out of memory%')
		from j.counted, j.total`)
	if !strings.Contains(got, "2001,200000001,3") {
		t.Errorf("got %s after a run that says %s", got, out)
	}
}

// The bound also holds for a job with dozens of operators, none of which has much state.
func TestMemoryBoundOfManyOperators(t *testing.T) {
	tier.Alone(t)
	const limit, facts, keys, dimensions, views = 128, 14_000, 300, 5, 3
	keyOf := func(fact, dimension int) int { return (fact*(2*dimension+7) + fact/keys) % keys }
	dir, script := t.TempDir(), ""
	table := func(name, columns string, rows int, members func(id int) string) {
		var events []byte
		for id := range rows {
			events = fmt.Appendf(events, `{"op":"c","after":{"id":%d%s}}`+"\n", id, members(id))
		}
		if err := os.WriteFile(filepath.Join(dir, name+".jsonl"), events, 0o600); err != nil {
			t.Fatal(err)
		}
		script += fmt.Sprintf("create table %s (id bigint primary key%s) "+
			"with (connector = 'file', url = '%[1]s.jsonl', debezium = true);\n", name, columns)
	}
	var columns, names, joins, sum string
	for d := range dimensions {
		table(fmt.Sprint("d", d), ", s text", keys, func(id int) string { return fmt.Sprintf(`,"s":"%d"`, id) })
		columns += fmt.Sprintf(", k%d bigint", d)
		names += fmt.Sprintf(", d%d.s s%[1]d", d)
		joins += fmt.Sprintf(" join d%d on d%[1]d.id = f.k%[1]d", d)
		sum += fmt.Sprintf(" + id * s%d::bigint", d)
	}
	want := 0
	table("f", columns, facts, func(id int) (members string) {
		for d := range dimensions {
			members += fmt.Sprintf(`,"k%d":%d`, d, keyOf(id, d))
			want += id * keyOf(id, d)
		}
		return members
	})
	for v := range views {
		script += fmt.Sprintf("create materialized view v%d as select f.id, f.k0 + %[1]d n%s from f%s;\n", v, names, joins)
	}
	if err := os.WriteFile(filepath.Join(dir, "job.sql"), []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), built(t, "sabot"), append(args, "--bucket", "bucket")...)
		cmd.Dir = dir
		return cmd
	}
	// Without shared indexes, each view is a delta join with its own operators.
	run := command("run", "job.sql", "--lanes", "2", "--disable-rule", "shared-index", "--memory", fmt.Sprint(limit, "MiB"))
	if peak := measured(t, run); peak > limit*3/2 {
		t.Errorf("the process took %d MiB with --memory %dMiB", peak, limit)
	}
	for v := range views {
		got, err := command("sql", "--csv", "-c", fmt.Sprintf("select count(*) n, sum(0%s) s from job.v%d", sum, v)).Output()
		if want := fmt.Sprintf("n,s\n%d,%d\n", facts, want); err != nil || string(got) != want {
			t.Errorf("view %d has %q, want %q: %v", v, got, want, err)
		}
	}
}

// countWindows is the name under which the test binary runs countWindowsJob. SQL has no count
// windows.
const countWindows = "count-windows"

type countWindowsParams struct {
	Size     int
	Distinct bool
}

func countWindowsJob(p countWindowsParams) *sabot.Job {
	count := sabot.Count()
	if p.Distinct {
		count = sabot.CountDistinct("v")
	}
	job := sabot.NewJob("bounded")
	eventTime := sabot.EventTime("ms", sabot.TimeUnit(time.Millisecond), sabot.Ordered())
	job.Source("s", file.Source{URL: "in.csv"}, eventTime).
		KeyBy("k").
		Window(sabot.CountWindow(p.Size)).
		Aggregate("r", count.As("n")).
		Sink("out", file.Sink{URL: "out", Format: file.CSV})
	return job
}

// command returns the command that runs the job.
func (j boundedJob) command(t *testing.T) *exec.Cmd {
	if !strings.HasPrefix(j.query, countWindows) {
		return exec.CommandContext(t.Context(), built(t, "sabot"), "run", "job.sql")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Args = strings.Fields(j.query)
	return cmd
}

// write returns a folder with the job and its input.
func (j boundedJob) write(t *testing.T) (dir string) {
	dir, in := t.TempDir(), []byte("ms,k,v\n")
	for i := range j.rows {
		in = fmt.Appendf(in, "%d,k%050d,v%0100d\n", i, i%j.keys, i)
	}
	job := fmt.Appendf(nil, `create table s (at as to_timestamp(ms / 1000.0), watermark for at as at)
			with (connector = 'file', url = 'in.csv', event_time.ordered = true);
		create table output with (connector = 'file', url = 'out', format = 'csv'%s);
		insert into output %s`, j.sink, j.query)
	for name, b := range map[string][]byte{"in.csv": in, "job.sql": job} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// count returns the net number of published rows with the suffix.
func (j boundedJob) count(t *testing.T, dir string) (n int) {
	paths, _ := filepath.Glob(filepath.Join(dir, "out", "*.csv")) // the pattern is valid
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		_, rows, _ := bytes.Cut(b, []byte("\n"))
		for end, sign := range map[string]int{"\n": 1, ",insert\n": 1, ",delete\n": -1} {
			n += sign * bytes.Count(rows, []byte(j.suffix+end))
		}
	}
	return n
}
