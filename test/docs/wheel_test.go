package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/doctest"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// utilities are the only programs that an installation can find besides its own. The folders of the real PATH
// may contain Go.
var utilities = strings.Fields("cat cp curl diff ls mkdir mv rm sed sh sleep")

// installation is a new virtual environment with the wheel and pytest.
type installation struct {
	wheel string
	path  string        // the value of PATH
	took  time.Duration // to create the environment and to install the packages
}

// installWheel does what make wheel and a user do. The files are next to the test binary, so the go command
// removes them.
func installWheel(sabot string) (in installation, err error) {
	dir := filepath.Join(filepath.Dir(filepath.Dir(sabot)), "python")
	pack := exec.Command("go", "run", "./cmd/wheel", "-output", dir, sabot)
	pack.Dir, pack.Stderr = "../../deploy", os.Stderr
	out, err := pack.Output()
	if err != nil {
		return in, fmt.Errorf("build the wheel: %w", err)
	}
	in.wheel = strings.TrimSpace(string(out))
	for _, name := range utilities {
		path, err := exec.LookPath(name)
		if err == nil {
			err = os.Symlink(path, filepath.Join(dir, name))
		}
		if err != nil {
			return in, err
		}
	}
	in.path = filepath.Join(dir, "venv", "bin") + ":" + dir

	began := time.Now()
	python := tier.Tool("python/bin/python") // The downloaded wheels fit this interpreter.
	if out, err := exec.Command(python, "-m", "venv", filepath.Join(dir, "venv")).CombinedOutput(); err != nil {
		return in, fmt.Errorf("create a virtual environment: %w\n%s", err, out)
	}
	_, err = in.shell(context.Background(), ".", `pip install "$WHEEL" -r ../../python/tests/requirements.txt`)
	in.took = time.Since(began)
	return in, err
}

// sharedWheel is the installation that all tests use.
var sharedWheel struct {
	sync.Once
	installation
	err error
}

func installed(t *testing.T) installation {
	t.Helper()
	tier.Integration(t)
	if _, err := os.Stat(tier.Tool("python-packages")); err != nil {
		t.Fatal("the tests of the wheel need pyarrow and pytest: run make python python-packages")
	}
	testcache.Sources(t, "deploy", "./cmd/wheel")
	testcache.Files(t, "python", "LICENSE", "NOTICE")
	sabot := programtest.Path(t, "cmd/sabot")
	sharedWheel.Do(func() { sharedWheel.installation, sharedWheel.err = installWheel(sabot) })
	must(t, sharedWheel.err)
	return sharedWheel.installation
}

// env returns the variables with which pip needs no network, and nothing is written to the repository.
func (in installation) env() []string {
	return []string{"PATH=" + in.path, "WHEEL=" + in.wheel, "PIP_NO_INDEX=1", "PIP_DISABLE_PIP_VERSION_CHECK=1",
		"PIP_FIND_LINKS=" + tier.Tool("python-packages") + " " + tier.Tool("python-tools"),
		"PYTHONDONTWRITEBYTECODE=1", "PYTEST_ADDOPTS=-p no:cacheprovider"}
}

// shell runs a script in the environment, and returns its output.
func (in installation) shell(ctx context.Context, dir, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*tier.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), in.env()...), time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}

// wheel provides python, pip, pytest and the wheel's sabot, in place of the usual PATH.
func (e *example) wheel() { e.Env = append(e.Env, installed(e.t).env()...) }

// The wheel and the runner of Python functions are tested on the version of Python that users have.
func TestPythonIsTheLatest(t *testing.T) {
	t.Parallel()
	const want = "Python 3.15."
	forWheel, err := installed(t).shell(t.Context(), ".", "python --version")
	must(t, err)
	forRunner, err := exec.CommandContext(t.Context(), "python3", "--version").Output()
	must(t, err)
	if !strings.HasPrefix(forWheel, want) || !strings.HasPrefix(string(forRunner), want) {
		t.Errorf("the wheel is tested on %q and the runner on %q, want %s", forWheel, forRunner, want)
	}
}

// TestWheel runs the tests of the Python module.
func TestWheel(t *testing.T) {
	t.Parallel()
	out, err := installed(t).shell(t.Context(), "../../python/tests", "pytest -q")
	must(t, err)
	t.Log(out)
}

func TestTutorialWithTheWheel(t *testing.T) {
	in := installed(t)
	began := time.Now()
	tutorial := doctest.Read(t, tier.Root(), "docs/start/getting-started.md")
	tutorial.Sections[0].Run(t, doctest.Setup{Env: in.env()})
	took := time.Since(began)
	t.Logf("the installation took %s, and the tutorial %s", in.took, took)
	if tier.IsAlone() && in.took+took > time.Minute {
		t.Error("that is more than a minute")
	}
}

// The commands that sabot init --python prints work, and so do those in the project's README.
func TestInitPython(t *testing.T) {
	t.Parallel()
	in, dir := installed(t), t.TempDir()
	follow := func(dir, text string, want ...string) {
		t.Helper()
		var script string
		for line := range strings.Lines(text) {
			// The environment has pytest, and pip takes seconds to find that out.
			command, isCommand := strings.CutPrefix(line, "    ")
			if isCommand && (tier.IsFull() || command != "pip install pytest\n") {
				script += command
			}
		}
		out, err := in.shell(t.Context(), dir, script)
		must(t, err)
		for _, part := range want {
			if !strings.Contains(out, part) {
				t.Errorf("the output of\n%slacks %q:\n%s", script, part, out)
			}
		}
	}
	printed, err := in.shell(t.Context(), dir, "sabot init 'My orders' --python")
	must(t, err)
	follow(dir, printed, "Read all available input", "3 passed in")
	readme, err := os.ReadFile(filepath.Join(dir, "My orders", "README.md"))
	must(t, err)
	follow(filepath.Join(dir, "My orders"), string(readme), "example.com |  2100", " 3 |   450", "3 passed in")
}

func TestWheelWithOtherTools(t *testing.T) {
	tier.Full(t)
	in := installed(t)
	for _, script := range []string{
		"pip install -r tests/requirements-full.txt",
		`twine check --strict "$WHEEL"`,
		"cd tests && pytest -q notebook.py",
	} {
		if _, err := in.shell(t.Context(), "../../python", script); err != nil {
			t.Error(err)
		}
	}
}
