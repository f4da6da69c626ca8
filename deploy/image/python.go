package image

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/sabot-stream/sabot/deploy/internal/debian"
	"github.com/sabot-stream/sabot/deploy/internal/files"
	"github.com/sabot-stream/sabot/deploy/internal/program"
)

// These must change together.
const (
	debianSuite   = "trixie"
	debianVersion = 13
	pythonVersion = "3.13"
	manylinux     = "manylinux_2_40" // the newest wheels that the suite's C library can load
)

const (
	interpreter  = "python" + pythonVersion
	sitePackages = "usr/local/lib/" + interpreter + "/dist-packages"
	jobFolder    = "app"
)

// DebianMirror is Debian's own mirror.
const DebianMirror = "https://deb.debian.org"

// Python describes the Python code of a job.
type Python struct {
	Folder string // has the scripts, the modules and, optionally, requirements.txt
	// Include selects more files than *.sql and *.py, by patterns of path.Match relative to Folder.
	// A pattern that matches a folder selects all files in it.
	Include []string
	Mirror  string // of Debian
	UV      string // the program uv
}

// NewPython is like New, but adds an interpreter, and a job's requirements and code.
func NewPython(ctx context.Context, job Python, name string, programs ...program.Program) (*Image, error) {
	code, err := job.code()
	if err != nil {
		return nil, fmt.Errorf("read the job in %s: %w", job.Folder, err)
	}
	return assemble(name, programs, func(image v1.Image, arch string) (v1.Image, error) {
		packages, err := job.requirements(ctx, arch)
		if err != nil {
			return nil, err
		}
		system, err := job.system(ctx, arch)
		if err != nil {
			return nil, err
		}
		return addPython(image, system, packages, code)
	})
}

// addPython adds a layer for each set of files, and the variables that the interpreter needs.
func addPython(image v1.Image, contents ...[]files.File) (v1.Image, error) {
	version := sha256.New()
	for _, content := range contents {
		// With a fixed time, a registry can keep these layers when only Sabot has changed.
		l, err := layer(files.Tree(content), time.Unix(0, 0))
		if err != nil {
			return nil, err
		}
		id, err := l.DiffID()
		if err != nil {
			return nil, err
		}
		fmt.Fprint(version, id)
		if image, err = mutate.AppendLayers(image, l); err != nil {
			return nil, err
		}
	}
	file, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config := file.DeepCopy().Config
	config.Env = append(config.Env,
		"HOME=/tmp", // on Lambda and under the chart, no other folder is writable
		"SSL_CERT_FILE=/"+roots,
		// The image has no bytecode, so the first interpreter of a container compiles it for the
		// others. Python compares only the time and the size of a source, so in a /tmp that outlives
		// the container, another image must not find this cache.
		fmt.Sprintf("PYTHONPYCACHEPREFIX=/tmp/pycache-%x", version.Sum(nil)[:8]))
	return mutate.Config(image, config)
}

// system returns the interpreter, and the libraries that wheels expect of a system.
func (job Python) system(ctx context.Context, arch string) ([]files.File, error) {
	release := debian.Release{Mirror: job.Mirror, Suite: debianSuite, Arch: arch}
	content, err := release.Unpack(ctx, interpreter, "libstdc++6", "libgomp1")
	if err != nil {
		return nil, err
	}
	return append(content,
		// Debian's packages put everything below usr, but programs look for their loader in these.
		files.File{Path: "lib", Mode: 0o777, Link: "usr/lib"},
		files.File{Path: "lib64", Mode: 0o777, Link: "usr/lib64"},
		// Scanners choose their list of vulnerabilities by this file.
		files.File{Path: "etc/os-release", Mode: 0o644,
			Body: fmt.Appendf(nil, "ID=debian\nVERSION_ID=%d\nVERSION_CODENAME=%s\n", debianVersion, debianSuite)},
		files.File{Path: "etc/debian_version", Mode: 0o644, Body: fmt.Appendln(nil, debianVersion)},
		files.File{Path: "usr/bin/python3", Mode: 0o777, Link: interpreter},
		// Unlike PYTHONPATH, this survives a deployment that sets the variable, and puts the job's
		// folder behind the installed packages, as it is outside the image.
		files.File{Path: sitePackages + "/sabot.pth", Mode: 0o644, Body: []byte("/" + jobFolder + "\n")},
	), nil
}

// withoutSabot overrides the requirement sabot-stream. The image has the program already, and the
// program supplies the class Retry, which handlers import from that package.
const withoutSabot = "sabot-stream ; sys_platform == 'none'\n"

// requirements installs requirements.txt for an architecture. That takes uv, because pip evaluates
// a marker such as sys_platform for the machine that runs it, whatever the target platform.
func (job Python) requirements(ctx context.Context, arch string) ([]files.File, error) {
	if _, err := os.Stat(filepath.Join(job.Folder, "requirements.txt")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	machine, ok := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch]
	if !ok {
		return nil, fmt.Errorf("images with Python are for amd64 and arm64, not %s", arch)
	}
	work, err := os.MkdirTemp("", "sabot-requirements")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	overrides, target := filepath.Join(work, "overrides.txt"), filepath.Join(work, "target")
	if err := errors.Join(os.WriteFile(overrides, []byte(withoutSabot), 0o600), os.Mkdir(target, 0o700)); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, job.UV, "pip", "install", "--requirement=requirements.txt", "--overrides="+overrides,
		"--target="+target, "--link-mode=copy", "--python-version="+pythonVersion, "--python-platform="+machine+"-"+manylinux,
		"--only-binary=:all:") // a build from source would be for this machine
	cmd.Dir, cmd.Stderr = job.Folder, os.Stderr
	if err := cmd.Run(); errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("install requirements.txt: %w; install it with pip install uv", err)
	} else if err != nil {
		return nil, fmt.Errorf("install requirements.txt: %w; each package needs a wheel for Python %s on Linux %s",
			err, pythonVersion, machine)
	}
	return readFolder(target, sitePackages, func(name string, _ fs.DirEntry) bool {
		return name != "bin" && name != ".lock" // scripts name the interpreter of this machine
	})
}

// code returns the job's own files. It takes only scripts, modules and the matches of Include,
// because the folder may also hold credentials, input and state.
func (job Python) code() ([]files.File, error) {
	used := map[string]bool{} // by pattern
	content, err := readFolder(job.Folder, jobFolder, func(name string, entry fs.DirEntry) bool {
		included := false
		for _, pattern := range job.Include {
			if matchesOrContains(pattern, name) {
				used[pattern] = true
				included = true
			}
		}
		switch {
		case included:
			return true
		case strings.HasPrefix(entry.Name(), "."):
			return false
		case entry.IsDir():
			return !isEnvironment(filepath.Join(job.Folder, name))
		}
		return slices.Contains([]string{".py", ".sql"}, path.Ext(name))
	})
	if err != nil {
		return nil, err
	}
	for _, pattern := range job.Include {
		if !used[pattern] {
			return nil, fmt.Errorf("no file matches %s", pattern)
		}
	}
	return content, nil
}

// matchesOrContains reports whether a pattern matches a path, or one of the folders that it is in.
func matchesOrContains(pattern, name string) bool {
	for ; name != "."; name = path.Dir(name) {
		if matched, _ := path.Match(path.Clean(pattern), name); matched { // an invalid pattern matches nothing
			return true
		}
	}
	return false
}

// isEnvironment reports whether a folder is a virtual environment, or one of conda.
func isEnvironment(folder string) bool {
	for _, marker := range []string{"pyvenv.cfg", "conda-meta"} {
		if _, err := os.Stat(filepath.Join(folder, marker)); err == nil {
			return true
		}
	}
	return false
}

// readFolder returns the selected files of the selected subfolders, with paths below prefix. Lambda
// runs an image as a user of its own, so everyone may read them.
func readFolder(folder, prefix string, selects func(name string, entry fs.DirEntry) bool) ([]files.File, error) {
	var content []files.File
	root := os.DirFS(folder)
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		selected := selects(name, entry)
		if entry.IsDir() && !selected {
			return fs.SkipDir
		}
		if entry.IsDir() || !selected {
			return nil
		}
		info, err := fs.Stat(root, name)
		if err != nil {
			return err
		}
		f := files.File{Path: prefix + "/" + name, Mode: 0o644}
		if info.Mode()&0o100 != 0 {
			f.Mode = 0o755
		}
		f.Body, err = fs.ReadFile(root, name)
		content = append(content, f)
		return err
	})
	return content, err
}
