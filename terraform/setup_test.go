// Package terraform tests the Terraform modules and examples in this folder, offline. It applies
// them with the real providers, and runs the programs that they deploy. moto emulates AWS.
//
// Fake providers would not do: a valid configuration can still deploy a command that exits at once,
// or a role that grants too much.
package terraform

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/mototest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// workspace is a copy of the modules and examples, with an AWS account of its own.
type workspace struct {
	t       *testing.T
	program string
	dir     string
	aws     aws
	env     []string // Terraform's environment
}

// region differs from the SDKs' fallback, so that a process without a region would be noticed.
const region = "eu-central-1"

// pathStyle is the only change that a configuration needs for moto.
const pathStyle = `provider "aws" { s3_use_path_style = true }`

// newWorkspace starts moto, and puts the test in the full tier.
func newWorkspace(t *testing.T) workspace {
	t.Helper()
	w := workspace{t: t, program: findProgram(t), dir: t.TempDir()}
	for _, part := range []string{"modules", "examples", "testdata"} {
		if err := os.CopyFS(filepath.Join(w.dir, part), os.DirFS(part)); err != nil {
			t.Fatal(err)
		}
	}
	w.aws = aws{t, mototest.Start(t, "PYTHONPATH="+filepath.Join(w.dir, "testdata"))}
	// Nothing is inherited but PATH, so that a developer's real account is out of reach.
	w.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + w.dir,
		"TF_CLI_CONFIG_FILE=" + w.write("terraformrc", providerConfig(t)),
		"TF_CLI_ARGS=-no-color", "TF_INPUT=0", "TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1",
		"AWS_ENDPOINT_URL=" + w.aws.url, "AWS_REGION=" + region, "AWS_MAX_ATTEMPTS=1",
		"AWS_ACCESS_KEY_ID=admin", "AWS_SECRET_ACCESS_KEY=admin",
		"HTTP_PROXY=" + w.aws.url, // S3 Control prepends the account ID to the endpoint's host name
	}
	return w
}

// providerConfig points Terraform at the installed providers. With a mirror instead of overrides,
// every command would first hash more than a gigabyte. Overrides need "get" in place of "init".
func providerConfig(t *testing.T) string {
	t.Helper()
	config := "provider_installation {\ndev_overrides {\n"
	for _, name := range []string{"hashicorp/aws", "hashicorp/helm"} {
		found, err := filepath.Glob(filepath.Join(tier.Find("SABOT_PROVIDERS", "conda/providers/plugins"),
			"*", name, "*", runtime.GOOS+"_"+runtime.GOARCH))
		if err != nil || len(found) == 0 {
			t.Fatalf("the provider %s is missing (%v): run make providers, or set SABOT_PROVIDERS", name, err)
		}
		config += fmt.Sprintf("%q = %q\n", name, found[0])
	}
	return config + "}\n}\n"
}

// write creates a file in the workspace, and returns its absolute path.
func (w workspace) write(name, text string) string {
	w.t.Helper()
	path := filepath.Join(w.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		w.t.Fatal(err)
	}
	return path
}

func findProgram(t *testing.T) string {
	t.Helper()
	tier.Full(t)
	if path := os.Getenv("SABOT_TERRAFORM"); path != "" {
		return path
	}
	for _, name := range []string{"../.tools/tofu", "tofu", "terraform"} {
		if path, err := exec.LookPath(name); err == nil {
			if path, err = filepath.Abs(path); err != nil {
				t.Fatal(err)
			}
			return path
		}
	}
	t.Fatal("there is neither OpenTofu nor Terraform: make terraform installs it, or SABOT_TERRAFORM names it")
	return ""
}

// run runs Terraform in a folder and returns its output.
func (w workspace) run(folder string, args ...string) (string, error) {
	cmd := exec.Command(w.program, args...)
	cmd.Dir = filepath.Join(w.dir, folder)
	cmd.Env = w.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// must is run for commands that have to succeed.
func (w workspace) must(folder string, args ...string) string {
	w.t.Helper()
	out, err := w.run(folder, args...)
	if err != nil {
		w.t.Fatalf("%s %v in %s: %v\n%s", filepath.Base(w.program), args, folder, err, out)
	}
	return out
}

// apply applies a folder with some arguments, and returns its resources by address.
func (w workspace) apply(folder string, settings ...string) map[string]resource {
	w.t.Helper()
	w.write(filepath.Join(folder, "moto_override.tf"), pathStyle)
	w.must(folder, "get")
	w.must(folder, append([]string{"apply", "-auto-approve", "-parallelism=30"}, settings...)...)
	var state struct {
		Resources []struct {
			Module, Type, Name string
			Instances          []struct {
				Key        json.RawMessage `json:"index_key"`
				Attributes resource
			}
		}
	}
	if err := json.Unmarshal(w.state(folder), &state); err != nil {
		w.t.Fatal(err)
	}
	all := map[string]resource{}
	for _, r := range state.Resources {
		for _, instance := range r.Instances {
			address := strings.TrimPrefix(r.Module+"."+r.Type+"."+r.Name, ".")
			if instance.Key != nil {
				address += "[" + string(instance.Key) + "]"
			}
			all[address] = instance.Attributes
		}
	}
	return all
}

// state returns the state file of an applied folder.
func (w workspace) state(folder string) []byte {
	w.t.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, folder, "terraform.tfstate"))
	if err != nil {
		w.t.Fatal(err)
	}
	return text
}

// settings returns the arguments that set an example's required variables and the given variables.
func (w workspace) settings(example string, variables ...string) (args []string) {
	zip := filepath.Join(w.dir, "flights.zip")
	if err := os.WriteFile(zip, []byte("a package"), 0o644); err != nil {
		w.t.Fatal(err)
	}
	image := "image=123456789012.dkr.ecr.eu-central-1.amazonaws.com/flights:1"
	needed := map[string][]string{
		"lambda":     {"package=" + zip},
		"ecs":        {image},
		"python":     {image},
		"kubernetes": {image, "cluster=test"},
	}
	for _, v := range append(needed[example], variables...) {
		args = append(args, "-var", v)
	}
	return args
}

// resource holds the attributes of a resource.
type resource map[string]any

func (r resource) text(t *testing.T, attribute string) string {
	t.Helper()
	s, ok := r[attribute].(string)
	if !ok {
		t.Fatalf("the resource has no text in %s: %v", attribute, r)
	}
	return s
}
