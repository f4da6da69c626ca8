package inputs

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

func TestJobWaitsForItsFirstInput(t *testing.T) {
	t.Parallel()
	in, out, addr := t.TempDir(), t.TempDir(), freeport.Must(t)
	job := func(watch time.Duration) *sabot.Job {
		job := sabot.NewJob("copy")
		job.Source("in", file.Source{URL: in + "/*.jsonl", Watch: watch}).
			Sink("out", file.Sink{URL: out, Format: file.CSV, RollAge: time.Millisecond})
		return job
	}
	if _, err := run.Run(t.Context(), job(0), run.Options{Store: mem.New()}); !errors.Is(err, connectors.ErrNoInput) {
		t.Errorf("a bounded source without files: %v, want an error", err)
	}
	if err := telemetry.CheckStartup(t.Context(), addr); err == nil {
		t.Error("the health check passes without a process")
	}
	ctx, stop := context.WithCancel(t.Context())
	bucket, ended := mem.New(), make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, job(10*time.Millisecond), run.Options{Store: bucket, HTTP: addr, Checkpoint: 10 * time.Millisecond})
		ended <- err
	}()
	tier.Wait(t, "a healthy process", func() bool { return len(ended) > 0 || telemetry.CheckStartup(ctx, addr) == nil })
	tier.Wait(t, "a leader's metrics, without which SabotNoLeader fires", func() bool {
		reply, err := http.Get("http://" + addr + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer reply.Body.Close()
		text, _ := io.ReadAll(reply.Body)
		return strings.Contains(string(text), "sabot_stuck{")
	})
	if err := errors.Join(os.WriteFile(in+"/1.tmp", []byte(`{"n": 42}`), 0o644),
		os.Rename(in+"/1.tmp", in+"/1.jsonl")); err != nil {
		t.Error(err)
	}
	var published []string
	tier.Wait(t, "output", func() bool {
		published, _ = filepath.Glob(out + "/*.csv") // the pattern is valid
		return len(ended) > 0 || len(published) > 0
	})
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(published[0]); err != nil || strings.TrimSpace(string(text)) != "n\n42" {
		t.Errorf("the output is %q, %v", text, err)
	}
	edited := job(time.Second)
	edited.Source("more", file.Source{URL: in + "/*.csv", Watch: time.Second}).
		Sink("other", file.Sink{URL: t.TempDir(), Format: file.CSV})
	if _, err := run.Invoke(t.Context(), edited, run.Options{Store: bucket}); !errors.Is(err, connectors.ErrNoInput) {
		t.Errorf("a new source without files in a running job: %v, want an error", err)
	}
}
