package yamljob_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/run"
)

// In New York, Sunday, 2024-11-03 has 25 hours.
const autumnRows = `at,local,k,took
2024-11-03T03:59:59Z,2024-11-02 23:59:59,1,1 mon
2024-11-03T05:30:00Z,2024-11-03 01:30:00,1,720h
2024-11-03T06:30:00Z,2024-11-03 01:30:00,1,-90s
2024-11-04T04:59:59Z,2024-11-03 23:59:59,1,
`

func zonedJob(operators string) string {
	return `job: j
sources: {in: {file: {url: DIR/in, format: csv}, event_time: {column: at}}}
operators: {` + strings.ReplaceAll(operators, "NY", "America/New_York") +
		"}\nsinks: {out: {from: o, file: {url: DIR/out, format: jsonl, final: true}}}"
}

const windowSummary = `, o: {from: w, select: {w: "to_char(window_start, 'MMDD:HH24-') || to_char(window_end, 'MMDD:HH24=') || n"}}`

func summaries(list string) (lines []string) {
	for s := range strings.FieldsSeq(list) {
		lines = append(lines, `{"w":"`+s+`"}`)
	}
	return lines
}

func TestCalendarWindows(t *testing.T) {
	for window, want := range map[string]string{
		"tumbling: 1d":              "1102:04-1103:04=1 1103:04-1104:05=3",
		"tumbling: 1d, offset: 6h":  "1102:10-1103:11=3 1103:11-1104:11=1",
		"tumbling: 1h":              "1103:03-1103:04=1 1103:05-1103:06=1 1103:06-1103:07=1 1104:04-1104:05=1",
		"tumbling: 1w, offset: -1d": "1027:04-1103:04=1 1103:04-1110:05=3",
		"tumbling: 1y":              "0101:05-0101:05=4",
		"hopping: 2d, every: 1d":    "1101:04-1103:04=1 1102:04-1104:05=4 1103:04-1105:05=3",
		"cumulating: 1w, every: 1d": "1028:04-1103:04=1 1028:04-1104:05=4",

		"cumulating: 3mo, every: 1mo": "1001:04-0101:05=4 1001:04-1201:05=4",
	} {
		t.Log(window)
		job := zonedJob("w: {from: in, window: {" + window + ", time_zone: NY}, aggregate: {n: count()}}" + windowSummary)
		newFolder(t, map[string]string{"in/a.csv": autumnRows}).check(job, summaries(want)...)
	}
}

func TestCalendarWindowJoin(t *testing.T) {
	job := zonedJob(`j: {join: {a: in, b: in}, on: k, window: {tumbling: 1d, time_zone: NY}},
  w: {from: j, key_by: [window_start, window_end], aggregate: {n: count()}}` + windowSummary)
	newFolder(t, map[string]string{"in/a.csv": autumnRows}).check(job, summaries("1102:04-1103:04=1 1103:04-1104:05=9")...)
}

func TestIntervalColumns(t *testing.T) {
	for operators, want := range map[string]string{
		`o: {from: in, aggregate: {s: sum(took::interval), a: avg(took::interval), m: min(took::interval), d: max(at) - min(at)}}`: `
			{"s":"1 mon 719:58:30","a":"10 days 239:59:30","m":"-00:01:30","d":"1 day 01:00:00"}`,
		`o: {from: in, filter: took::interval > '0', key_by: {v: took::interval}, aggregate: {n: count()}}`: `
			{"v":"30 days","n":2}`,
		`w: {from: in, key_by: k, over: {rows: 1}, aggregate: {s: sum(took::interval), gap: at - lag(at)}},
  o: {from: w, filter: took = '-90s', select: [s, gap]}`: `{"s":"719:58:30","gap":"01:00:00"}`,
		// The inner maximum is retracted whenever it grows.
		`m: {from: in, aggregate: {v: max(at - local)}}, o: {from: m, aggregate: {s: sum(v)}}`: `{"s":"05:00:00"}`,
	} {
		newFolder(t, map[string]string{"in/a.csv": autumnRows}).check(zonedJob(operators), strings.TrimSpace(want))
	}
}

func TestTimeZoneMistakes(t *testing.T) {
	f := newFolder(t, map[string]string{"in/a.csv": autumnRows})
	for _, c := range [][2]string{
		{"o: {from: in, window: {tumbling: 1d, time_zone: America/NewYork}, aggregate: {n: count()}}", "did you mean"},
		{"o: {from: in, window: {session: 1d, time_zone: NY}, aggregate: {n: count()}}", "do not apply to sessions"},
		{"o: {from: in, window: {hopping: 1mo, every: 1d}, aggregate: {n: count()}}", "both or neither"},
		{"o: {join: {a: in, b: in}, on: k, window: {cumulating: 1d, every: 1h}}", "must be tumbling or hopping"},
	} {
		if _, err := f.run(zonedJob(c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", c[0], err, c[1])
		}
	}
}

// Open windows and the direction of AT TIME ZONE survive a restart, and another zone is refused.
func TestTimeZonesResume(t *testing.T) {
	for _, operators := range []string{
		`w: {from: in, window: {tumbling: 1d, time_zone: NY}, aggregate: {a: max(at), l: max(local)}}`,
		`z: {from: in, filter: k = 0}, w: {join: [in, z], type: left, on: k, window: {tumbling: 1d, time_zone: NY},
    select: {a: '"in".at', l: '"in".local'}}`,
	} {
		f := newFolder(t, map[string]string{"in/a.csv": autumnRows})
		job := strings.NewReplacer("DIR", f.path, "csv}", "csv, watch: 10ms}", ", final: true", "").Replace(zonedJob(operators +
			`, o: {from: w, filter: a > '2024-11-04', select: {a: a at time zone 'NY', l: l at time zone 'NY'}}`))
		resume := func(text string) error {
			options := run.Options{Bucket: filepath.Join(f.path, "state"), UntilIdle: true}
			_, err := run.Run(t.Context(), yamljob.Parse("job.yaml", []byte(text), nil), options)
			return err
		}
		next := []byte("at,local,k,took\n2024-11-04T05:00:00Z,,1,\n")
		if err := errors.Join(resume(job), os.WriteFile(filepath.Join(f.path, "in/b.csv"), next, 0o600), resume(job)); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff([]string{`{"a":"2024-11-03T23:59:59","l":"2024-11-04T04:59:59Z"}`}, f.lines("out/[^.]*")); d != "" {
			t.Errorf("output (-want +got):\n%s", d)
		}
		if err := resume(strings.Replace(job, "New_York", "Denver", 1)); err == nil || !strings.Contains(err.Error(), "time zone was") {
			t.Errorf("another zone: %v", err)
		}
	}
}
