package repo

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// withScripts returns a new Git repository that has only the scripts in .ci, and ignores them.
func withScripts(t *testing.T) programtest.Folder {
	t.Helper()
	testcache.Files(t, ".ci")
	clone := programtest.Folder{T: t, Dir: t.TempDir(), Program: "git"}
	clone.Run("init", "-q")
	if err := os.CopyFS(filepath.Join(clone.Dir, ".ci"), os.DirFS(filepath.Join(tier.Root(), ".ci"))); err != nil {
		t.Fatal(err)
	}
	clone.Write(".gitignore", ".ci\n.tools\n*.log\n")
	return clone
}

func TestPartsContinueAndAreRemembered(t *testing.T) {
	clone := withScripts(t)
	clone.Write("Makefile", "full-%:\n\t@echo $* >>ran.log\n\t@test ! -e $*-fails.log\n"+
		"full-edits:\n\t@echo edits | tee -a edited >>ran.log\n")
	clone.Run("add", "--all")
	clone.Run("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-q", "-m", "first")
	clone.Program = filepath.Join(clone.Dir, ".ci/parts")
	clone.Env = []string{"XDG_CACHE_HOME=" + t.TempDir(), "GOFLAGS="}
	outcome := regexp.MustCompile(`(?m)^\w+ +tree \w+  (FAILED|passed earlier|passed)`)

	for _, c := range []struct {
		step, create, remove string
		parts, ran, outcomes string
	}{
		{"a failure", "a-fails.log", "", "a b", "a b", "FAILED, passed"},
		{"the same files", "", "a-fails.log", "a b", "a", "passed, passed earlier"},
		{"a new file", "new", "", "a b", "a b", "passed, passed"},
		{"the earlier files", "", "new", "a b", "", "passed earlier, passed earlier"},
		{"a change during a part", "", "", "edits", "edits", "passed"},
		{"that part again", "", "edited", "edits", "edits", "passed"},
	} {
		clone.Write("ran.log", "")
		if c.create != "" {
			clone.Write(c.create, "")
		}
		if c.remove != "" {
			if err := os.Remove(filepath.Join(clone.Dir, c.remove)); err != nil {
				t.Fatal(err)
			}
		}
		result := clone.Try(strings.Fields(c.parts)...)
		var outcomes []string
		for _, match := range outcome.FindAllStringSubmatch(result.Stdout, -1) {
			outcomes = append(outcomes, match[1])
		}
		ran := strings.Join(strings.Fields(clone.Read("ran.log")), " ")
		hasRightCode := (result.Code != 0) == strings.Contains(c.outcomes, "FAILED")
		if ran != c.ran || strings.Join(outcomes, ", ") != c.outcomes || !hasRightCode {
			t.Errorf("%s: ran %q with %+v, want %q with %q", c.step, ran, result, c.ran, c.outcomes)
		}
	}
}
