package programs

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
)

// If a bucket stops responding, the status names the pending request, and the job continues as soon
// as the bucket responds again. No output, log or object contains a secret.
func TestStatusOfAFrozenBucket(t *testing.T) {
	m := miniotest.Start(t)
	const token = "the-token-of-all-processes-of-this-job"
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	c := newCluster(newJob(t, "clicks", ""), m.Bucket("sabot-status"), "--clicks", "1000000")
	c.rate = 1000
	c.start("coordinator-0", "coordinator", "--listen", c.addrs[0], "--checkpoint", "200ms", "--token-file", tokenFile)
	c.start("worker-0", "worker", "--coordinator", c.addrs[0], "--name", "worker-0", "--rate", "1000", "--token-file",
		tokenFile)
	status := func(flags ...string) string {
		out, err := c.sabot(append([]string{"status", "--coordinator", c.addrs[0], "--token-file", tokenFile},
			flags...)...)
		if err != nil {
			return "" // no coordinator leads yet
		}
		return strings.Join(strings.Fields(out), " ") // undoes the wrapping of lines
	}
	c.until("the status to show the load of the worker", func() bool {
		return strings.Contains(status(), "held to --rate")
	})

	// Both processes have a pending request now. The status must name one of them. The coordinator
	// soon abandons its commit, and tries to read it back.
	m.Freeze()
	thawed := false
	t.Cleanup(func() {
		if !thawed {
			m.Thaw()
		}
	})
	c.until("the status to name the bucket", func() bool {
		s := status()
		return strings.Contains(s, "stuck: bucket, as worker-0 sees it: put of clicks/packs/") ||
			strings.Contains(s, "stuck: bucket, as the coordinator sees it: get of clicks/CURRENT")
	})
	seen := map[string]string{"status": status("--details"), "status --json": status("--json")}
	for what, text := range seen {
		if !strings.Contains(text, "is not answered") {
			t.Errorf("%s does not name the pending request:\n%s", what, text)
		}
	}
	m.Thaw()
	thawed = true
	c.until("the bucket to recover", func() bool { s := status(); return s != "" && !strings.Contains(s, "stuck:") })
	c.reads(some)

	// Search every place that a user or a log collector can read for the secrets.
	logs, err := filepath.Glob(filepath.Join(c.dir, "*.log"))
	if err != nil || len(logs) != 2 {
		t.Fatalf("%d logs, %v, want two", len(logs), err)
	}
	for _, path := range append(logs, filesBelow(t, m.Disk("sabot-status"))...) {
		b, err := os.ReadFile(path)
		if err != nil && !os.IsNotExist(err) { // the running job may have deleted it
			t.Fatal(err)
		}
		seen[path] = string(b)
	}
	for what, text := range seen {
		for _, secret := range []string{miniotest.Password, token} {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains a secret", what)
			}
		}
	}
}

// filesBelow returns the files below a folder.
func filesBelow(t *testing.T, dir string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			paths = append(paths, path)
		}
		if os.IsNotExist(err) { // deleted by the running job
			return nil
		}
		return err
	})
	if err != nil || len(paths) == 0 {
		t.Fatalf("%d files in %s, %v", len(paths), dir, err)
	}
	return paths
}
