package run

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
)

// Both a command line and a function have their files before they build the job.
func TestFilesAreFetched(t *testing.T) {
	origin, dir := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(origin, "ca.pem"), []byte("public"), 0o644); err != nil {
		t.Fatal(err)
	}
	ca, key := filepath.Join(dir, "tls", "ca.pem"), filepath.Join(dir, "key.pem")
	t.Setenv("SABOT_FETCH_FILE", ca+"="+origin+"/ca.pem,"+key+"=env:KEY")
	var got string
	build := func(p noParams) *sabot.Job {
		first, _ := os.ReadFile(ca)
		second, _ := os.ReadFile(key)
		got = string(first) + " " + string(second)
		return tiny(p)
	}
	var out strings.Builder
	plan := func() int { return Command(t.Context(), []string{"tiny", "plan", "--bucket=mem:"}, &out, &out, build) }
	if code := plan(); code == 0 || !strings.Contains(out.String(), key+": the environment variable KEY is not set") {
		t.Errorf("without the secret: exit %d, %s", code, &out)
	}

	t.Setenv("KEY", "secret")
	if code := plan(); code != 0 || got != "public secret" {
		t.Fatalf("exit %d, and the job has read %q: %s", code, got, &out)
	}
	if info, err := os.Stat(key); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the secret: %v, %v", info, err)
	}

	t.Setenv("KEY", "rotated")
	job, _, err := FromEnvironment(build)
	if err != nil {
		t.Fatal(err)
	}
	job()
	if got != "public rotated" {
		t.Errorf("the function's job has read %q", got)
	}
}
