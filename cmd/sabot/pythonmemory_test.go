package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A memory limit applies to a whole process, so the test runs in one of its own.
func TestPythonBeyondTheMemoryLimit(t *testing.T) {
	tier.Integration(t)
	const variable = "SABOT_TEST_ALONE"
	if os.Getenv(variable) == "" {
		t.Parallel()
		alone := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=3m")
		alone.Env = append(os.Environ(), variable+"=1")
		if out, err := alone.CombinedOutput(); err != nil || !strings.Contains(string(out), "Restarting Python") {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	t.Chdir(t.TempDir())
	runWith := func(statement string) (string, int) {
		script := `create function f(table) returns table (calls int) language python as $$
			` + statement + `
			key.state["calls"] = key.state.get("calls", 0) + 1
			yield key.state
			$$; create materialized view v as select max(calls) from f(table (select generate_series(1, 600)))`
		if err := os.WriteFile("j.sql", []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		return callProgram(t, "run j.sql --until-idle --memory 256MiB")
	}
	out, code := runWith(`everything = [b"x" * n for n in range(60_000)]; __import__("time").sleep(99)`)
	if code == 0 || !strings.Contains(out, "more than --memory allows") || !strings.Contains(out, "line 2") {
		t.Errorf("a call that exhausts the memory gives the exit code %d:\n%s", code, out)
	}
	if out, code := runWith(`SD[len(SD)] = b"x" * 2**20; __import__("time").sleep(0.001)`); code != 0 {
		t.Fatalf("a leak gives the exit code %d:\n%s", code, out)
	}
	if out, _ := callProgram(t, "sql --csv -c table/**/j.v"); out != "max\n600\n" {
		t.Errorf("the view has %q", out)
	}
}
