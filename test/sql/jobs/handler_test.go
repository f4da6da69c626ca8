package jobs_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestPythonHandlers(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("job/app", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"job/job.sql":         "",
		"job/rules.py":        "import helper\nlimit = 3\ndef add(x): return x + helper.step\ndef pair(x, y): pass",
		"job/helper.py":       "step = 10",
		"job/app/__init__.py": "",
		"job/app/model.py":    "class Model:\n  @staticmethod\n  def score(x): return 7",
		"job/json.py":         "def f(x): return 1",
		"job/failing.py": "import ctypes, time\ndef hangs(x):\n  time.sleep(99)\ndef raises(x):\n  return x / 0\n" +
			"def crashes(x):\n  ctypes.string_at(0)",
		"job/slow.py": "import signal, time\ndef reacts(x):\n" +
			"  signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])\n" +
			"  signal.sigwait([signal.SIGUSR1]); time.sleep(1.5)\n" +
			"  signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1]); signal.raise_signal(signal.SIGUSR1)",
		"elsewhere.py": "def f(x): return 1",
		"<command>":    "",
	} {
		write(t, name, text)
	}
	db := session.Open(session.Options{})
	defer db.Close()
	sess := db.Session()
	for handler, want := range map[string]string{
		"rules:add":             "11",
		"app.model:Model.score": "7",
		"operator:neg":          "-1",
		"rules":                 "a handler is a module and a name in it",
		"rules:missing":         "has no attribute 'missing'",
		"rules:limit":           "cannot be called",
		"rules:pair":            "rules:pair must take the 1 argument",
		"json:f":                "json.py would hide the module json",
		"elsewhere:f":           "No module named 'elsewhere'",
		"failing:raises":        `failing.py", line 5, in raises`,
		"failing:hangs":         `failing.py", line 3 in hangs`,
		"failing:crashes":       `failing.py", line 7 in crashes`,
		"slow:reacts":           `slow.py", line 5 in reacts`, // as if the machine were busy
	} {
		script := fmt.Sprintf(`create or replace function f(x int) returns int language python
			with (handler = '%s', timeout = '2s'); select f(1)`, handler)
		if got := runFile(t, sess, "job/job.sql", script); !strings.Contains(got, want) {
			t.Errorf("%s gives %q, want %q", handler, got, want)
		}
	}
	const script = "create function g(x int) returns int language python with (handler = 'elsewhere:f')"
	if got := runFile(t, sess, "<command>", script); !strings.Contains(got, "No module named") {
		t.Errorf("a script without a file imports from the working folder: %q", got)
	}
}

// A process that a function has started ends with its interpreter.
func TestPythonLeavesNoProcesses(t *testing.T) {
	tier.Integration(t)
	db := session.Open(session.Options{})
	pid := strings.Fields(runOnce(t, db.Session(), `create function f() returns int language python as $$
		import subprocess
		return subprocess.Popen(["sleep", "999"]).pid $$; select f()`))[1]
	db.Close()
	tier.Wait(t, "the process "+pid+" to end", func() bool {
		state, _ := exec.Command("ps", "-o", "state=", "-p", pid).Output() // it fails if there is none
		return len(state) == 0 || state[0] == 'Z'
	})
}
