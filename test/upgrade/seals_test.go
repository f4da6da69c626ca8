package upgrade

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/dirhash"
)

// sealsFile has a line with the path and the checksum of each recording and of each schema.
const sealsFile = "testdata/seals.txt"

// A recording stands for the buckets of users, which nobody can record again. A schema describes them.
func TestRecordingsAndSchemasAreUnchanged(t *testing.T) {
	text, err := os.ReadFile(sealsFile)
	must(t, err)
	isSealed := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		path, want, _ := strings.Cut(strings.TrimSpace(line), " ")
		isSealed[path] = true
		if checksum(t, path) != want {
			t.Errorf("%s has changed: put it back, and make today's code read it", path)
		}
	}
	paths, err := filepath.Glob(schemasFolder + "/[0-9]*.txt")
	must(t, err)
	for _, r := range recordings {
		paths = append(paths, r.folder())
	}
	for _, path := range paths {
		if !isSealed[path] {
			t.Errorf("%s has no line in %s, so the flag -record has not written it", path, sealsFile)
		}
	}
}

// seal adds a new file or folder to sealsFile.
func seal(t *testing.T, path string) {
	t.Helper()
	seals, err := os.OpenFile(sealsFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	must(t, err)
	_, err = fmt.Fprintln(seals, path, checksum(t, path))
	must(t, err)
	must(t, seals.Close())
}

// checksum returns a digest of a file, or of all files below a folder.
func checksum(t *testing.T, path string) string {
	t.Helper()
	var files []string
	must(t, filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	}))
	sum, err := dirhash.Hash1(files, func(name string) (io.ReadCloser, error) { return os.Open(name) })
	must(t, err)
	return sum
}
