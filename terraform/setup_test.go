// Package terraform tests the Terraform modules and examples in this folder, offline. The AWS and
// Helm providers are fakes, and moto emulates AWS.
package terraform

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// providers are the stand-ins, with the versions that their schemas have.
var providers = map[string]string{"aws": "6.66.0", "helm": "3.1.1"}

// mirror is the folder from which Terraform installs providers.
var mirror string

func TestMain(m *testing.M) {
	code := 1
	if dir, err := os.MkdirTemp("", "sabot-terraform"); err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		mirror = dir
		code = m.Run()
		_ = os.RemoveAll(dir) // a leftover does no harm
	}
	os.Exit(code)
}

// fillMirror builds the stand-ins and puts them where Terraform and OpenTofu look for them.
var fillMirror = sync.OnceValue(func() error {
	program := filepath.Join(mirror, "testprovider")
	build := exec.Command("go", "build", "-o", program, ".")
	build.Dir = "testprovider"
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the stand-ins for providers: %w\n%s", err, out)
	}
	for _, registry := range []string{"registry.terraform.io", "registry.opentofu.org"} {
		for name, version := range providers {
			dir := filepath.Join(mirror, registry, "hashicorp", name, version, runtime.GOOS+"_"+runtime.GOARCH)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			if err := os.Symlink(program, filepath.Join(dir, "terraform-provider-"+name+"_v"+version)); err != nil {
				return err
			}
		}
	}
	config := fmt.Sprintf("provider_installation {\n  filesystem_mirror { path = %q }\n}\n", mirror)
	return os.WriteFile(filepath.Join(mirror, "config"), []byte(config), 0o644)
})

// workspace is a copy of the modules and examples, in which Terraform can leave files.
type workspace struct {
	t       *testing.T
	program string
	dir     string
}

// newWorkspace skips the test if there is neither OpenTofu nor Terraform.
func newWorkspace(t *testing.T) workspace {
	t.Helper()
	w := workspace{t: t, program: findProgram(t), dir: t.TempDir()}
	if err := fillMirror(); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"modules", "examples"} {
		if err := os.CopyFS(filepath.Join(w.dir, part), os.DirFS(part)); err != nil {
			t.Fatal(err)
		}
	}
	return w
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
	cmd.Env = append(os.Environ(), "TF_CLI_CONFIG_FILE="+filepath.Join(mirror, "config"), "TF_CLI_ARGS=-no-color",
		"TF_INPUT=0", "TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1")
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
	w.must(folder, "init")
	w.must(folder, append([]string{"apply", "-auto-approve"}, settings...)...)
	var state struct {
		Values struct {
			Root stateModule `json:"root_module"`
		}
	}
	if err := json.Unmarshal([]byte(w.must(folder, "show", "-json")), &state); err != nil {
		w.t.Fatal(err)
	}
	all := map[string]resource{}
	state.Values.Root.collect(all)
	return all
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
		"kubernetes": {image, "cluster=test"},
	}
	for _, v := range append(needed[example], variables...) {
		args = append(args, "-var", v)
	}
	return args
}

// stateModule is a module in the output of "terraform show -json".
type stateModule struct {
	Resources []struct {
		Address string
		Values  resource
	}
	Children []stateModule `json:"child_modules"`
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

func (m stateModule) collect(all map[string]resource) {
	for _, r := range m.Resources {
		all[r.Address] = r.Values
	}
	for _, c := range m.Children {
		c.collect(all)
	}
}
