package runtest

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/run"
)

// CSVJob is a YAML job that is run repeatedly. Its sources are CSV files with the columns at, k and v.
// It publishes the changes of the operator r.
type CSVJob struct {
	t         *testing.T
	Dir       string
	Sources   []string
	Operators []string
	Files     int
	printed   string // by the last run

	Connectors []option.Connector // that the job can name, besides the built-in ones
}

// NewCSVJob returns a job without sources. It makes the test parallel.
func NewCSVJob(t *testing.T, operators ...string) *CSVJob {
	t.Parallel()
	return &CSVJob{t: t, Dir: t.TempDir(), Operators: operators}
}

// Source declares a source. The url is relative to the source's folder, and may be followed by options.
func (j *CSVJob) Source(name, url, options string) *CSVJob {
	j.Sources = append(j.Sources, fmt.Sprintf("%s: {file: {url: %s/%[1]s/%[3]s, columns: {%s}}, %s}",
		name, j.Dir, url, "at: timestamp, k: string, v: int64", options))
	return j
}

// Timed declares sources with an event time that read all files of their folders.
func (j *CSVJob) Timed(names ...string) *CSVJob {
	for _, name := range names {
		j.Source(name, "*.csv", "event_time: at")
	}
	return j
}

// Add adds a file with rows such as "10:00,x,1" to a source. The files of a job are numbered from 1.
func (j *CSVJob) Add(source string, rows ...string) {
	j.t.Helper()
	text := "at,k,v\n"
	for _, row := range rows {
		text += "2026-01-01T" + row[:5] + ":00Z" + row[5:] + "\n"
	}
	j.Files++
	if err := os.MkdirAll(filepath.Join(j.Dir, source), 0o700); err != nil {
		j.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(j.Dir, source, fmt.Sprint(j.Files, ".csv")), []byte(text), 0o600); err != nil {
		j.t.Fatal(err)
	}
}

func (j *CSVJob) job(struct{}) *sabot.Job {
	return yamljob.Parse("job.yaml", fmt.Appendf(nil, "job: j\nsources:\n  %s\noperators:\n  %s\n"+
		"sinks: {out: {from: r, file: {url: %s/out, format: csv, changes: true}}}\n",
		strings.Join(j.Sources, "\n  "), strings.Join(j.Operators, "\n  "), j.Dir), nil, j.Connectors...)
}

// Exits runs the job and checks its exit code.
func (j *CSVJob) Exits(want int, flags ...string) {
	j.t.Helper()
	var stdout, stderr strings.Builder
	args := append([]string{"job", "--bucket", filepath.Join(j.Dir, "bucket"), "--log-level", "error"}, flags...)
	code := run.Command(j.t.Context(), args, &stdout, &stderr, j.job)
	j.printed = stdout.String() + stderr.String()
	if code != want {
		j.t.Fatalf("exit code %d, want %d:\n%s", code, want, j.printed)
	}
}

// UntilIdle runs the job until it has read all input.
func (j *CSVJob) UntilIdle() {
	j.t.Helper()
	j.Exits(0, "--until-idle")
}

// Says checks that the last run has printed a message.
func (j *CSVJob) Says(want string) {
	j.t.Helper()
	if !strings.Contains(j.printed, want) {
		j.t.Errorf("the output lacks %q:\n%s", want, j.printed)
	}
}

// Has checks the rows that remain after all published changes, and the number of late rows.
func (j *CSVJob) Has(late int64, want ...string) {
	j.t.Helper()
	files, _ := filepath.Glob(filepath.Join(j.Dir, "out", "*.csv")) // the pattern is valid
	var inserted []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			j.t.Fatal(err)
		}
		rows, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
		if err != nil {
			j.t.Fatal(err)
		}
		for _, row := range rows[1:] {
			values := strings.Join(row[:len(row)-1], ",")
			if row[len(row)-1] == "insert" {
				inserted = append(inserted, values)
			} else {
				want = append(want, values)
			}
		}
	}
	slices.Sort(inserted)
	slices.Sort(want)
	if !slices.Equal(inserted, want) {
		j.t.Errorf("inserted %q, want %q including the deleted rows", inserted, want)
	}
	if late > 0 {
		j.Says(english.Plural(int(late), "row", "") + " came too late")
	} else if strings.Contains(j.printed, "too late") {
		j.t.Errorf("no row should be late:\n%s", j.printed)
	}
}
