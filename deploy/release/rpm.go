package release

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/google/rpmpack"

	"github.com/sabot-stream/sabot/deploy/internal/files"
	"github.com/sabot-stream/sabot/deploy/internal/program"
)

// architectures maps GOARCH to RPM architectures.
var architectures = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

// rpm returns a package for Red Hat, Fedora and SUSE.
func rpm(version string, p program.Program, installed []files.File) ([]byte, error) {
	arch := architectures[p.Arch]
	if arch == "" {
		return nil, fmt.Errorf("unknown RPM architecture for %s", p.Arch)
	}
	r, err := rpmpack.NewRPM(rpmpack.RPMMetaData{
		Name:        name,
		Version:     strings.ReplaceAll(version, "-", "~"), // a dash separates the version from the release
		Release:     "1",
		Arch:        arch,
		OS:          "linux",
		Summary:     summary,
		Description: description,
		URL:         homepage,
		Licence:     license,
		Packager:    maintainer,
		BuildHost:   "localhost", // for reproducibility
		BuildTime:   p.Time,
		Compressor:  "gzip:9",
	})
	if err != nil {
		return nil, err
	}
	for _, f := range installed {
		if f.Mode.IsDir() && f.Path != "etc/sabot" {
			continue // the distribution owns these directories
		}
		mode := uint(f.Mode.Perm())
		if f.Mode.IsDir() {
			mode |= 0o40000
		}
		r.AddFile(rpmpack.RPMFile{Name: "/" + f.Path, Body: f.Body, Mode: mode, Owner: "root", Group: "root",
			MTime: uint32(p.Time.Unix())})
	}
	var b bytes.Buffer
	err = r.Write(&b)
	return b.Bytes(), err
}
