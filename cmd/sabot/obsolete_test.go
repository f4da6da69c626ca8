package main

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/objstore/file"
	jobs "github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// obsoleteAdvice is a part of the one error for a bucket of an obsolete format.
const obsoleteAdvice = "from before 0.1, whose state and savepoints this version cannot read"

// enterObsoleteJob changes to a copy of a job that a build before 0.1 has run. Its bucket has a view, a
// savepoint and a dead letter.
func enterObsoleteJob(t *testing.T) {
	t.Helper()
	enterCopyOf(t, "testdata/obsolete")
}

// commandVariable passes the arguments of a command to TestCommandProcess, one for each line.
const commandVariable = "SABOT_TEST_COMMAND"

// TestCommandProcess is the process of wantOutput, because the commands for job files exit.
func TestCommandProcess(t *testing.T) {
	if args := os.Getenv(commandVariable); args != "" {
		os.Exit(run(t.Context(), strings.Split(args, "\n"), os.Stdout, os.Stderr))
	}
}

// wantOutput checks that outputOf a command contains want.
func wantOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	if got := outputOf(t, args...); !strings.Contains(got, want) {
		t.Errorf("sabot %s: want %q in:\n%s", strings.Join(args, " "), want, got)
	}
}

// outputOf runs a command on the bucket in the working directory. Its exit code follows its output.
func outputOf(t *testing.T, args ...string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), self, "-test.run=^TestCommandProcess$")
	c.Env = append(os.Environ(), commandVariable+"="+strings.Join(args, "\n")+"\n--bucket=bucket")
	out, err := c.CombinedOutput()
	if c.ProcessState == nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%s[exit %d]", out, c.ProcessState.ExitCode())
}

func TestObsoleteBucketIsRefused(t *testing.T) {
	tier.Integration(t)
	enterObsoleteJob(t)
	before, err := os.ReadFile("bucket/shop/CURRENT")
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{
		"run shop.sql --until-idle", "check shop.sql", "plan shop.sql --diff", "fsck", "state ls",
		"recover --yes", "savepoint ls", "savepoint create other", "savepoint restore before",
		"savepoint restore --to copy", "status", "dead-letters ls",
	} {
		wantOutput(t, obsoleteAdvice, strings.Fields(command)...)
	}
	wantOutput(t, obsoleteAdvice, "sql", "-c", "select * from shop.totals")

	bucket, err := file.Open("bucket", file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	job := sabot.NewJob("shop")
	discard := func(context.Context, connectors.OutputID, []pageView) error { return nil }
	job.Source("visits", channel.New[pageView]()).Sink("out", callback.Committed(discard))
	_, invokeErr := jobs.Invoke(t.Context(), job, jobs.Options{Store: bucket})
	_, viewErr := view.Open(t.Context(), bucket, "shop")
	for what, err := range map[string]error{"an invocation": invokeErr, "a view": viewErr} {
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), obsoleteAdvice) {
			t.Errorf("%s: got the error %v", what, err)
		}
	}

	page := web.New(web.Options{Bucket: bucket, Clock: clock.Real()})
	for _, path := range []string{"/v1/jobs", "/v1/jobs/shop"} {
		request, response := httptest.NewRequest("GET", "http://localhost"+path, nil), httptest.NewRecorder()
		request.RemoteAddr = "127.0.0.1:1"
		page.ServeHTTP(response, request)
		if !strings.Contains(response.Body.String(), obsoleteAdvice) {
			t.Errorf("%s: got %s", path, response.Body)
		}
	}
	if after, err := os.ReadFile("bucket/shop/CURRENT"); err != nil || !slices.Equal(after, before) {
		t.Errorf("the manifest was changed: %v", err)
	}
}

// The remedy works, and leaves no state or output of the old run, even if a part of its bucket is gone.
func TestFreshReplacesObsoleteBucket(t *testing.T) {
	tier.Integration(t)
	for _, lost := range []string{"nothing", "CURRENT", "BACKUP"} {
		t.Run("without "+lost, func(t *testing.T) {
			enterObsoleteJob(t)
			if err := os.RemoveAll("bucket/shop/" + lost); err != nil {
				t.Fatal(err)
			}
			var old []string
			for _, pattern := range []string{"bucket/shop/packs/*", "bucket/shop/copies/*", "out/*.csv"} {
				found, _ := filepath.Glob(pattern)
				if len(found) == 0 {
					t.Fatalf("the old job has no %s", pattern)
				}
				old = append(old, found...)
			}
			start := []string{"run", "shop.sql", "--until-idle", "--max-bad=100%"}
			wantOutput(t, obsoleteAdvice, start...)
			wantOutput(t, "Nothing has been deleted", append(start, "--fresh")...)
			wantOutput(t, "[exit 0]", append(start, "--fresh", "--yes")...)
			for _, path := range old {
				if _, err := os.Stat(path); err == nil {
					t.Errorf("%s is still there", path)
				}
			}
			wantOutput(t, "[exit 0]", start...)
			wantOutput(t, "[exit 0]", "fsck")
			wantOutput(t, "GB,250\nNL,150\n", "sql", "--csv", "-c", "select * from shop.totals order by 1")
		})
	}
}

// A process may die between its first commit and the backup of it.
func TestObsoleteBackupOfANewRun(t *testing.T) {
	tier.Integration(t)
	enterObsoleteJob(t)
	backup, err := os.ReadFile("bucket/shop/BACKUP")
	if err != nil {
		t.Fatal(err)
	}
	start := []string{"run", "shop.sql", "--until-idle", "--max-bad=100%"}
	wantOutput(t, "[exit 0]", append(start, "--fresh", "--yes")...)
	if err := os.WriteFile("bucket/shop/BACKUP", backup, 0o600); err != nil {
		t.Fatal(err)
	}
	wantOutput(t, "Resuming", start...)
}

// enterCopyOf changes to a copy of a folder.
func enterCopyOf(t *testing.T, folder string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(folder)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
}
