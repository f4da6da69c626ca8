package avro_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestFilesOfOthers decodes Avro files that other implementations have written. They come with the
// source of arrow-go.
func TestFilesOfOthers(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/apache/arrow-go/v18").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(out)), "arrow/avro/testdata/*.avro"))
	if err != nil || len(files) == 0 {
		t.Skipf("this version of arrow-go has no Avro files (%v)", err)
	}
	for _, path := range files {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		lines, err := readFile(b, 8192)
		must(t, err)
		if len(lines) == 0 || slices.ContainsFunc(lines, func(l string) bool { return l[0] != '{' }) {
			t.Errorf("%s has no rows, or bad records: %.200q", path, lines)
		}
	}
}
