package hermetic

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The test runs its own binary as the go command would, in a hostile environment.
func TestUserSettingsAreHidden(t *testing.T) {
	home := filepath.Join(t.TempDir(), "it's home")
	cache := t.TempDir()
	if err := os.MkdirAll(filepath.Join(home, ".aws"), 0o700); err != nil {
		t.Fatal(err)
	}
	child := exec.Command(os.Args[0], "-test.paniconexit0", "-test.run=^TestEnvironment$", "-test.v")
	child.Env = append(os.Environ(), "HOME="+home, "GOCACHE="+cache, "AWS_PROFILE=production", "SABOT_BUCKET=s3://mine",
		"PGHOST=db", "https_proxy=http://proxy", "TZ=Asia/Kathmandu", "LANG=tr_TR.UTF-8", "NO_COLOR=1",
		"XDG_CACHE_HOME="+home, "GOOGLE_CLOUD_PROJECT=mine", "GOMEMLIMIT=1GiB", "GO-ODD=1", "SABOT_MINIO=/opt/minio")
	out, err := child.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{"GOCACHE is " + cache, "SABOT_MINIO is /opt/minio"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

// This also fails if the go command stops passing the flag by which init recognizes it.
func TestEnvironment(t *testing.T) {
	for _, name := range []string{"AWS_PROFILE", "SABOT_BUCKET", "PGHOST", "https_proxy", "LANG", "NO_COLOR",
		"XDG_CACHE_HOME", "GOOGLE_CLOUD_PROJECT", "GOMEMLIMIT", "PWD"} {
		if value, ok := os.LookupEnv(name); ok {
			t.Errorf("%s is %q", name, value)
		}
	}
	if entries, err := os.ReadDir(os.Getenv("HOME")); err != nil || len(entries) != 1 || entries[0].Name() != "bin" {
		t.Errorf("the home folder has %v, %v", entries, err)
	}
	if zone, _ := time.Now().Zone(); zone != "UTC" {
		t.Errorf("the time zone is %s", zone)
	}
	cache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil || strings.HasPrefix(string(cache), os.Getenv("HOME")) {
		t.Errorf("the go command has lost its cache: %s, %v", cache, err)
	}
	t.Logf("GOCACHE is %s", cache)
	t.Logf("SABOT_MINIO is %s", os.Getenv("SABOT_MINIO"))
}
