package test

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// defaultClicks is the number of clicks that the clicks job generates by default.
const defaultClicks = 100_000

// Jobs of earlier versions resume in the middle of their input. TestRecordBuckets has written each
// archive; its name ends with the version.
func TestEarlierBuckets(t *testing.T) {
	tier.Integration(t)
	archives, err := filepath.Glob("testdata/buckets-*.tar.zst")
	if err != nil || len(archives) == 0 {
		t.Fatalf("archives %v, %v", archives, err)
	}
	for _, archive := range archives {
		for _, example := range recorded {
			t.Run(filepath.Base(archive)+"/"+example, func(t *testing.T) {
				j := &job{t: t, example: example, dir: t.TempDir()}
				unpack(t, archive, j.dir)
				if _, err := os.Stat(filepath.Join(j.dir, ".sabot", example)); err != nil {
					t.Skip("this job is newer than the archive")
				}
				j.giveInput()
				// the default paths are relative to the working directory
				cmd := exec.Command(filepath.Join(bin, example))
				cmd.Dir = j.dir
				out, err := cmd.CombinedOutput()
				if err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
				if how := resumed.FindSubmatch(out); how == nil || len(how[1]) > 0 != changed[example] {
					t.Errorf("the job does not resume from its checkpoint, or not with the graph of then:\n%s", out)
				}
				if published := filepath.Join(j.dir, "out", example); example == "clicks" {
					j.publishedClicks(published, defaultClicks)
				} else {
					j.published(published, mustFlights(t, slice))
				}
			})
		}
	}
}

// resumed matches the message of a job that resumes. The group is empty if the graph is unchanged
// from the archive.
var resumed = regexp.MustCompile(`from checkpoint \d+( with a changed graph)?:`)

// changed lists the jobs whose graph has changed since the archives were written. They resume without any
// loss of state.
var changed = map[string]bool{"routes": true} // it gets its rows in time order

// giveInput copies the flights to the place where the examples expect them.
func (j *job) giveInput() {
	j.t.Helper()
	if err := os.CopyFS(filepath.Join(j.dir, "testdata"), os.DirFS("../testdata")); err != nil {
		j.t.Fatal(err)
	}
}

func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	file, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	packed, err := zstd.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	for r := tar.NewReader(packed); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else {
			var body []byte
			if body, err = io.ReadAll(r); err == nil {
				err = os.WriteFile(path, body, 0o644)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
