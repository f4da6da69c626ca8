package image

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
)

// maxSize is the largest compressed size of a job's image.
const maxSize = 50 << 20

// The image of an example runs the whole job in a container, as its unprivileged user and with a
// read-only root. A run on the host gives the same results.
func TestFlightsInContainer(t *testing.T) {
	flights := compiled(t, "../..", "./examples/flights", "linux/"+runtime.GOARCH)
	made, err := New("flights", flights)
	if err != nil {
		t.Fatal(err)
	}
	image := only(t, made)
	if size := compressed(t, image); size > maxSize {
		t.Errorf("the image has %d MB, want at most %d", size>>20, maxSize>>20)
	}

	c := newContainer(t, image)
	input, err := os.ReadFile("../../testdata/flights.parquet")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(c.data, "flights.parquet"), input, 0o644); err != nil {
		t.Fatal(err)
	}
	inside := c.run("--input", "flights.parquet")

	outside := exec.CommandContext(t.Context(), flights.Path, "--input", filepath.Join(c.data, "flights.parquet"))
	outside.Dir = t.TempDir()
	want, err := outside.Output()
	if err != nil {
		t.Fatal(err)
	}
	// The first line has the number of checkpoints, which depends on the speed.
	_, wantTable, _ := strings.Cut(string(want), "\n")
	first, table, _ := strings.Cut(inside, "\n")
	if !strings.Contains(first, "read 150,000 rows") || table != wantTable {
		t.Errorf("the container printed:\n%s\nwant:\n%s", inside, want)
	}
}

// container runs commands in an image.
type container struct {
	t      *testing.T
	image  v1.Image
	bundle string
	data   string // mounted at /data
}

func newContainer(t *testing.T, image v1.Image) container {
	t.Helper()
	if _, err := exec.LookPath("runc"); err != nil || os.Getuid() != 0 {
		t.Fatal("containers need runc (Debian's package runc) and root")
	}
	c := container{t: t, image: image, bundle: t.TempDir(), data: t.TempDir()}
	extract(t, image, filepath.Join(c.bundle, "rootfs"))
	if err := os.Chown(c.data, user, user); err != nil {
		t.Fatal(err)
	}
	return c
}

// run passes arguments to the entry point, and returns its output.
func (c container) run(args ...string) string {
	c.t.Helper()
	configure(c.t, c.image, c.bundle, c.data, args...)
	id := fmt.Sprintf("sabot-test-%d", os.Getpid())
	cmd := exec.CommandContext(c.t.Context(), "runc", "--root", c.t.TempDir(), "run", "--bundle", c.bundle, id)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

func only(t *testing.T, made *Image) v1.Image {
	t.Helper()
	m, err := made.Index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	image, err := made.Index.Image(m.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

func compressed(t *testing.T, image v1.Image) (size int64) {
	t.Helper()
	m, err := image.Manifest()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range m.Layers {
		size += l.Size
	}
	return size
}

// extract writes the files of an image to a folder.
func extract(t *testing.T, image v1.Image, root string) {
	t.Helper()
	layers, err := image.Layers()
	if err == nil {
		err = os.MkdirAll(root, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range layers {
		content, err := l.Uncompressed()
		if err != nil {
			t.Fatal(err)
		}
		defer content.Close()
		cmd := exec.Command("tar", "-x", "-C", root)
		cmd.Stdin = content
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("unpack a layer: %v\n%s", err, out)
		}
	}
}

// configure writes the configuration of a container that runs the image as Kubernetes would: without
// capabilities, and with a read-only root. Only data and /tmp can be written to.
func configure(t *testing.T, image v1.Image, bundle, data string, args ...string) {
	t.Helper()
	config, err := partial.ConfigFile(image)
	if err != nil {
		t.Fatal(err)
	}
	var uid, gid int
	if _, err := fmt.Sscanf(config.Config.User, "%d:%d", &uid, &gid); err != nil || uid == 0 || gid == 0 {
		t.Fatalf("the image runs as user %q, want an unprivileged one: %v", config.Config.User, err)
	}
	type object = map[string]any
	text, err := json.Marshal(object{
		"ociVersion": "1.0.2",
		"process": object{
			"user":            object{"uid": uid, "gid": gid},
			"args":            append(config.Config.Entrypoint, args...),
			"env":             config.Config.Env,
			"cwd":             config.Config.WorkingDir,
			"noNewPrivileges": true,
		},
		"root": object{"path": "rootfs", "readonly": true},
		"mounts": []object{
			{"destination": "/proc", "type": "proc", "source": "proc"},
			{"destination": "/tmp", "type": "tmpfs", "source": "tmpfs"},
			{"destination": "/data", "type": "bind", "source": data, "options": []string{"rbind", "rw"}},
		},
		"linux": object{"namespaces": []object{{"type": "pid"}, {"type": "mount"}, {"type": "network"}, {"type": "ipc"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(bundle, "config.json"), text, 0o644); err != nil {
		t.Fatal(err)
	}
}
