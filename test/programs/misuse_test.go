package programs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// If a finished job is run again, it reports its result and changes nothing. With --fresh it starts
// from the beginning and removes the old files.
func TestRunAgain(t *testing.T) {
	j := newJob(t, "flights", slice)
	j.finish()
	before := files(t, j.output())
	out := j.finish()
	mustContain(t, out, "has already ended", "150,000 rows", "--fresh", "which deletes", "2 files", before[0])
	if after := files(t, j.output()); strings.Join(after, " ") != strings.Join(before, " ") {
		t.Errorf("the second run changed the output: %v, was %v", after, before)
	}
	// the result belongs to another input
	for _, wrong := range []string{"nosuch.parquet", filepath.Join(j.dir, "*.csv")} {
		_, stderr, code := j.run("--input", wrong)
		if code != 2 {
			t.Errorf("a finished job with --input %s exited with %d, want 2", wrong, code)
		}
		mustContain(t, stderr, "has ended", j.input, wrong, "--fresh")
	}
	foreign := filepath.Join(j.output(), "notes.parquet.txt")
	if err := os.WriteFile(foreign, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := j.run("--fresh")
	if code != 2 {
		t.Errorf("--fresh without a terminal exited with %d, want 2", code)
	}
	mustContain(t, stderr, "--yes", "2 files", j.output(), before[0])
	if after := files(t, j.output()); strings.Join(after, " ") != strings.Join(before, " ") {
		t.Errorf("--fresh without consent changed the output: %v, was %v", after, before)
	}
	j.finish("--fresh", "--yes")
	for _, f := range files(t, j.output()) {
		for _, old := range before {
			if f == old {
				t.Errorf("--fresh has not removed %s of the old run", f)
			}
		}
	}
	if _, err := os.Stat(foreign); err != nil {
		t.Errorf("--fresh removed a file of the user: %v", err)
	}
	j.exact(mustFlights(t, slice))
}

// files returns the names of the Parquet files in a folder.
func files(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.Type().IsRegular() && !strings.HasPrefix(e.Name(), ".") && strings.HasSuffix(e.Name(), ".parquet") {
			names = append(names, e.Name())
		}
	}
	return names
}

// A job cannot resume with other input or settings. The error names the difference and the options.
func TestChangedJobIsRefused(t *testing.T) {
	tier.Integration(t)
	cases := map[string]struct {
		change func(t *testing.T, j *job) []string // returns additional flags
		says   []string
	}{
		"input content": {func(t *testing.T, j *job) []string {
			b, err := os.ReadFile(j.input)
			if err == nil {
				err = os.WriteFile(j.input, append(b, 0), 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
			return nil
		}, []string{"flights.parquet"}},
		"partitions": {func(*testing.T, *job) []string { return []string{"--partitions", "5"} },
			[]string{"--partitions is 5, but the job has 1024", "--fresh"}},
		"input path": {func(t *testing.T, j *job) []string {
			copyFile(t, j.input, filepath.Join(j.dir, "other.parquet"))
			return []string{"--input", filepath.Join(j.dir, "other.parquet")}
		}, []string{"dropped: \"flights\": its input was", "--allow-state-loss", "--fresh"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, "flights", slice)
			j.input = filepath.Join(j.dir, "flights.parquet")
			copyFile(t, slice, j.input)
			j.killCommitted()
			before, ok := j.inspect()
			if !ok {
				t.Fatal("no checkpoint before the change")
			}
			_, stderr, code := j.run(c.change(t, j)...)
			if code != 2 {
				t.Errorf("exit code %d, want 2\n%s", code, stderr)
			}
			mustContain(t, stderr, c.says...)
			if after, _ := j.inspect(); after != before {
				t.Errorf("the refused run has changed the job from %+v to %+v", before, after)
			}
		})
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, b, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// While a job runs, a second process exits with an error that names the first. If the first one is
// suspended for longer than its lease, the second takes over. When the first one wakes up, it
// detects this and exits, and the output is exact.
func TestTwoProcesses(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	j := newJob(t, "routes", slice)
	first := j.command(t.Context(), "--rate", "2000", "--checkpoint", "50ms")
	var log strings.Builder
	first.Stderr = &log
	startUntilCommit(t, first, j.bucket())
	_, stderr, code := j.run("--lease", "2s")
	if code != 1 {
		t.Errorf("the second process exited with %d, want 1\n%s", code, stderr)
	}
	mustContain(t, stderr, "is being run by process", "--take-over")
	if err := first.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	j.finish("--lease", "1s")
	if err := first.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	_ = first.Wait() // the exit code is checked below
	if first.ProcessState.ExitCode() != 1 {
		t.Errorf("the replaced process exited with %d, want 1\n%s", first.ProcessState.ExitCode(), log.String())
	}
	// It learns of the takeover from its lease, or from a commit that was in flight.
	mustContain(t, log.String(), "another process has taken")
	j.exact(mustFlights(t, slice))
	j.clean()
}

// Invalid input causes exit code 2 and an error that names it.
func TestBadInput(t *testing.T) {
	dir := t.TempDir()
	write := func(name, content string) string {
		t.Helper()
		p := filepath.Join(dir, name)
		if err := os.WriteFile(p, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		return p
	}
	whole, err := os.ReadFile(slice)
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string]struct {
		input string
		says  []string
	}{
		"no such file":      {filepath.Join(dir, "none.parquet"), []string{"no such file", "none.parquet"}},
		"empty glob":        {filepath.Join(dir, "*.pq"), []string{"no file matches", "*.pq"}},
		"no folder":         {filepath.Join(dir, "x", "*.parquet"), []string{"there is no folder"}},
		"empty folder":      {t.TempDir(), []string{"no file matches"}},
		"truncated parquet": {write("cut.parquet", string(whole[:len(whole)/2])), []string{"cut.parquet", "truncated"}},
		"no parquet":        {write("text.parquet", "hello, this is no Parquet file at all"), []string{"text.parquet"}},
		"empty parquet":     {write("empty.parquet", ""), []string{"empty.parquet"}},
		"unknown format":    {write("data.xyz", "a,b"), []string{".xyz", ".parquet"}},
		"missing column": {write("wrong.csv",
			"dat,delay,distance,origin,destination\n2001-01-01 00:00:00,1,2,A,B\n"),
			[]string{"date", "did you mean \"dat\""}},
		"type clash": {write("type.csv", "date,delay,distance,origin,destination\nyesterday,1,2,A,B\n"),
			[]string{"\"date\" is a string: name its format"}},
		"empty csv": {write("empty.csv", ""), []string{"empty.csv", "empty"}},
		"scheme":    {"ftp://host/x.parquet", []string{"ftp"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, "flights", slice)
			j.input = c.input
			_, stderr, code := j.run()
			if code != 2 {
				t.Errorf("exit code %d, want 2", code)
			}
			mustContain(t, stderr, append(c.says, "error:")...)
			if strings.Contains(stderr, "goroutine") {
				t.Errorf("the job panicked:\n%s", stderr)
			}
		})
	}
}

// Bad records of text files are written to the dead letters with line and reason, and the job
// continues. With --on-bad-record fail, it stops.
func TestBadRecords(t *testing.T) {
	good := `{"date":"2001-01-01T00:10:00Z","delay":5,"distance":1,"origin":"AAA","destination":"BBB"}`
	lines := slices.Repeat([]string{good}, 1000)
	lines = append(lines, `{"date":`, `[1,2]`, "\xff\xfe",
		`{"date":null,"delay":1,"distance":1,"origin":"AAA","destination":"BBB"}`,
		`{"date":"9999-01-01T00:00:00Z","delay":1,"distance":1,"origin":"AAA","destination":"BBB"}`,
		`{"date":"0001-01-01T00:00:00Z","delay":7,"distance":1,"origin":null,"destination":"BBB"}`, good)
	j := newJob(t, "flights", slice)
	j.input = filepath.Join(j.dir, "in.jsonl")
	if err := os.WriteFile(j.input, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	out := j.finish()
	mustContain(t, out, "The dead letters have 5 bad records")
	s, _ := j.inspect()
	if s.RowsDead != 5 || s.RowsRead != int64(len(lines)) {
		t.Errorf("%d rows read, %d dead; want %d and 5", s.RowsRead, s.RowsDead, len(lines))
	}
	letters := ""
	paths, err := filepath.Glob(filepath.Join(j.bucket(), "flights", "dead", "*", "*.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range paths {
		b, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		letters += string(b)
	}
	mustContain(t, letters, "line 1001", "it is not valid JSON", "line 1002", "it is not a JSON object", "line 1003",
		"UTF-8", "is null", "ahead of the clock")
	if n := strings.Count(letters, "\n"); n != 5 {
		t.Errorf("%d dead letters, want 5:\n%s", n, letters)
	}

	_, stderr, code := j.run("--fresh", "--yes", "--on-bad-record", "fail")
	if code == 0 {
		t.Error("--on-bad-record fail did not stop the job")
	}
	mustContain(t, stderr, "line 1001")
}

// If the bucket cannot be written, the error proposes a way out.
func TestUnwritableBucket(t *testing.T) {
	j := newJob(t, "flights", slice)
	if err := os.WriteFile(j.bucket(), []byte("a file, not a folder"), 0o644); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := j.run()
	if code != 2 {
		t.Errorf("exit code %d, want 2", code)
	}
	mustContain(t, stderr, "open bucket", "choose another --bucket")
}

// A truncated or corrupt manifest is refused and not overwritten.
func TestBadManifest(t *testing.T) {
	j := newJob(t, "flights", slice)
	j.killCommitted()
	current := filepath.Join(j.bucket(), "flights", "CURRENT")
	manifest, err := os.ReadFile(current)
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][]byte{"truncated": manifest[:len(manifest)/2], "empty": {},
		"flipped": append([]byte{}, append(manifest[:20:20], append([]byte{manifest[20] ^ 8}, manifest[21:]...)...)...)} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(current, bad, 0o644); err != nil {
				t.Fatal(err)
			}
			_, stderr, code := j.run()
			if code == 0 {
				t.Error("the job ran with a corrupt manifest")
			}
			mustContain(t, stderr, "CURRENT")
			if now, err := os.ReadFile(current); err != nil || string(now) != string(bad) {
				t.Errorf("the corrupt manifest was overwritten: %v", err)
			}
		})
	}
}
