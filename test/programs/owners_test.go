package programs

import (
	"os"
	"path/filepath"
	"testing"
)

// A job that has lost its state, or that starts with another bucket, would publish every row a
// second time. It is refused, and every option that the error names works.
func TestOutputOfAnotherRun(t *testing.T) {
	j := newJob(t, "flights", slice)
	j.finish()
	before := files(t, j.output())
	if err := os.RemoveAll(j.bucket()); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := j.run()
	if code != 2 {
		t.Errorf("a start without state exited with %d, want 2", code)
	}
	mustContain(t, stderr, j.output(), before[0], "another destination", "--existing-output=adopt",
		"--existing-output=replace")

	_, stderr, code = j.run("--bucket", filepath.Join(j.dir, "other"))
	if code != 2 {
		t.Errorf("a start on another bucket exited with %d, want 2", code)
	}
	mustContain(t, stderr, j.output(), j.bucket(), "--bucket", "--existing-output=adopt", "--existing-output=replace")

	j.finish("--fresh", "--yes")
	j.exact(mustFlights(t, slice))

	other := []string{"--bucket", filepath.Join(j.dir, "third"), "--existing-output=replace"}
	if _, stderr, code = j.run(other...); code != 2 {
		t.Errorf("a start that replaces outputs exited with %d without --yes, want 2", code)
	}
	mustContain(t, stderr, "--yes")
	j.finish(append(other, "--yes")...)
	j.exact(mustFlights(t, slice))

	j.finish("--bucket", filepath.Join(j.dir, "fourth"), "--existing-output=adopt")
	if n := len(files(t, j.output())); n != 2*len(before) {
		t.Errorf("%d files after a run that adopted the output of another, want %d", n, 2*len(before))
	}
}

// A job refuses to publish to the folder of another job without --existing-output=adopt. Afterwards
// both own the folder, and --fresh replaces only a job's own files.
func TestOutputOfAnotherJob(t *testing.T) {
	j := newJob(t, "flights", slice)
	j.finish()
	perJob := len(files(t, j.output()))
	_, stderr, code := j.run("--as", "other")
	if code != 2 {
		t.Errorf("a start in another job's folder exited with %d, want 2", code)
	}
	mustContain(t, stderr, `job "flights"`, "--existing-output=adopt")
	j.finish("--as", "other", "--existing-output=adopt")
	j.finish("--fresh", "--yes")
	j.finish("--as", "other", "--fresh", "--yes")
	if n := len(files(t, j.output())); n != 2*perJob {
		t.Errorf("the shared folder has %d files, want %d", n, 2*perJob)
	}
}

// If a folder has no record of its owners, its files belong to the runs in their names.
func TestOutputWithoutARecord(t *testing.T) {
	j := newJob(t, "flights", slice)
	j.killCommitted()
	record := filepath.Join(j.output(), "_sabot")
	if err := os.RemoveAll(record); err != nil {
		t.Fatal(err)
	}
	j.finish()
	j.exact(mustFlights(t, slice))
	if _, err := os.Stat(record); err != nil {
		t.Errorf("the resumed run has not recorded its ownership of the folder: %v", err)
	}
	if err := os.RemoveAll(record); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(j.bucket()); err != nil {
		t.Fatal(err)
	}
	if _, _, code := j.run(); code != 2 {
		t.Errorf("a new run in a folder without a record exited with %d, want 2", code)
	}
}
