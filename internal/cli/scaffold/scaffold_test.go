package scaffold

import (
	"go/format"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/cli/survey"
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
	if _, err := Write(dir, SQL, Origin{}); err == nil || !strings.Contains(err.Error(), "already has job.slt") {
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
		{"alone", "", module + " v1.2.3", `"` + module + `//terraform/modules/lambda?ref=v1.2.3"`},
	} {
		dir := filepath.Join(top, c.dir)
		if _, err := Write(dir, Go, Origin{c.checkout, "v1.2.3"}); err != nil {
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
	_, err := Write(filepath.Join(top, "other"), Go, Origin{Checkout: top})
	if err == nil || !strings.Contains(err.Error(), "is not a clone") {
		t.Errorf("a wrong checkout gave %v", err)
	}
}

func TestProjectsPinTheirVersion(t *testing.T) {
	const commit = "0123456789ab"
	for _, c := range []struct {
		version         string
		onLambda        bool
		module, program string
		needsGo         bool
	}{
		{"v1.2.3", false, "ecs?ref=v1.2.3", `"ghcr.io/sabot-stream/sabot:1.2.3"`, false},
		{"v1.2.3-rc.1", true, "lambda?ref=v1.2.3-rc.1", "download/v1.2.3-rc.1/sabot-1.2.3-rc.1-lambda-arm64.zip", false},
		{"v1.2.4-0.20260102150405-" + commit + "+dirty", true, "lambda?ref=" + commit, "checkout " + commit, true},
		{"(devel)", false, "ecs?ref=main", "make -C sabot image", true},
	} {
		dir := t.TempDir()
		_, err := WriteMirror(dir, Origin{Version: c.version}, &survey.Survey{}, MirrorOptions{OnLambda: c.onLambda})
		if err != nil {
			t.Fatal(err)
		}
		text := read(t, dir, "terraform/main.tf") + read(t, dir, "README.md")
		if !strings.Contains(text, c.module) || !strings.Contains(text, c.program) {
			t.Errorf("the project of %s lacks %s or %s:\n%s", c.version, c.module, c.program, text)
		}
		if strings.Contains(text, "git clone") != c.needsGo || strings.Contains(text, " Go") != c.needsGo {
			t.Errorf("the project of %s should need Go and a clone: %v\n%s", c.version, c.needsGo, text)
		}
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
