package main

import (
	"os"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// callProgram runs the program in this process, and returns all its output.
func callProgram(t *testing.T, line string) (string, int) {
	t.Helper()
	var out strings.Builder
	code := run(t.Context(), strings.Fields(line), &out, &out)
	return out.String(), code
}

// writeJob changes to a new folder with the job file name.sql, whose input has a bad record.
func writeJob(t *testing.T, name string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for path, text := range map[string]string{
		"in.csv": "n\n1\nx\n",
		name + ".sql": `create table input (n bigint) with (connector = 'file', url = 'in.csv');
			create table output with (connector = 'file', url = 'out');
			insert into output select * from input;`,
		"config.yaml": "job-file: " + name + ".sql\nbucket: elsewhere\nplan-diff: true\nworker: {name: w}\n",
		"wrong.yaml":  "status-json: true\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// The steps share one bucket, so they run in order.
func TestCommandsOfAJob(t *testing.T) {
	writeJob(t, "copy")
	t.Setenv("GOMEMLIMIT", "off") // or the job would tune the runtime of the tests
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"run --help", 0, "--partitions"},
		{"coordinator --help", 0, "--listen"},
		{"worker --help", 0, "--coordinator"},
		{"run", 2, "there is no job"},
		{"run copy.yaml", 2, "job files are SQL"},
		{"status copy.yml", 1, "job files are SQL"},
		{"rm copy.yaml --yes", 2, "job files are SQL"},
		{"run copy.sql --job-file copy.sql", 2, "both select a job"},
		{"plan --diff copy.sql --bucket .", 0, "starts with empty state"},
		{"check copy.sql", 0, "records are bad"},
		{"preview --job-file copy.sql --rows 1", 0, "bigint"},
		{"run --lanes 1 copy.sql", 0, `Job "copy" ended`},
		{"run copy.sql --as twin --bucket elsewhere --existing-output adopt", 0, `Job "twin" ended`},
		{"plan --config config.yaml", 0, "no checkpoint in bucket elsewhere"},
		{"plan --config wrong.yaml", 2, "unknown flag status-json"},
		{"worker copy.sql --drain", 2, "--drain is for a job that runs in one process"},
		{"dead-letters ls", 0, "in.csv"},
		{"dead-letters ls copy", 0, "in.csv"},
		{"dead-letters ls copy.sql --limit 1", 0, "in.csv"},
		{"dead-letters show copy", 0, "in.csv"},
		{"dead-letters ls other", 1, `has no job "other"`},
		{"dead-letters ls other --job-file copy.sql", 2, "two jobs"},
		{"dead-letters ls twin --config config.yaml", 0, "in.csv"},
		{"dead-letters replay copy.sql --fresh", 2, "does not take --fresh"},
		{"recover", 0, "intact"},
		{"recover copy.sql --as other", 2, `job "other" has never run`},
	} {
		if out, code := callProgram(t, step.line); code != step.code || !strings.Contains(out, step.want) {
			t.Errorf("sabot %s: exit %d, want %d and %q:\n%s", step.line, code, step.code, step.want, out)
		}
	}
}

// The flags of all commands share the environment, but only those of the selected command must be
// valid.
func TestEnvironmentOfOtherCommands(t *testing.T) {
	writeJob(t, "copy")
	t.Setenv("SABOT_LIMIT", "none")
	t.Setenv("SABOT_JOB_FILE", "copy.sql")
	if out, code := callProgram(t, "plan"); code != 0 {
		t.Errorf("sabot plan: exit %d:\n%s", code, out)
	}
	t.Setenv("SABOT_MEMORY", "much")
	if out, code := callProgram(t, "version"); code != 0 {
		t.Errorf("sabot version: exit %d:\n%s", code, out)
	}
}
