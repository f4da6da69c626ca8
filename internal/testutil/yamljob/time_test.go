package yamljob_test

import (
	"fmt"
	"strings"
	"testing"
)

// The event time may be a timestamp, a date, a number in some unit, text in some format, or an
// expression.
func TestEventTimes(t *testing.T) {
	for i, c := range []struct{ spec, columns, values string }{
		{"column: at", "", "2024-01-01T00:10:00Z|2024-01-01T01:10:00Z"},
		{"column: at, unit: s", "", "1704067800|1704071400"},
		{"column: at, unit: s", "float64", "1704067800.5|1704071400.25"},
		{"column: at, unit: s", "decimal(20, 3)", "1704067800.5|1704071400.25"},
		{"column: at, unit: ms", "", "1704067800123|1704071400999"},
		{"column: at, unit: us", "", "1704067800123456|1704071400999999"},
		{"column: at, unit: ns", "", "1704067800123456789|1704071400999999999"},
		{"column: at, unit: ms", "string", "1704067800123|1704071400999"},
		{`column: at, format: "%d.%m.%Y %H:%M"`, "", "01.01.2024 00:10|01.01.2024 01:10"},
		{`column: at, format: "%Y-%m-%d %H:%M:%S.%f %z"`, "string",
			"2024-01-01 02:10:00.5 +0200|2024-01-01 02:10:00 +01:00"},
		{`expr: "to_timestamp(at * 60)"`, "", "28401130|28401190"},
		{`expr: "coalesce(parse_time(nullif(at, 'none'), '%Y%m%dT%H%M'), time('2024-01-01T01:59:00Z'))"`, "",
			"20240101T0010|none"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Log(c.spec, c.columns)
			one, two, _ := strings.Cut(c.values, "|")
			f := newFolder(t, map[string]string{"in.csv": "at,v\n" + one + ",1\n" + two + ",2\n"})
			columns := ""
			if c.columns != "" {
				columns = fmt.Sprintf(", columns: {at: %q, v: int64}", c.columns)
			}
			f.check("job: j\nsources: {in: {file: {url: DIR/in.csv"+columns+"}, event_time: {"+c.spec+"}}}\noperators:\n"+
				"  w: {from: in, key_by: v, window: {tumbling: 1h}, aggregate: {n: count()}}\nsinks: {out: {from: w, file: {url: DIR/out, format: csv}}}",
				"v,window_start,window_end,n", "1,2024-01-01T00:00:00Z,2024-01-01T01:00:00Z,1",
				"2,2024-01-01T01:00:00Z,2024-01-01T02:00:00Z,1")
		})
	}
}

// Rows whose event time cannot be parsed become dead letters that name the value.
func TestUnreadableEventTimes(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "at,v\n14/11/2023,1\nsoon,2\n,3\n14/13/2023,4\n15/11/2999,5\n"})
	f.check("job: j\nsources: {in: {file: {url: DIR/in.csv}, event_time: {column: at, format: \"%d/%m/%Y\"}}}\n"+
		"sinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}\ndead_letters: {file: {url: DIR/dead, format: jsonl}}", `{"at":"14/11/2023","v":1}`)
	dead := strings.Join(f.lines("dead/[^.]*"), "\n")
	for _, want := range []string{`event time \"at\": \"soon\" is not a time of the format %d/%m/%Y`,
		`event time \"at\": \"14/13/2023\" is not`, `event time \"at\" is null`,
		`event time 2999-11-15T00:00:00Z is more than 24h0m0s ahead of the clock`} {
		if !strings.Contains(dead, want) {
			t.Errorf("no dead letter has %s:\n%s", want, dead)
		}
	}
}

func TestEventTimeMistakes(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "at,day\n1700000000000,14/11/2023\n"})
	for spec, want := range map[string]string{
		"column: at":                          `the event time "at" is bigint: name its unit, as in event_time.unit = 'ms'`,
		"column: day":                         `the event time "day" is a string: name its format`,
		"column: at, unit: h":                 `unknown unit "h": use s, ms, us or ns`,
		"column: at, expr: at":                "event_time needs either a column or an expr",
		"max_delay: 1s":                       "event_time needs either a column or an expr",
		`column: day, format: "%d %Z"`:        "use %z",
		`column: day, format: "%d", unit: ms`: "has more than one format",
		"column: when":                        `there is no column "when" among at, day`,
		`expr: "at > 1"`:                      `the event time "at" is boolean, not a timestamp`,
	} {
		_, err := f.run("job: j\nsources: {in: {file: {url: DIR/in.csv}, event_time: {" + spec + "}}}\nsinks: {out: {from: in, stdout: {}}}")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %s", spec, err, want)
		}
	}
}
