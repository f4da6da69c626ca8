package runtest

import (
	"encoding/csv"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/run"
)

// CSVJob is a workspace whose job is assembled from sources and operators. The sources are CSV
// files with the columns at, k and v. The job publishes the changes of the operator r.
type CSVJob struct {
	*Workspace
	Sources   []string
	Operators []string
	printed   string // by the last run
}

// NewCSVJob returns a job without sources. It makes the test parallel.
func NewCSVJob(t *testing.T, operators ...string) *CSVJob {
	return &CSVJob{Workspace: NewWorkspace(t, "", nil), Operators: operators}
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
	j.Helper()
	text := "at,k,v\n"
	for _, row := range rows {
		text += "2026-01-01T" + row[:5] + ":00Z" + row[5:] + "\n"
	}
	j.PutNext(source+"/%d.csv", text)
}

// Exits runs the job and checks its exit code.
func (j *CSVJob) Exits(want int, flags ...string) {
	j.Helper()
	j.Text = fmt.Sprintf("job: j\nsources:\n  %s\noperators:\n  %s\n"+
		"sinks: {out: {from: r, file: {url: DIR/out, format: csv, changes: true}}}\n",
		strings.Join(j.Sources, "\n  "), strings.Join(j.Operators, "\n  "))
	var stdout, stderr strings.Builder
	args := append([]string{"job", "--bucket", j.Bucket(), "--log-level", "error"}, flags...)
	code := run.Command(j.Context(), args, &stdout, &stderr, func(struct{}) *sabot.Job { return j.Job() })
	j.printed = stdout.String() + stderr.String()
	if code != want {
		j.Fatalf("exit code %d, want %d:\n%s", code, want, j.printed)
	}
}

// UntilIdle runs the job until it has read all input.
func (j *CSVJob) UntilIdle() {
	j.Helper()
	j.Exits(0, "--until-idle")
}

// Says checks that the last run has printed a message.
func (j *CSVJob) Says(want string) {
	j.Helper()
	if !strings.Contains(j.printed, want) {
		j.Errorf("the output lacks %q:\n%s", want, j.printed)
	}
}

// Has checks the rows that remain after all published changes, and the number of late rows.
func (j *CSVJob) Has(late int64, want ...string) {
	j.Helper()
	var inserted []string
	for _, file := range j.Published("out") {
		text, err := os.ReadFile(file)
		j.Check(err)
		rows, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
		j.Check(err)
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
		j.Errorf("inserted %q, want %q including the deleted rows", inserted, want)
	}
	if late > 0 {
		j.Says(english.Plural(int(late), "row", "") + " came too late")
	} else if strings.Contains(j.printed, "too late") {
		j.Errorf("no row should be late:\n%s", j.printed)
	}
}
