package scaffold

import (
	"go/format"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAnExistingFileStopsEverything(t *testing.T) {
	dir := t.TempDir()
	if err := create(filepath.Join(dir, "job.slt"), []byte("mine")); err != nil {
		t.Fatal(err)
	}
	if _, err := Write(dir, SQL, ""); err == nil || !strings.Contains(err.Error(), "already has job.slt") {
		t.Errorf("got %v, want an error about job.slt", err)
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 || read(t, dir, "job.slt") != "mine" {
		t.Errorf("the folder has changed: %v", entries)
	}
}

func TestProjectsReferToTheCheckout(t *testing.T) {
	top := t.TempDir()
	checkout := filepath.Join(top, "sabot")
	if err := create(filepath.Join(checkout, "go.mod"), []byte("module "+module+"\n")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, checkout, replace, modules string }{
		{"beside", checkout, `=> "../sabot"`, `"../../sabot/terraform/modules/lambda"`},
		{"sabot/inside", checkout, `=> ".."`, `"../../terraform/modules/lambda"`},
		{".", checkout, `=> "./sabot"`, `"../sabot/terraform/modules/lambda"`},
		{"alone", "", "go 1.", `"` + module + `//terraform/modules/lambda"`},
	} {
		dir := filepath.Join(top, c.dir)
		if _, err := Write(dir, Go, c.checkout); err != nil {
			t.Fatal(err)
		}
		for file, want := range map[string]string{"go.mod": c.replace, "terraform/main.tf": c.modules} {
			if got := read(t, dir, file); !strings.Contains(got, want) {
				t.Errorf("%s/%s lacks %s:\n%s", c.dir, file, want, got)
			}
		}
		for _, file := range []string{"main.go", "main_test.go"} {
			if got, err := format.Source([]byte(read(t, dir, file))); err != nil || string(got) != read(t, dir, file) {
				t.Errorf("%s is not formatted: %v", file, err)
			}
		}
	}
	_, err := Write(filepath.Join(top, "other"), Go, top)
	if err == nil || !strings.Contains(err.Error(), "is not a clone") {
		t.Errorf("a wrong checkout gave %v", err)
	}
}

func TestJobName(t *testing.T) {
	for folder, want := range map[string]string{
		"My_orders 2": "my-orders-2", ".x": "x", "/": "job", strings.Repeat("a", 39) + " b": strings.Repeat("a", 39),
	} {
		if got := jobName(folder); got != want {
			t.Errorf("the job in %q is named %q, want %q", folder, got, want)
		}
	}
}
