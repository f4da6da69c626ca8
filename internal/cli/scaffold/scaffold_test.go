package scaffold

import (
	"go/format"
	"os"
	"path/filepath"
	"regexp"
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
	for _, c := range []struct{ dir, checkout, version, want string }{
		{"beside", checkout, "v1.2.3", `=> "../sabot"`},
		{"sabot/inside", checkout, "v1.2.3", `=> ".."`},
		{".", checkout, "v1.2.3", `=> "./sabot"`},
		{"release", "", "v1.2.3", module + " v1.2.3"},
		{"development", "", "(devel)", `=> "../sabot"`},
	} {
		dir := filepath.Join(top, c.dir)
		if _, err := Write(dir, Go, Origin{c.checkout, c.version}); err != nil {
			t.Fatal(err)
		}
		if got := read(t, dir, "go.mod"); !strings.Contains(got, c.want) {
			t.Errorf("%s/go.mod lacks %s:\n%s", c.dir, c.want, got)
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

// Only a release has published anything, so no other project may name an address of Sabot.
func TestProjectsUseAReleaseOrAClone(t *testing.T) {
	for _, c := range []struct {
		version   string
		onLambda  bool
		program   string
		isRelease bool
	}{
		{"v1.2.3", false, `"ghcr.io/sabot-stream/sabot:1.2.3"`, true},
		{"v1.2.3-rc.1", true, "download/v1.2.3-rc.1/sabot-1.2.3-rc.1-lambda-arm64.zip", true},
		{"v1.2.3+dirty", false, "make -C ../sabot image", false},
		{"v1.2.4-0.20260102150405-0123456789ab", true, "go run -C ../sabot ./lambda/package", false},
		{"(devel)", false, "make -C ../sabot image", false},
	} {
		dir := t.TempDir()
		_, err := WriteMirror(dir, Origin{Version: c.version}, &survey.Survey{}, MirrorOptions{OnLambda: c.onLambda})
		if err != nil {
			t.Fatal(err)
		}
		text := read(t, dir, "terraform/main.tf") + read(t, dir, "README.md")
		if !strings.Contains(text, c.program) {
			t.Errorf("the project of %s lacks %s:\n%s", c.version, c.program, text)
		}
		if strings.Contains(text, "sabot-stream") != c.isRelease || strings.Contains(text, "clone") == c.isRelease {
			t.Errorf("the project of %s should use a release: %v\n%s", c.version, c.isRelease, text)
		}
	}
}

// A project contains every module and script that its configuration refers to, and no others.
func TestProjectsContainTheirModules(t *testing.T) {
	reference := regexp.MustCompile(`(?m)^\s*(?:source\s*= "|command\s*= "\$\{path.module\}/)([^"]+)"`)
	for _, onLambda := range []bool{true, false} {
		dir := t.TempDir()
		if _, err := WriteMirror(dir, Origin{}, &survey.Survey{}, MirrorOptions{OnLambda: onLambda}); err != nil {
			t.Fatal(err)
		}
		copied, _ := filepath.Glob(filepath.Join(dir, modulesFolder, "*", "*")) // The pattern is valid.
		used := map[string]bool{}
		for _, file := range append(copied, filepath.Join(dir, "terraform", "main.tf")) {
			for _, match := range reference.FindAllStringSubmatch(read(t, file), -1) {
				target := filepath.Join(filepath.Dir(file), match[1])
				if _, err := os.Stat(target); err != nil {
					t.Errorf("%s refers to %s: %v", file, match[1], err)
				}
				used[target] = true
			}
		}
		for _, file := range copied {
			if !used[filepath.Dir(file)] || strings.Contains(filepath.Base(file), "test") {
				t.Errorf("the project does not need %s", file)
			}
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
