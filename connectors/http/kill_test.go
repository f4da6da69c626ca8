package http_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/file"
	sabothttp "github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

type params struct {
	Address string `help:"Address."`
	Output  string `help:"Folder."`
}

func orders(p params) *sabot.Job {
	job := sabot.NewJob("orders")
	job.Source("orders", sabothttp.Source{Listen: p.Address, Like: order{}}).
		Sink("out", file.Sink{URL: p.Output, Format: file.JSONL, RollAge: time.Millisecond})
	return job
}

// TestMain runs the job instead of the tests if this is a process of conntest.ChaosJob.
func TestMain(m *testing.M) {
	if os.Getenv(conntest.JobVariable) != "" {
		run.Main(orders)
	}
	os.Exit(m.Run())
}

// Clients repeat each request until it is accepted, while the job is killed. In the end there is
// each row once.
func TestInboxSurvives(t *testing.T) {
	tier.Integration(t)
	address, out := freeport.Must(t), t.TempDir()
	v := conntest.NewChaosJob(t, "orders", "--address", address, "--output", out)
	v.Freezes = 0 // a frozen process keeps the port
	done := make(chan struct{})
	var clients sync.WaitGroup
	var answered atomic.Int64
	sent := make([]int, 4)
	for c := range sent {
		clients.Go(func() {
			for ; ; sent[c]++ {
				select {
				case <-done:
					return
				default:
				}
				for accepted := false; !accepted; {
					body := fmt.Sprintf(`{"shop":"%d","cents":%d}`, c, sent[c])
					r, err := http.NewRequest(http.MethodPost, "http://"+address, strings.NewReader(body))
					if err != nil {
						t.Error(err)
						return
					}
					r.Header.Set("Idempotency-Key", body)
					answer, err := http.DefaultClient.Do(r)
					if err != nil {
						time.Sleep(5 * time.Millisecond)
						continue
					}
					answer.Body.Close()
					accepted = answer.StatusCode == http.StatusNoContent
				}
				answered.Add(1)
			}
		})
	}
	v.InjectFaults(nil)
	before, last := answered.Load(), v.Start()
	tier.Wait(t, "the last process to accept requests", func() bool { return answered.Load() > before+20 })
	close(done)
	clients.Wait()
	if err := last.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	_ = last.Wait() // returns that it was interrupted
	if err := v.Start("--drain").Wait(); err != nil {
		t.Fatal(err)
	}
	count := map[order]int{}
	paths, err := filepath.Glob(filepath.Join(out, "*.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range paths {
		text, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			var o order
			if err := json.Unmarshal([]byte(line), &o); err != nil {
				t.Fatal(err)
			}
			count[o]++
		}
	}
	for c, n := range sent {
		if n == 0 {
			t.Errorf("client %d has sent nothing", c)
		}
		for i := range n {
			if got := count[order{fmt.Sprint(c), int64(i)}]; got != 1 {
				t.Errorf("request %d of client %d: %d rows, want 1", i, c, got)
			}
		}
	}
}
