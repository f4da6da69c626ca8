package lambda

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/run"
)

func TestReplyReportsDroppedRows(t *testing.T) {
	reply := replyOf(run.Result{Late: 4, NewLate: 3, Dead: 2, NewDead: 1, TooLate: []string{"hourly"}})
	body, err := json.Marshal(reply)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	if err := reply.record(&log, "job", nil, nil, nil); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"late_rows":4`, `"new_late_rows":3`, `"dead_letters":2`, `"new_dead_letters":1`, "too late for hourly",
	} {
		if !strings.Contains(string(body), want) || !strings.Contains(log.String(), want) {
			t.Errorf("the reply or the log lacks %s:\n%s\n%s", want, body, &log)
		}
	}
}

func TestReplyNamesSlowSinks(t *testing.T) {
	slow := map[string]time.Duration{"lake": time.Minute, "table": time.Hour}
	reply := replyOf(run.Result{SlowSinks: slow})
	if reply.SlowSink != "table" || reply.SinkDelaySeconds != 3600 {
		t.Errorf("the reply is %+v", reply)
	}
	var log strings.Builder
	if err := reply.record(&log, "job", []string{"SinkDelaySeconds"}, slow, nil); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	for i, want := range []string{
		`"SinkDelaySeconds":3600.*"Dimensions":\[\["Job"\]\]`,
		`"Sink":"lake","SinkDelaySeconds":60.*"Dimensions":\[\["Job","Sink"\]\]`,
		`"Sink":"table","SinkDelaySeconds":3600.*"Dimensions":\[\["Job","Sink"\]\]`,
	} {
		if len(lines) != 3 || !regexp.MustCompile(want).MatchString(lines[i]) {
			t.Fatalf("line %d does not match %s:\n%s", i, want, &log)
		}
	}
}

func TestFailedResultsRaiseTheAlarm(t *testing.T) {
	for want, failed := range map[string]map[string]string{`"Failed":0`: nil, `"Failed":1`: {"shop.public.a": "no key"}} {
		var log strings.Builder
		if err := replyOf(run.Result{FailedResults: failed}).record(&log, "job", nil, nil, nil); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(log.String(), want) {
			t.Errorf("with the failed results %v, the log has %s", failed, &log)
		}
	}
}

func TestReplyReportsTheRetainedLog(t *testing.T) {
	var log strings.Builder
	retaining := replyOf(run.Result{RetainedLogBytes: 300, RetainedLogPercent: 75})
	if err := retaining.record(&log, "job", nil, nil, nil); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(log.String(), `"RetainedLogBytes":300,"RetainedLogPercent":75,`) {
		t.Errorf("the log has %s", &log)
	}
}

func TestOnlyWantedMetricsAreBilled(t *testing.T) {
	for _, c := range []struct {
		result run.Result
		wanted []string
		billed string
	}{
		{run.Result{NewDead: 1, RetainedLogBytes: 1}, nil, "Failed"},
		{run.Result{RetainedLogBytes: 99}, []string{"RetainedLogBytes>=100"}, "Failed"},
		{run.Result{RetainedLogBytes: 100}, []string{"RetainedLogBytes>=100"}, "Failed RetainedLogBytes"},
		{run.Result{Stalled: time.Minute}, nil, "StalledSeconds Failed"},
		{run.Result{}, []string{"LagSeconds", "LateRows"}, "LateRows Failed LagSeconds"},
	} {
		var log strings.Builder
		if err := replyOf(c.result).record(&log, "job", c.wanted, nil, nil); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, match := range regexp.MustCompile(`"Name":"(\w+)"`).FindAllStringSubmatch(log.String(), -1) {
			names = append(names, match[1])
		}
		if got := strings.Join(names, " "); got != c.billed {
			t.Errorf("with %v, the metrics are %s, want %s", c.wanted, got, c.billed)
		}
	}
}
