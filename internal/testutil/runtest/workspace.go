package runtest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// Workspace runs the commands of a job in a temporary folder, for which DIR stands. The job is a
// SQL script, or a Go job in the notation of package yamljob.
type Workspace struct {
	*testing.T
	Dir, Text string
	Remote    string // the URL of the bucket, if it is not in the folder
	MaxBad    string // the value of --max-bad; empty: 100%

	Connectors []option.Connector // that the job can name, besides the built-in ones

	files int // that PutNext has written
}

// Bucket returns the path or URL of the job's bucket.
func (w *Workspace) Bucket() string { return cmp.Or(w.Remote, w.Dir+"/bucket") }

// Store opens the job's bucket until the test ends.
func (w *Workspace) Store() objstore.Bucket {
	w.Helper()
	bucket, err := bucketurl.Open(w.Context(), w.Bucket())
	w.Check(err)
	w.Cleanup(func() { bucket.Close() })
	return bucket
}

// NewWorkspace returns a workspace for a Go job named j, with input files by their paths. It makes
// the test parallel.
func NewWorkspace(t *testing.T, job string, files map[string]string) *Workspace {
	t.Parallel()
	w := &Workspace{T: t, Dir: t.TempDir(), Text: "job: j\n" + job}
	for name, body := range files {
		w.Put(name, body)
	}
	return w
}

// Put writes a file.
func (w *Workspace) Put(name, body string) {
	path := filepath.Join(w.Dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(body), 0o644)); err != nil {
		w.Fatal(err)
	}
}

// PutNext writes a new file and returns its path. The files of a workspace are numbered from 1, and
// the pattern formats the number, as in "in/%03d.csv".
func (w *Workspace) PutNext(pattern, body string) string {
	w.files++
	name := fmt.Sprintf(pattern, w.files)
	w.Put(name, body)
	return filepath.Join(w.Dir, name)
}

// Edit replaces the first occurrence of a text in the job.
func (w *Workspace) Edit(from, to string) { w.Text = strings.Replace(w.Text, from, to, 1) }

// Job compiles the current text.
func (w *Workspace) Job() *sabot.Job {
	name := "j.sql"
	if strings.HasPrefix(w.Text, "job:") {
		name = "job.yaml"
	}
	return yamljob.Parse(name, []byte(strings.ReplaceAll(w.Text, "DIR", w.Dir)), nil, w.Connectors...)
}

// Expect runs a command, and checks its exit code and that its output has the given phrases.
func (w *Workspace) Expect(command string, code int, phrases ...string) string {
	w.Helper()
	// Unlike the command line, a file may have options that the command does not read.
	config := filepath.Join(w.TempDir(), "config.yaml")
	options := "max-bad: " + cmp.Or(w.MaxBad, "100%") + "\nmemory: 0\nlog-level: error\n"
	if err := os.WriteFile(config, []byte(options), 0o600); err != nil {
		w.Fatal(err)
	}
	args := append(strings.Fields("j "+command), "--config", config, "--bucket", w.Bucket())
	var out bytes.Buffer
	got := run.Command(w.Context(), args, &out, &out, func(struct{}) *sabot.Job { return w.Job() })
	text := strings.Join(strings.Fields(out.String()), " ")
	if i := slices.IndexFunc(phrases, func(p string) bool { return !strings.Contains(text, p) }); got != code || i >= 0 {
		w.Fatalf("%s: got exit code %d, want %d and %q in:\n%s", command, got, code, phrases[max(0, i):], &out)
	}
	return out.String()
}

// RunWith runs the job on the workspace's bucket.
func (w *Workspace) RunWith(o run.Options) (run.Result, error) {
	o.Bucket = w.Bucket()
	return run.Run(w.Context(), w.Job(), o)
}

// Published returns the paths of a folder's files, except for hidden ones.
func (w *Workspace) Published(folder string) []string {
	paths, err := filepath.Glob(filepath.Join(w.Dir, folder, "[^.]*.*"))
	w.Check(err)
	return paths
}

// Lines returns the sorted lines of a folder's published files.
func (w *Workspace) Lines(folder string) (all []string) {
	for _, path := range w.Published(folder) {
		body, err := os.ReadFile(path)
		w.Check(err)
		all = append(all, strings.Split(strings.TrimSpace(string(body)), "\n")...)
	}
	slices.Sort(all)
	return all
}

// WantOutput checks the sorted lines in the folder out.
func (w *Workspace) WantOutput(want ...string) {
	w.Helper()
	if got := w.Lines("out"); !slices.Equal(got, want) {
		w.Fatalf("got the rows %q, want %q", got, want)
	}
}

// AcceptNA edits a CSV source so that it reads NA as null.
func (w *Workspace) AcceptNA() { w.Edit("columns:", "csv: {null: [NA]}, columns:") }

// WantDistinct checks that the folder out has n lines, all different.
func (w *Workspace) WantDistinct(n int) {
	w.Helper()
	if got := w.Lines("out"); len(got) != n || len(slices.Compact(got)) != n {
		w.Fatalf("got %d rows, want %d distinct rows", len(got), n)
	}
}

// WantEntries checks the number of files and folders at the top of the workspace.
func (w *Workspace) WantEntries(n int) {
	w.Helper()
	if got, _ := os.ReadDir(w.Dir); len(got) != n {
		w.Fatalf("the folder has %v, want %d entries", got, n)
	}
}
