package runtest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/run"
)

// The options of a source that reads the folder in, and of a sink that writes the folder out.
const (
	CSVSource = `file: {url: DIR/in, columns: {n: int64}}`
	JSONSink  = `file: {url: DIR/out, format: jsonl}`
)

// Damages are the ways in which a test damages a file.
var Damages = map[string]func(path string) error{
	"deleted":   os.Remove,
	"truncated": func(path string) error { return os.Truncate(path, 10) },
	"overwritten": func(path string) error {
		body, err := os.ReadFile(path)
		for i := 0; i < len(body); i += 7 {
			body[i] ^= 0x10
		}
		return errors.Join(err, os.WriteFile(path, body, 0o644))
	},
}

// Check fails the test if err is not nil.
func (w *Workspace) Check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// Objects returns the paths of the job's objects that match a pattern, or of all for "".
func (w *Workspace) Objects(pattern string) (paths []string) {
	w.Check(filepath.WalkDir(w.Dir+"/bucket/j", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.Contains(strings.TrimPrefix(path, w.Dir), pattern) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// Offline returns the editor of the job's savepoints.
func (w *Workspace) Offline() savepoint.Offline {
	return savepoint.Offline{Bucket: w.Store(), Job: "j", Clock: clock.Real()}
}

// Save creates a savepoint.
func (w *Workspace) Save(name string) { w.Check(w.Offline().Create(w.Context(), name, name)) }

// RunOrRecover runs the job. If it stops, its error must lead to a recovery, after which it runs.
// Either way, no damage is left at the end. It returns what the recovery has printed, if one was needed.
func (w *Workspace) RunOrRecover() (said string) {
	w.Helper()
	_, err := w.RunWith(run.Options{UntilIdle: true, Lanes: 2})
	if err != nil && !strings.Contains(err.Error(), "sabot recover") {
		w.Fatalf("the error does not name the remedy: %v", err)
	}
	// State that the job has not read may be damaged too.
	said = w.Expect("recover --yes", 0)
	w.Logf("the job has ended with %v, and the recovery says: %s", err, said)
	if err != nil && !strings.Contains(said, "Recovered job j") {
		w.Fatalf("the job has stopped with %v, but the recovery says: %s", err, said)
	}
	if out := w.Expect("run --until-idle", 0); strings.Contains(out, "damaged") {
		w.Fatalf("after the recovery, the job says: %s", out)
	}
	report, err := checkpoint.Fsck(w.Context(), w.Store(), "j")
	if err != nil || !report.OK() {
		w.Fatalf("after the recovery, fsck reports %+v, %v", report, err)
	}
	return said
}

// SQLWorkspace returns a workspace for a job in SQL, whose name is j.
func SQLWorkspace(t *testing.T, text string) *Workspace {
	return &Workspace{T: t, Dir: t.TempDir(), Text: text}
}

// EachDamage calls test for each object that setup leaves in the bucket, damaged in each way.
func EachDamage(t *testing.T, setup func(*testing.T) *Workspace, test func(w *Workspace)) {
	t.Parallel() // it mostly waits for the retries of damaged objects
	for how, damage := range Damages {
		for i, more := 0, true; more; i++ {
			t.Run(fmt.Sprint(how, "/", i), func(t *testing.T) {
				more = false
				w := setup(t)
				paths := w.Objects("")
				more = i+1 < len(paths)
				path := paths[min(i, len(paths)-1)] // compactions vary the number of packs
				t.Log(path)
				w.Check(damage(path))
				test(w)
			})
		}
	}
}

// Outdated is part of the error for a manifest that an older copy has replaced.
const Outdated = "j/CURRENT is an outdated copy"

// Object returns the content of one of the job's objects.
func (w *Workspace) Object(name string) string {
	body, err := os.ReadFile(w.Dir + "/bucket/j/" + name)
	w.Check(err)
	return string(body)
}
