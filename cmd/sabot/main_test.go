package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// The job's own parser handles its flags, even if the only argument asks for help.
func TestHelpOfRun(t *testing.T) {
	if os.Getenv("SABOT_TEST_HELP") != "" {
		os.Exit(run(t.Context(), []string{"run", "--help"}, os.Stdout, os.Stderr))
	}
	c := exec.Command(os.Args[0], "-test.run=^TestHelpOfRun$")
	c.Env = append(os.Environ(), "SABOT_TEST_HELP=1")
	if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), "--partitions") {
		t.Errorf("sabot run --help: %v, %s", err, out)
	}
}

func TestJobFileIsFirstArgument(t *testing.T) {
	for _, c := range []struct{ args, want []string }{
		{[]string{"job.yaml", "--fresh"}, []string{"--job-file", "job.yaml", "--fresh"}},
		{[]string{"--fresh", "--job-file", "job.yaml"}, []string{"--fresh", "--job-file", "job.yaml"}},
		{[]string{"worker", "--coordinator", "host:7070"}, []string{"worker", "--coordinator", "host:7070"}},
		{nil, nil},
	} {
		if got := withJobFile(c.args); !slices.Equal(got, c.want) {
			t.Errorf("sabot run %q becomes %q, want %q", c.args, got, c.want)
		}
	}
}
