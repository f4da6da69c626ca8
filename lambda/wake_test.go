package lambda_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/control/fresh"
)

func TestTheAliasIgnoresItsPayload(t *testing.T) {
	f := startFunction(t, "AWS_LAMBDA_FUNCTION_NAME=events", "SABOT_EVERY=15m")
	wake := func(payload string) (reply fresh.Reply) {
		t.Helper()
		got, _ := f.invoke(payload, time.Minute)
		if err := json.Unmarshal([]byte(got.reply), &reply); err != nil {
			t.Fatalf("%v: %+v", err, got)
		}
		return reply
	}
	f.qualifier = ":wake"
	event := []byte(`{"op": "c", "after": {"id": 1}}` + "\n")
	if err := os.WriteFile(filepath.Join(f.dir, "in", "a.jsonl"), event, 0o600); err != nil {
		t.Fatal(err)
	}
	// Without the alias, the job would have to read this message, and has no source for it.
	const message = `{"Records": [{"eventSource": "aws:sqs", "messageId": "1", "body": "{}"}]}`
	if reply := wake(message); !reply.Done || reply.Epoch == 0 || reply.Basis == "" {
		t.Errorf("the reply is %+v", reply)
	}
	pulse, err := os.ReadFile(filepath.Join(f.dir, "state", "events", "PULSE"))
	if want := `"every_us":900000000,"wake":"` + functionARN + `:wake"`; !strings.Contains(string(pulse), want) {
		t.Errorf("PULSE has %s, %v, want %s", pulse, err, want)
	}
}

func TestAWokenJobWithoutInputIsNotFresh(t *testing.T) {
	f := startFunction(t)
	if got, _ := f.invoke(fresh.WakeEvent, time.Minute); !strings.Contains(got.reply, `"done":false`) {
		t.Errorf("the answer is %+v", got)
	}
}
