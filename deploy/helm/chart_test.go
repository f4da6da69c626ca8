// Package helm tests the chart: it renders it with several values, checks the result against the API of
// Kubernetes and KEDA, and the flags in it against the programs.
package helm

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

var update = flag.Bool("update", false, "rewrite the rendered charts")

// cases are the rendered charts: NAME.values.yaml and NAME.golden.yaml in testdata, and the programs
// that they run.
var cases = map[string]string{"program": "./examples/flights", "jobfile": "./cmd/sabot"}

// secret matches the token, which is random in each rendering.
var secret = regexp.MustCompile(`(?m)^  token: .*$`)

func TestRenderedChart(t *testing.T) {
	helm, err := exec.LookPath("helm")
	if err != nil {
		t.Fatal("rendering the chart needs helm; the other tests use the committed result")
	}
	for name := range cases {
		cmd := exec.CommandContext(t.Context(), helm, "template", "flights", "sabot", "--namespace", "jobs",
			"--values", "testdata/"+name+".values.yaml")
		var errs bytes.Buffer
		cmd.Stderr = &errs
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, errs.Bytes())
		}
		out = secret.ReplaceAll(out, []byte("  token: TOKEN"))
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
	for _, wrong := range []string{"image=flights", "image=flights,bucket=jobs", "image=flights,bucket=s3://jobs,worker.replicas=2",
		"image=flights,bucket=s3://jobs,parameters.http=:80"} {
		if out, err := exec.CommandContext(t.Context(), helm, "template", "sabot", "--set", wrong).CombinedOutput(); err == nil {
			t.Errorf("the chart accepts the values %s:\n%s", wrong, out)
		}
	}
}

// resources returns the parts of a rendered chart.
func resources(t *testing.T, text []byte) (all []map[string]any) {
	t.Helper()
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var r map[string]any
		err := d.Decode(&r)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		if r != nil {
			all = append(all, r)
		}
	}
}

func rendered(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name + ".golden.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// invalid returns the first violation of Kubernetes' or KEDA's schemas.
func invalid(t *testing.T, text []byte) error {
	t.Helper()
	for _, r := range resources(t, text) {
		schema, err := jsonschema.NewCompiler().Compile("testdata/schemas.json#/definitions/" + r["kind"].(string))
		if err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(r); err != nil {
			return err
		}
	}
	return nil
}

func TestSchemas(t *testing.T) {
	for name := range cases {
		if err := invalid(t, rendered(t, name)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	// Mistakes are found in resources of both.
	text := string(rendered(t, "program"))
	for right, wrong := range map[string]string{
		"readOnlyRootFilesystem": "readOnlyFilesystem",
		"pollingInterval: 15":    "interval: 15",
		"maxReplicaCount: 16":    `maxReplicaCount: "16"`,
	} {
		if !strings.Contains(text, right) {
			t.Errorf("the chart does not contain %s", right)
		}
		if invalid(t, []byte(strings.ReplaceAll(text, right, wrong))) == nil {
			t.Errorf("%s is valid", wrong)
		}
	}
}

// variable matches an environment variable of the engine.
var variable = regexp.MustCompile(`\bSABOT_\w+`)

// The programs have the commands, flags and environment variables in the chart.
func TestFlagsInChart(t *testing.T) {
	for name, pkg := range cases {
		program := filepath.Join(t.TempDir(), name)
		build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", program, pkg)
		build.Dir, build.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		containers := 0
		for _, r := range resources(t, rendered(t, name)) {
			if r["kind"] != "Deployment" {
				continue
			}
			containers++
			var d struct {
				Spec struct {
					Template struct {
						Spec struct{ Containers []container }
					}
				}
			}
			text, err := yaml.Marshal(r)
			if err == nil {
				err = yaml.Unmarshal(text, &d)
			}
			if err != nil {
				t.Fatal(err)
			}
			d.Spec.Template.Spec.Containers[0].check(t, program)
		}
		if containers != 2 {
			t.Errorf("%s has %d deployments, want a coordinator and a worker", name, containers)
		}
	}
}

type container struct {
	Args []string
	Env  []struct{ Name string }
}

func (c container) check(t *testing.T, program string) {
	t.Helper()
	help, err := exec.CommandContext(t.Context(), program, append(c.Args, "--help")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", c.Args, err, help)
	}
	known, twice := map[string]bool{}, map[string]bool{}
	for _, name := range variable.FindAllString(string(help), -1) {
		known[name] = true
	}
	for _, e := range c.Env {
		if twice[e.Name] {
			t.Errorf("%v has the variable %s twice, which Kubernetes may refuse", c.Args, e.Name)
		}
		twice[e.Name] = true
		if strings.HasPrefix(e.Name, "SABOT_") && !known[e.Name] {
			t.Errorf("%v does not know the variable %s", c.Args, e.Name)
		}
	}
	for _, arg := range c.Args {
		if name, _, _ := strings.Cut(arg, "="); !strings.Contains(string(help), name) {
			t.Errorf("%v does not know the flag %s", c.Args, name)
		}
	}
}
