package main

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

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

var counted = regexp.MustCompile(`(\d+) orders in (\d+) windows?, each counted exactly once\.`)

// The example continues after a kill, and counts every order once.
func TestKilledLive(t *testing.T) {
	tier.Integration(t)
	folder := t.TempDir()
	before := ""
	for run := range 2 {
		var out bytes.Buffer
		cmd := exec.Command(os.Args[0], "-folder", folder, "-every", "500ms")
		cmd.Env = append(os.Environ(), asProgram+"=1")
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(7 * time.Second)
		_ = cmd.Process.Kill() // it may have ended, and then the output shows why
		_ = cmd.Wait()         // returns that it was killed
		found := counted.FindAllString(out.String(), -1)
		if len(found) == 0 || strings.Contains(out.String(), "error") {
			t.Fatalf("run %d: no orders were counted, or not each of them once:\n%s", run, out.String())
		}
		if last := found[len(found)-1]; strings.HasPrefix(last, "0 ") || last == before {
			t.Errorf("run %d: no new orders were counted: %s", run, last)
		} else {
			before = last
		}
	}
}
