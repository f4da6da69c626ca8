package terraform

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestModules runs the tests that each module brings along. Mock providers lack ephemeral
// resources, so the module ecs is tested only by deploying it.
func TestModules(t *testing.T) {
	tier.Full(t)
	w := newWorkspace(t)
	for _, folder := range folders(t, "modules") {
		if filepath.Base(folder) == "ecs" {
			continue
		}
		t.Run(filepath.Base(folder), func(t *testing.T) {
			t.Parallel()
			w := w
			w.t = t
			w.must(folder, "get")
			if out := w.must(folder, "test"); strings.Contains(out, " 0 passed") {
				t.Errorf("the module has no tests:\n%s", out)
			}
		})
	}
}

func folders(t *testing.T, parent string) (out []string) {
	t.Helper()
	entries, err := os.ReadDir(parent)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			out = append(out, filepath.Join(parent, e.Name()))
		}
	}
	return out
}
