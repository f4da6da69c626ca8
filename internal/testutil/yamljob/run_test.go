package yamljob_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/run"
)

// folder is a temporary folder with the input, output and state of a job.
type folder struct {
	t    *testing.T
	path string
}

func newFolder(t *testing.T, files map[string]string) folder {
	t.Helper()
	f := folder{t, t.TempDir()}
	for name, text := range files {
		path := filepath.Join(f.path, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// run runs a job. DIR in its text stands for the folder.
func (f folder) run(text string) (run.Result, error) {
	f.t.Helper()
	job := yamljob.Parse("job.yaml", []byte(strings.ReplaceAll(text, "DIR", f.path)), nil)
	return run.Run(f.t.Context(), job, run.Options{Bucket: filepath.Join(f.path, "state")})
}

// check runs a job and compares the lines of its output, in any order.
func (f folder) check(text string, want ...string) run.Result {
	f.t.Helper()
	return f.checkIn("out", text, want...)
}

// checkIn is check for a job with another output folder.
func (f folder) checkIn(out, text string, want ...string) run.Result {
	f.t.Helper()
	r, err := f.run(text)
	if err != nil {
		f.t.Fatal(err)
	}
	slices.Sort(want)
	if d := cmp.Diff(want, f.lines(out+"/[^.]*")); d != "" {
		f.t.Errorf("output (-want +got):\n%s", d)
	}
	return r
}

// lines returns the sorted lines of all matching files.
func (f folder) lines(pattern string) (out []string) {
	f.t.Helper()
	paths, err := filepath.Glob(filepath.Join(f.path, pattern+".*"))
	if err != nil {
		f.t.Fatal(err)
	}
	for _, p := range paths {
		b, err := os.ReadFile(p)
		if err != nil {
			f.t.Fatal(err)
		}
		out = append(out, strings.Split(strings.TrimSpace(string(b)), "\n")...)
	}
	slices.Sort(out)
	return out
}

// A field that is missing from the inferred columns is not read, and the closing message names it
// once, with the number of records that have it.
func TestUnknownFields(t *testing.T) {
	tier.Integration(t)
	text := strings.Repeat(`{"a":1,"note":"some text to fill a sample"}`+"\n", 700_000)
	at := len(text) / 5 // not covered by any sample
	at += strings.Index(text[at:], "\n") + 1
	text = text[:at] + `{"a":2,"late":1}` + "\n" + `{"late":1,"a":3,"later":2}` + "\n" + text[at:]
	f := newFolder(t, map[string]string{"in.jsonl": text})
	r := f.check("job: j\nsources: {in: {file: {url: DIR/in.jsonl}}}\noperators: {few: {from: in, filter: a > 1}}\n"+
		"sinks: {out: {from: few, file: {url: DIR/out, format: jsonl}}}", `{"a":2,"note":null}`, `{"a":3,"note":null}`)
	if d := cmp.Diff(map[string]int64{"late": 2, "later": 1}, r.Sources[0].Unknown); d != "" {
		t.Error(d)
	}
	if want := `source "in" has no such columns: "late" (2 records), "later" (1 record)`; !strings.Contains(r.String(), want) {
		t.Errorf("the closing message is %q, want %q in it", r, want)
	}
}

// The day in the names of folders is the event time, and the job reads no column of the files.
func TestPartitionsAsEventTime(t *testing.T) {
	f := newFolder(t, map[string]string{
		"in/dt=2026-01-01/region=eu/a.csv":                         "n\n1\n2\n",
		"in/dt=2026-01-02/region=eu/b.csv":                         "n\n3\n",
		"in/dt=2026-01-02/region=__HIVE_DEFAULT_PARTITION__/c.csv": "n\n4\n5\n6\n",
	})
	f.check(`job: j
sources:
  in:
    file: {url: DIR/in/**/*.csv, partitions: {dt: date, region: string}}
    event_time: {column: dt}
operators: {daily: {from: in, key_by: [region], window: {tumbling: 24h}, aggregate: {n: count()}}}
sinks: {out: {from: daily, file: {url: DIR/out, format: jsonl}}}`,
		`{"region":"eu","window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-02T00:00:00Z","n":2}`,
		`{"region":"eu","window_start":"2026-01-02T00:00:00Z","window_end":"2026-01-03T00:00:00Z","n":1}`,
		`{"region":null,"window_start":"2026-01-02T00:00:00Z","window_end":"2026-01-03T00:00:00Z","n":3}`)
}

// Rows are filed in folders by their values, and another job reads them back.
func TestPartitionBy(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "n,dt,hm\n1,2021-03-31,23:59\n2,2021-03-31,23:59\n3,2021-04-01,\n"})
	if _, err := f.run(`job: file
sources: {in: {file: {url: DIR/in.csv, columns: {n: int64, dt: date, hm: string}}}}
sinks: {out: {from: in, file: {url: DIR/filed, format: jsonl, partition_by: [dt, hm]}}}`); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff([]string{`{"n":1}`, `{"n":2}`}, f.lines("filed/dt=2021-03-31/hm=23%3A59/[^.]*")); d != "" {
		t.Errorf("rows of a minute (-want +got):\n%s", d)
	}
	f.check(`job: read
sources: {in: {file: {url: DIR/filed/**/*.jsonl, columns: {n: int64}, partitions: {dt: date, hm: string}}}}
sinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}`,
		`{"n":1,"dt":"2021-03-31","hm":"23:59"}`, `{"n":2,"dt":"2021-03-31","hm":"23:59"}`,
		`{"n":3,"dt":"2021-04-01","hm":null}`)
}
