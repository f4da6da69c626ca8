package lambda

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/run"
)

func TestReplyReportsDroppedRows(t *testing.T) {
	reply := replyOf(run.Result{Late: 4, NewLate: 3, Dead: 2, NewDead: 1, TooLate: []string{"hourly"}})
	body, err := json.Marshal(reply)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	if err := reply.record(&log, "job", nil); err != nil {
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
