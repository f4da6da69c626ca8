package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/web"
	jobs "github.com/sabot-stream/sabot/run"
)

// The command serves a job that has ended from its bucket alone, until it is interrupted.
func TestUI(t *testing.T) {
	bucket := filepath.Join(t.TempDir(), "bucket")
	job := sabot.NewJob("done")
	type row struct{ Key int64 }
	job.Source("rows", datagen.Source{Rows: 100}).Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []row) error { return nil }))
	if _, err := jobs.Run(t.Context(), job, jobs.Options{Bucket: bucket}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, w := io.Pipe()
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"ui", "--bucket", bucket, "--listen", "127.0.0.1:0"}, w, w)
		w.Close()
	}()
	out := bufio.NewReader(r)
	first, err := out.ReadString('\n')
	address := regexp.MustCompile(`http://\S+/`).FindString(first)
	if err != nil || address == "" {
		t.Fatalf("the command prints %q: %v", first, err)
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	res, err := http.Get(address + "v1/jobs")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var got web.Jobs
	if err := json.NewDecoder(res.Body).Decode(&got); err != nil || len(got.Jobs) != 1 || got.Jobs[0].Name != "done" ||
		got.Jobs[0].State != web.Finished || got.Jobs[0].RowsRead != 100 {
		t.Errorf("the jobs are %+v: %v", got.Jobs, err)
	}
	cancel()
	select {
	case code := <-ended:
		if code != 0 {
			t.Errorf("exit code %d after an interrupt, want 0", code)
		}
	case <-time.After(tier.Timeout):
		t.Error("the command does not end when it is interrupted")
	}
}
