package lambda_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// events returns a job whose source can be read again with --resnapshot.
func events(p params) *sabot.Job {
	job := sabot.NewJob("events")
	type row struct {
		ID int64 `json:"id"`
	}
	job.Source("t", file.Source{URL: p.Input, Debezium: true, Key: []string{"id"}, Like: row{}}).View("v", "id")
	return job
}

func TestOneTimeFlagsBecomeRepairs(t *testing.T) {
	for variable, c := range map[string]struct {
		advice string
		flags  jobcmd.Flags
	}{
		"SABOT_FRESH=true": {
			"request the action once with sabot repair JOB --fresh",
			jobcmd.Flags{Fresh: true, Yes: true},
		},
		"SABOT_RESNAPSHOT=t": {
			"request the action once with sabot repair JOB --resnapshot",
			jobcmd.Flags{Resnapshot: []string{"t"}},
		},
	} {
		t.Run(variable, func(t *testing.T) {
			f := startFunction(t, "AWS_LAMBDA_FUNCTION_NAME=events")
			event := []byte(`{"op": "c", "after": {"id": 1}}` + "\n")
			if err := os.WriteFile(filepath.Join(f.dir, "in", "a.jsonl"), event, 0o600); err != nil {
				t.Fatal(err)
			}
			f.mustInvoke(t, time.Minute)
			f.restart(t, variable)
			if got, _ := f.invoke("{}", time.Minute); !strings.Contains(got.failed.Message, c.advice) {
				t.Fatalf("the error is %+v, want %q", got.failed, c.advice)
			}

			f.process.Env = slices.DeleteFunc(f.process.Env, func(v string) bool { return v == variable })
			f.restart(t)
			repair := func(flags jobcmd.Flags) string {
				flags.Bucket = filepath.Join(f.dir, "state")
				line := jobcmd.Line[params]{Engine: flags, Command: jobcmd.Repair{}}
				var out strings.Builder
				if code := run.Execute(t.Context(), line, &out, &out, events); code != 0 {
					t.Fatalf("the repair ends with %d: %s", code, &out)
				}
				return out.String()
			}
			repair(c.flags)
			f.mustInvoke(t, time.Minute)
			tier.Wait(t, "the notice", func() bool { return strings.Contains(f.logged(), "Carrying out the repair") })
			if status := repair(jobcmd.Flags{}); !strings.Contains(status, "Carried out") {
				t.Errorf("after the invocation, the command says %q", status)
			}
		})
	}
}
