// Package helm compares the rendered chart with golden files. The tests in the folder terraform
// install it on a real API server, and run its pods.
package helm

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"testing"

	"github.com/sabot-stream/sabot/deploy/internal/testcache"
)

var update = flag.Bool("update", false, "rewrite the rendered charts")

// The comparison is exact, because Argo CD treats any difference between renderings as drift.
func TestRenderedChart(t *testing.T) {
	testcache.Bypass(t)
	helm, err := exec.LookPath("helm")
	if err != nil {
		t.Fatal("rendering the chart needs helm: run make helm")
	}
	for _, name := range []string{"program", "jobfile", "sql", "container"} {
		cmd := exec.CommandContext(t.Context(), helm, "template", "flights", "sabot", "--namespace", "jobs",
			"--kube-version", "1.35.0", "--values", "testdata/"+name+".values.yaml")
		var errs bytes.Buffer
		cmd.Stderr = &errs
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, errs.Bytes())
		}
		golden := "testdata/" + name + ".golden.yaml"
		if *update {
			if err := os.WriteFile(golden, out, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(golden)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(out, want) {
			t.Errorf("the chart differs from %s: run go test . -update, and look at the difference", golden)
		}
	}
	for text, named := range map[string]bool{"CREATE VIEW v": true, "SET job = 'a'; CREATE VIEW v": false} {
		out, err := exec.CommandContext(t.Context(), helm, "template", "shop", "sabot", "--set",
			"bucket=s3://jobs,jobFile="+text).CombinedOutput()
		if err != nil || bytes.Contains(out, []byte(`SABOT_AS, value: "shop"`)) != named {
			t.Errorf("%s: error %v, want the release's name: %t\n%s", text, err, named, out)
		}
	}
	for _, wrong := range []string{"image=flights", "image=flights,bucket=jobs", "image=flights,bucket=s3://jobs,worker.replicas=2",
		"image=flights,bucket=s3://jobs,parameters.http=:80", "bucket=s3://jobs",
		"image=flights,bucket=s3://jobs,autoscaling.min=20", "image=flights,bucket=s3://jobs,parameters.max-workers=4",
		"image=flights,bucket=s3://jobs,autoscaling.enabled=true,parameters.http-token-file=/token",
		"image=flights,bucket=s3://jobs,httpSources.ports.orders=8080",
		"bucket=s3://jobs,sql.enabled=true,sql.tlsSecret=a", "bucket=s3://jobs,sql.enabled=true,sql.passwordSecret=a"} {
		if out, err := exec.CommandContext(t.Context(), helm, "template", "sabot", "--set", wrong).CombinedOutput(); err == nil {
			t.Errorf("the chart accepts the values %s:\n%s", wrong, out)
		}
	}
	for _, wrong := range []string{"sql.passwordSecret=", "jobFile=,image=flights", "sql.enabled=true,sql.tlsSecret=a",
		"autoscaling.enabled=true", "serviceMonitor.tokenSecret="} {
		cmd := exec.CommandContext(t.Context(), helm, "template", "sabot", "--values", "testdata/container.values.yaml",
			"--set", wrong)
		if cmd.Run() == nil {
			t.Errorf("the chart accepts one container with %s", wrong)
		}
	}
}
