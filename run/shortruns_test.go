package run

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/jobfile"
)

// csvJob is a job file that is run repeatedly. Its sources are CSV files with the columns at, k and v.
// It publishes the changes of the operator r.
type csvJob struct {
	t         *testing.T
	dir       string
	sources   []string
	operators []string
	files     int
	printed   string // by the last run
}

func newCSVJob(t *testing.T, operators ...string) *csvJob {
	t.Parallel()
	return &csvJob{t: t, dir: t.TempDir(), operators: operators}
}

// source declares a source. The url is relative to the source's folder, and may be followed by options.
func (j *csvJob) source(name, url, options string) *csvJob {
	j.sources = append(j.sources, fmt.Sprintf("%s: {file: {url: %s/%[1]s/%[3]s, columns: {%s}}, %s}",
		name, j.dir, url, "at: timestamp, k: string, v: int64", options))
	return j
}

// timed declares sources with an event time that read all files of their folders.
func (j *csvJob) timed(names ...string) *csvJob {
	for _, name := range names {
		j.source(name, "*.csv", "event_time: at")
	}
	return j
}

// add adds a file with rows such as "10:00,x,1" to a source. The files of a job are numbered from 1.
func (j *csvJob) add(source string, rows ...string) {
	j.t.Helper()
	text := "at,k,v\n"
	for _, row := range rows {
		text += "2026-01-01T" + row[:5] + ":00Z" + row[5:] + "\n"
	}
	j.files++
	if err := os.MkdirAll(filepath.Join(j.dir, source), 0o700); err != nil {
		j.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(j.dir, source, fmt.Sprint(j.files, ".csv")), []byte(text), 0o600); err != nil {
		j.t.Fatal(err)
	}
}

func (j *csvJob) job(struct{}) *sabot.Job {
	return jobfile.Parse("job.yaml", fmt.Appendf(nil, "job: j\nsources:\n  %s\noperators:\n  %s\n"+
		"sinks: {out: {from: r, file: {url: %s/out, format: csv, changes: true}}}\n",
		strings.Join(j.sources, "\n  "), strings.Join(j.operators, "\n  "), j.dir), nil)
}

// exits runs the job and checks its exit code.
func (j *csvJob) exits(want int, flags ...string) {
	j.t.Helper()
	var stdout, stderr strings.Builder
	args := append([]string{"job", "--bucket", filepath.Join(j.dir, "bucket"), "--log-level", "error"}, flags...)
	code := mainWith(j.t.Context(), args, &stdout, &stderr, j.job)
	j.printed = stdout.String() + stderr.String()
	if code != want {
		j.t.Fatalf("exit code %d, want %d:\n%s", code, want, j.printed)
	}
}

func (j *csvJob) untilIdle() {
	j.t.Helper()
	j.exits(exitDone, "--until-idle")
}

// says checks that the last run has printed a message.
func (j *csvJob) says(want string) {
	j.t.Helper()
	if !strings.Contains(j.printed, want) {
		j.t.Errorf("the output lacks %q:\n%s", want, j.printed)
	}
}

// has checks the rows that remain after all published changes, and the number of late rows.
func (j *csvJob) has(late int64, want ...string) {
	j.t.Helper()
	files, _ := filepath.Glob(filepath.Join(j.dir, "out", "*.csv")) // the pattern is valid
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
		j.says(plural(late, "row") + " came too late")
	} else if strings.Contains(j.printed, "too late") {
		j.t.Errorf("no row should be late:\n%s", j.printed)
	}
}

func TestShortRunsReportDroppedRows(t *testing.T) {
	j := newCSVJob(t, "r: {from: a, key_by: k, window: {tumbling: 1h}, aggregate: {n: sum(v)}}").timed("a")
	j.add("a", "12:00,x,1")
	j.untilIdle()
	j.add("a", "10:00,x,1", "12:01,x,oops")
	j.untilIdle()
	j.has(1)
	j.says("dead letters have 1 bad record,")
	j.add("a", "10:00,x,1", "10:01,x,1")
	j.untilIdle()
	j.says(`3 rows came too late for "r" (2 in this run)`)
	j.exits(exitDone, "--drain")
	j.says("1 bad record (0 in this run)")
}

const (
	selectPair = "select: {x: a.v, y: b.v}"
	dedupeA    = "d: {from: a, dedupe: {by: [k], within: 10m}}"
)

// An operator that is ahead of another input of its stage resumes at its own watermark.
func TestShortRunsKeepInputWatermarks(t *testing.T) {
	for name, options := range map[string]string{"untimed": "", "slow": "event_time: at"} {
		t.Run(name, func(t *testing.T) {
			j := newCSVJob(t, dedupeA, "r: {join: [d, b], on: k, select: {x: d.v, y: b.v}}")
			j.timed("a").source("b", "*.csv", options).add("b", "00:00,x,7")
			for _, row := range []string{"10:00,x,1", "12:30,z,0", "12:40,z,0", "12:50,x,2"} {
				j.add("a", row)
				j.untilIdle()
			}
			j.has(0, "1,7")
			j.operators[1] = "p: {join: [d, b], on: k, select: {x: d.v, y: b.v}}"
			j.operators = append(j.operators, "r: {from: p, filter: x > 0}")
			j.add("a", "13:00,z,0")
			j.add("b", "00:01,x,8")
			j.exits(exitDone, "--until-idle", "--allow-state-loss") // the join starts empty, but d does not
			j.has(0, "1,7", "2,8")
		})
	}
}

// A single file ends in a short run, and the job still finds the new files of its other sources.
func TestShortRunsEndSingleFile(t *testing.T) {
	j := newCSVJob(t, "b: {from: prices, dedupe: {by: [v]}}", "r: {join: [a, b], type: asof, on: k, "+selectPair+"}")
	j.timed("a").source("prices", "1.csv", "event_time: at").add("prices", "09:00,x,50")
	j.add("a", "10:00,x,1", "11:00,x,2")
	j.untilIdle()
	j.has(0, "1,50")
	j.add("a", "12:00,x,3")
	j.untilIdle()
	j.has(0, "1,50", "2,50")
}

// A row whose partner has expired is counted, and is not published as unmatched.
func TestJoinCountsMissedMatches(t *testing.T) {
	for _, how := range []string{"inner", "left", "right", "full", "semi", "anti"} {
		for name, bound := range map[string]string{
			"within": "within: 1h",
			"keep":   "keep: 1h",
			"where":  "where: a.at <= b.at",
			"window": "window: {tumbling: 1h}",
		} {
			t.Run(how+"/"+name, func(t *testing.T) {
				j := newCSVJob(t, fmt.Sprintf("p: {join: [a, b], type: %s, on: k, %s, select: {x: a.v}}", how, bound),
					"r: {from: p, filter: x = 1}").timed("a", "b")
				j.add("a", "11:10,y,0")
				j.add("b", "10:05,x,2", "11:10,y,0")
				j.untilIdle()
				j.add("a", "10:30,x,1", "15:00,y,0")
				j.add("b", "15:00,y,0")
				j.untilIdle()
				j.has(1)
			})
		}
	}
}

// The second run brings one row that may have belonged to state which has expired.
func TestRowsBehindExpiredStateAreLate(t *testing.T) {
	const count = "key_by: k, aggregate: {n: count()}, "
	for name, operator := range map[string]string{
		"hopping":    count + "window: {hopping: 2h, every: 1h}",
		"cumulating": count + "window: {cumulating: 24h, every: 1h}",
		"session":    count + "window: {session: 1h}",
		"keep last":  "dedupe: {by: [k], keep: last, within: 1h}",
		"keep first": "dedupe: {by: [v]}",
	} {
		for _, first := range []string{"--until-idle", "--until-idle=false"} {
			t.Run(name+first, func(t *testing.T) {
				j := newCSVJob(t, "r: {from: a, "+operator+"}").timed("a")
				j.add("a", "10:00,x,0", "11:00,y,1", "11:10,y,1")
				j.exits(exitDone, first)
				j.add("a", "10:30,x,1")
				j.untilIdle()
				j.says("1 row came too late")
			})
		}
	}
}

func TestJoinAfterEndOfInput(t *testing.T) {
	for _, bound := range []string{"within: 1h", "keep: 1h", "window: {tumbling: 1h}"} {
		t.Run(bound[:4], func(t *testing.T) {
			j := newCSVJob(t, "r: {join: [a, b], on: k, "+bound+", "+selectPair+"}").timed("a", "b")
			j.add("a", "10:00,x,1")
			j.add("b", "10:00,other,0")
			j.exits(exitDone)
			j.add("a", "12:00,x,3")
			j.add("b", "10:10,x,2", "12:10,x,4")
			j.exits(exitDone)
			j.has(1, "3,4")
		})
	}
}

func TestAsOfJoinAfterEndOfInput(t *testing.T) {
	for name, bound := range map[string]string{"within": "within: 1h, ", "unbounded": ""} {
		t.Run(name, func(t *testing.T) {
			j := newCSVJob(t, "r: {join: [a, b], type: left asof, on: k, "+bound+selectPair+"}").timed("a", "b")
			j.add("a", "10:01,x,1")
			j.add("b", "10:00,x,50", "10:00,y,60", "10:30,y,70")
			j.exits(exitDone)
			j.add("a", "10:10,x,2")
			j.exits(exitDone)
			j.has(0, "1,50", "2,50")
			j.add("a", "10:20,y,3", "10:40,y,4") // the first one needs a price that has been replaced
			j.exits(exitDone)
			j.has(1, "1,50", "2,50", "4,70")
		})
	}
}

// The retractions of an outer join carry event times far behind the watermark.
func TestOperatorsOverOldRetractions(t *testing.T) {
	const join = "join: [o, c], on: k, select: {x: x, y: y}, "
	for i, c := range []struct{ operator, want string }{ // without a result, the job must be refused
		{join + "within: 1h", "1,2"},
		{join + "type: semi, within: 1h", "1,2"},
		{join + "where: o.at <= c.at", "1,2"},
		{"from: o, key_by: k, aggregate: {n: count(), y: last(y)}", "x,1,2"},
		{join + "keep: 1h", ""},
		{join + "window: {tumbling: 1h}", ""},
		{join + "type: asof", ""},
		{"from: o, key_by: k, window: {tumbling: 1h}, aggregate: {n: count()}", ""},
		{"from: o, key_by: k, window: {session: 1h}, aggregate: {n: count()}", ""},
		{"from: o, dedupe: {by: [k], within: 1h}", ""},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			j := newCSVJob(t, "all: {join: [a, b], type: left, on: k, select: {k: a.k, at: a.at, x: a.v, y: b.v}}",
				"o: {from: all, filter: x > 0}", "r: {"+c.operator+"}").timed("a", "b")
			if strings.HasPrefix(c.operator, join) {
				j.timed("c").add("c", "10:00,x,3", "13:00,r,0")
			}
			j.add("a", "10:00,x,1", "13:00,p,0")
			j.add("b", "13:00,q,0")
			if c.want == "" {
				j.exits(exitUsage)
				j.says(`"r": `)
				return
			}
			j.untilIdle()
			j.add("b", "10:30,x,2")
			j.untilIdle()
			j.has(0, c.want)
		})
	}
}
