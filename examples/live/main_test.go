package main

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// asProgram is the variable of the environment that makes the test's binary the example itself.
const asProgram = "SABOT_TEST_LIVE"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

var verdictLine = regexp.MustCompile(`(\d+) orders in (\d+) windows?, each counted exactly once\.`)

// The example continues after a kill, and counts every order once.
func TestKilledLive(t *testing.T) {
	tier.Integration(t)
	folder := t.TempDir()
	orders := 0
	for run := range 2 {
		log, err := os.CreateTemp(t.TempDir(), "log")
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-folder", folder, "-every", "500ms")
		cmd.Env = append(os.Environ(), asProgram+"=1")
		cmd.Stdout, cmd.Stderr = log, log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		before := orders
		tier.Wait(t, "new orders to be counted", func() bool {
			out, err := os.ReadFile(log.Name())
			if err != nil || bytes.Contains(out, []byte("error")) {
				t.Fatalf("run %d: %v\n%s", run, err, out)
			}
			for i, m := range verdictLine.FindAllSubmatch(out, -1) {
				orders, _ = strconv.Atoi(string(m[1]))
				if i == 0 { // may still be the earlier run's count
					before = max(before, orders)
				}
			}
			return orders > before
		})
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // returns that it was killed
	}
}
