package servertest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// DuckDB returns the path of the DuckDB program. The test belongs to the integration tier.
func DuckDB(t testing.TB) string {
	t.Helper()
	tier.Integration(t)
	if path := os.Getenv("SABOT_DUCKDB"); path != "" {
		return path
	}
	for dir, _ := os.Getwd(); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if path, err := exec.LookPath(filepath.Join(dir, ".tools", "duckdb")); err == nil {
			return path
		}
	}
	path, err := exec.LookPath("duckdb")
	if err != nil {
		t.Fatal("DuckDB computes the expected answers: run make duckdb, or set SABOT_DUCKDB to the path of the program")
	}
	return path
}
