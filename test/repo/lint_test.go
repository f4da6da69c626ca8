package repo

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// lintedSince is the last commit without linters for languages other than Go.
const lintedSince = "e299e9c63"

// The list of exempt files only shrinks. A file that is moved stays exempt for as long as it is unchanged.
func TestOnlyEarlierFilesAreExemptFromLint(t *testing.T) {
	enterRepository(t)
	git := programtest.Folder{T: t, Program: "git"}
	earlier := strings.Fields(git.Run("ls-tree", "-r", "--format=%(path) %(objectname)", lintedSince))
	exempt, err := os.ReadFile(".ci/exempt")
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(exempt)) {
		if _, err := os.Stat(name); err != nil {
			t.Errorf("%s no longer exists: remove it from .ci/exempt", name)
			continue
		}
		if !slices.Contains(earlier, name) && !slices.Contains(earlier, strings.TrimSpace(git.Run("hash-object", name))) {
			t.Errorf("%s is newer than the linters, so it must pass them: remove it from .ci/exempt", name)
		}
	}
}

func TestLintOfOtherLanguages(t *testing.T) {
	tier.Integration(t)
	const typeError = "def double(n: int) -> str:\n    return 2 * n\n"
	files := []struct {
		name, text string
		finding    string // a part of a line that also names the file; empty: the file passes
	}{
		{"good.py", "def double(n: int) -> int:\n    return 2 * n\n", ""},
		{"typed.py", typeError, "Incompatible return value"},
		{"untyped.py", "def double(n):\n    return 2 * n\n", "missing a type annotation"},
		{"tests/test_types.py", typeError, ""},
		{"tests/test_lint.py", "import os\n", "F401"},
		{"good.sh", "#!/bin/sh\necho \"$1\"\n", ""},
		{"unquoted.sh", "#!/bin/sh\necho $1\n", "SC2086"},
		{"bare", "#!/usr/bin/env bash\nname=a\necho $name\n", "SC2248"},
		{"earlier.sh", "#!/bin/sh\necho $1\n", ""},
		{"page.js", "export const same = (a) => a == 1;\n", "noDoubleEquals"},
		{"vendor/library.js", "export const same = (a) => a == 1;\n", ""},
		{"main.tf", "locals {\na=1\n}\n", "old/"},
		{"Main.java", "class Main {}\n", "no linter checks this language"},
	}

	clone := withScripts(t)
	if err := os.Symlink(tier.Tool(""), filepath.Join(clone.Dir, ".tools")); err != nil {
		t.Fatal(err)
	}
	clone.Write(".ci/exempt", "new/earlier.sh\n")
	clone.Write("python/sabot_stream/__init__.py", "")
	for _, f := range files {
		clone.Write("new/"+f.name, f.text)
	}

	clone.Program = filepath.Join(clone.Dir, ".ci/lint")
	result := clone.Try()
	report := result.Stdout + result.Stderr
	if result.Code != 1 {
		t.Errorf("got the exit code %d, want 1", result.Code)
	}
	for _, f := range files {
		finding := ""
		for line := range strings.Lines(report) {
			if strings.Contains(line, "new/"+f.name) {
				finding += line
			}
		}
		if (finding == "") != (f.finding == "") || !strings.Contains(finding, f.finding) {
			t.Errorf("%s: got %q, want %q", f.name, finding, f.finding)
		}
	}
}
