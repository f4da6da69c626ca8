package programs

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/deal"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A cluster creates savepoints, stops with one and is restored to another. The restored job and a
// clone of it both produce the exact output.
func TestClusterSavepoints(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	flights := mustFlights(t, slice)
	pattern, written, err := deal.Write(t.TempDir(), flights,
		deal.Options{Seed: 9, Files: 6, Displace: 50e9, Format: "parquet"})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{job: newJob(t, "flights", pattern), procs: map[string]*exec.Cmd{}, addrs: []string{freeport.Must(t)}}
	c.url = c.bucket()
	t.Cleanup(func() {
		for name := range c.procs {
			c.kill(name)
		}
	})
	at := []string{"--bucket", c.url, "--coordinator", c.addrs[0]}
	sabot := func(args ...string) string {
		t.Helper()
		out, err := c.sabot(args...)
		if err != nil {
			t.Fatalf("sabot %q: %v\n%s", args, err, out)
		}
		return out
	}
	refused := func(want string, args ...string) {
		t.Helper()
		out, err := c.sabot(args...)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("sabot %q: %v, want an error with %q:\n%s", args, err, want, out)
		}
	}

	// Savepoints and a clone of the running cluster. Commands that need a stopped job are refused.
	c.rate = 1000 // the job must outlast all of these commands
	c.coordinator(0)
	c.worker(0)
	c.worker(1)
	c.reach(2000)
	mustContain(t, sabot(append([]string{"savepoint", "create", "early"}, at...)...),
		"Savepoint early keeps checkpoint")
	refused(`already has a savepoint "early"`, append([]string{"savepoint", "create", "early"}, at...)...)
	refused("the job is being run by", "savepoint", "create", "other", "--bucket", c.url)
	refused("stop it first", append([]string{"savepoint", "restore", "early"}, at...)...)
	c.reach(6000)
	mustContain(t, sabot(append([]string{"savepoint", "restore", "--to", "twin"}, at...)...), "Created job twin from")
	mustContain(t, sabot("stop", "--savepoint-name", "last", "--coordinator", c.addrs[0]),
		"kept as savepoint last")
	if err := c.procs["coordinator-0"].Wait(); err != nil {
		t.Errorf("the stopped coordinator: %v", err)
	}
	list := sabot("savepoint", "ls", "flights", "--bucket", c.url)
	mustContain(t, list, "early", "last", "clone", "twin")
	if strings.Contains(list, "not yet") {
		t.Errorf("a savepoint is still incomplete after the job has stopped:\n%s", list)
	}

	// The restored job reads the rest of its input in a single process.
	mustContain(t, sabot("savepoint", "restore", "flights", "early", "--bucket", c.url),
		"Job flights will resume from early")
	status, _ := c.sabot(storedStatus(c.url, "flights")...) // the exit code of a stopped job is 1
	mustContain(t, status, "rows read")
	mustContain(t, c.finish(), "flights")
	c.exact(written)

	// The clone resumes on the same bucket, while the original job has already finished.
	twin := &job{t, "flights", t.TempDir(), c.input} // with its own output folder
	out := twin.finish("--bucket", c.url, "--as", "twin")
	mustContain(t, out, "twin")
	twin.exact(written)
	for _, job := range []string{"flights", "twin"} {
		mustContain(t, sabot("fsck", job, "--bucket", c.url), "all present and intact")
	}
	for _, name := range []string{"early", "last"} {
		mustContain(t, sabot("savepoint", "rm", "flights", name, "--bucket", c.url),
			"Removed savepoint "+name)
	}
}
