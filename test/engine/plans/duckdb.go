package plans

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// DuckDB returns the path of the DuckDB program, and skips the test if there is none.
func DuckDB(t testing.TB) string {
	t.Helper()
	tier.Integration(t)
	if path := os.Getenv("SABOT_DUCKDB"); path != "" {
		return path
	}
	for _, manifest := range []string{"../..", "../../.."} {
		if path, err := filepath.Abs(filepath.Join(manifest, ".tools/duckdb")); err == nil {
			if _, err := os.Stat(path); err == nil {
				return path
			}
		}
	}
	path, err := exec.LookPath("duckdb")
	if err != nil {
		t.Fatal("DuckDB computes the expected answers: run make duckdb, or set SABOT_DUCKDB to the path of the program")
	}
	return path
}

// answers runs a script and returns the lines that follow each line of the form "=name".
func answers(program, script string) (map[string][]string, error) {
	cmd := exec.Command(program, "-list", "-noheader", "-bail")
	cmd.Stdin = strings.NewReader(script)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil || stderr.Len() > 0 {
		return nil, fmt.Errorf("duckdb: %v: %s", err, stderr.String())
	}
	out := map[string][]string{}
	name := ""
	for line := range strings.Lines(stdout.String()) {
		line = strings.TrimSuffix(line, "\n")
		if now, ok := strings.CutPrefix(line, "="); ok {
			name, out[now] = now, nil
			continue
		}
		out[name] = append(out[name], line)
	}
	return out, nil
}
