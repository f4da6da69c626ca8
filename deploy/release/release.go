// Package release builds reproducible release artifacts: archives, checksums, SBOMs, deb, rpm and
// Lambda packages, Python wheels, a Homebrew formula, the Helm chart and release notes.
package release

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/deploy/internal/files"
	"github.com/sabot-stream/sabot/deploy/internal/licenses"
	"github.com/sabot-stream/sabot/deploy/internal/program"
	"github.com/sabot-stream/sabot/deploy/internal/sbom"
	"github.com/sabot-stream/sabot/deploy/wheel"
)

// Package metadata.
const (
	name        = "sabot"
	homepage    = "https://github.com/sabot-stream/sabot"
	summary     = "Stateful stream processing with nothing but a bucket"
	description = "Runs, inspects and controls stream processing jobs, whose state is in a bucket."
	license     = "Apache-2.0"
	maintainer  = "The Sabot authors <sabot-stream@users.noreply.github.com>"
)

// Release is a set of files by name.
type Release struct {
	version string // without a leading v
	root    string // folder of the repository
	files   map[string][]byte
}

// New builds a release in memory from the repository at root. The programs' versions must match.
func New(root string, programs []program.Program) (*Release, error) {
	if len(programs) == 0 {
		return nil, errors.New("a release needs a program")
	}
	version := programs[0].Version
	if version == "" || strings.HasSuffix(version, "+dirty") {
		return nil, fmt.Errorf("the program has the version %q: build a release from a clean checkout", version)
	}
	r := &Release{strings.TrimPrefix(version, "v"), root, map[string][]byte{}}
	archives := map[string]string{}
	for _, p := range programs {
		if p.Version != version {
			return nil, fmt.Errorf("%s has the version %s, and another program %s", p.Path, p.Version, version)
		}
		archive, err := r.add(p)
		if err != nil {
			return nil, fmt.Errorf("pack %s: %w", p.Path, err)
		}
		archives[p.OS+"/"+p.Arch] = archive
	}
	// The formula and SHA256SUMS contain checksums of other artifacts, so order matters.
	formula, err := r.formula(archives)
	if err != nil {
		return nil, fmt.Errorf("make the Homebrew formula: %w", err)
	}
	r.files[name+".rb"] = formula
	if err := r.chart(programs[0]); err != nil {
		return nil, fmt.Errorf("pack the Helm chart: %w", err)
	}
	changes, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	if err != nil {
		return nil, err
	}
	if r.files["NOTES.md"], err = notes(string(changes), r.version); err != nil {
		return nil, err
	}
	r.files["SHA256SUMS"] = r.checksums()
	return r, nil
}

// add adds the archive, the SBOM, the wheel and the packages for one platform, and returns the archive's name.
func (r *Release) add(p program.Program) (string, error) {
	executable, err := os.ReadFile(p.Path)
	if err != nil {
		return "", err
	}
	legal, err := r.read("LICENSE", "NOTICE")
	if err != nil {
		return "", err
	}
	terms, err := licenses.Of(p)
	if err != nil {
		return "", err
	}
	legal = append(legal, files.File{Path: "LICENSES", Mode: 0o644, Body: terms})
	base := fmt.Sprintf("%s-%s-%s-%s", name, r.version, p.OS, p.Arch)
	var archive bytes.Buffer
	if err := files.TarGz(&archive, p.Time,
		append([]files.File{{Path: name, Mode: 0o755, Body: executable}}, legal...)); err != nil {
		return "", err
	}
	r.files[base+".tar.gz"] = archive.Bytes()
	if r.files[base+".spdx.json"], err = sbom.Of(p); err != nil {
		return "", err
	}
	wheelName, packed, err := wheel.Build(r.root, p)
	if err != nil {
		return "", err
	}
	r.files[wheelName] = packed
	if p.OS != "linux" {
		return base + ".tar.gz", nil
	}
	function := fmt.Sprintf("%s-%s-lambda-%s.zip", name, r.version, p.Arch)
	if r.files[function], err = lambdaPackage(p.Arch, executable, legal); err != nil {
		return "", err
	}
	installed, err := r.installed(executable, legal)
	if err != nil {
		return "", err
	}
	if r.files[base+".deb"], err = deb(r.version, p, installed); err != nil {
		return "", err
	}
	r.files[base+".rpm"], err = rpm(r.version, p, installed)
	return base + ".tar.gz", err
}

// installed returns the contents of the deb and rpm packages.
func (r *Release) installed(executable []byte, legal []files.File) ([]files.File, error) {
	unit, err := r.read("deploy/systemd/sabot@.service")
	if err != nil {
		return nil, err
	}
	var copyright []byte
	for _, text := range legal {
		copyright = append(append(copyright, text.Body...), '\n')
	}
	return []files.File{
		files.Dir("etc"),
		{Path: "etc/sabot", Mode: fs.ModeDir | 0o755},
		files.Dir("usr"),
		files.Dir("usr/bin"),
		{Path: "usr/bin/" + name, Mode: 0o755, Body: executable},
		files.Dir("usr/lib"),
		files.Dir("usr/lib/systemd"),
		files.Dir("usr/lib/systemd/system"),
		{Path: "usr/lib/systemd/system/sabot@.service", Mode: 0o644, Body: unit[0].Body},
		files.Dir("usr/share"),
		files.Dir("usr/share/doc"),
		files.Dir("usr/share/doc/sabot"),
		{Path: "usr/share/doc/sabot/copyright", Mode: 0o644, Body: copyright},
	}, nil
}

// read loads repository files under their base names.
func (r *Release) read(paths ...string) (all []files.File, err error) {
	for _, path := range paths {
		body, err := os.ReadFile(filepath.Join(r.root, path))
		if err != nil {
			return nil, err
		}
		all = append(all, files.File{Path: filepath.Base(path), Mode: 0o644, Body: body})
	}
	return all, nil
}

// chart adds the Helm chart, with the version of this release.
func (r *Release) chart(p program.Program) error {
	folder := filepath.Join(r.root, "deploy", "helm", name)
	var content []files.File
	err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		body, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if d.Name() == "Chart.yaml" {
			body = versioned(body, r.version)
		}
		inside, err := filepath.Rel(filepath.Dir(folder), path)
		content = append(content, files.File{Path: filepath.ToSlash(inside), Mode: 0o644, Body: body})
		return err
	})
	if err != nil {
		return err
	}
	var archive bytes.Buffer
	err = files.TarGz(&archive, p.Time, content)
	r.files[fmt.Sprintf("%s-chart-%s.tgz", name, r.version)] = archive.Bytes()
	return err
}

// versioned replaces the versions in a Chart.yaml.
func versioned(chart []byte, version string) []byte {
	lines := strings.SplitAfter(string(chart), "\n")
	for i, line := range lines {
		if key, _, _ := strings.Cut(line, ":"); key == "version" || key == "appVersion" {
			lines[i] = fmt.Sprintf("%s: %q\n", key, version)
		}
	}
	return []byte(strings.Join(lines, ""))
}

// checksums lists all artifacts in sha256sum format.
func (r *Release) checksums() []byte {
	var b bytes.Buffer
	for _, file := range slices.Sorted(maps.Keys(r.files)) {
		fmt.Fprintf(&b, "%x  %s\n", sha256.Sum256(r.files[file]), file)
	}
	return b.Bytes()
}

// Write writes the files into a folder, which must be empty or missing, and lists them with their
// sizes.
func (r *Release) Write(dir string, list io.Writer) error {
	if old, err := os.ReadDir(dir); err == nil && len(old) > 0 {
		return fmt.Errorf("write the release: the folder %s is not empty", dir)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("write the release: %w", err)
	}
	for _, file := range slices.Sorted(maps.Keys(r.files)) {
		if err := os.WriteFile(filepath.Join(dir, file), r.files[file], 0o644); err != nil {
			return fmt.Errorf("write the release: %w", err)
		}
		fmt.Fprintf(list, "%7.1f MB  %s\n", float64(len(r.files[file]))/1e6, file)
	}
	return nil
}
