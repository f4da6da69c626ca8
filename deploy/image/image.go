// Package image builds reproducible OCI images from static Go programs, without Docker.
//
// An image has two layers: common system files, and the program with its licenses. Its digest
// depends only on the program and the Go toolchain. The program runs as user 65532 in /data. A
// multi-platform index holds the images, and each image has an SBOM attached as a referrer.
//
// Users should need only Go to deploy a job. Docker needs a daemon, and builders such as ko take
// minutes to compile. The root certificates come from a Go module, so newer ones need a new image.
//
// An image with Python has three more layers: Debian's interpreter, the job's requirements, and its
// code. The SBOM omits them, but scanners find the metadata of both kinds of package. Debian's
// archive, unlike a base image, needs no registry, and brings no shell or package manager. These
// images change whenever Debian or the package index has a newer version.
package image

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/sabot-stream/sabot/deploy/internal/files"
	"github.com/sabot-stream/sabot/deploy/internal/licenses"
	"github.com/sabot-stream/sabot/deploy/internal/program"
	"github.com/sabot-stream/sabot/deploy/internal/sbom"
)

// Image is a multi-platform container image.
type Image struct {
	Name  string
	Index v1.ImageIndex
	SBOMs []v1.Image // one for each platform
}

// New returns the image of a program, given its executables for all platforms.
func New(name string, programs ...program.Program) (*Image, error) {
	return assemble(name, programs, func(image v1.Image, _ string) (v1.Image, error) { return image, nil })
}

// extension adds to the image for an architecture.
type extension func(image v1.Image, arch string) (v1.Image, error)

// assemble passes the image of each architecture through extend, and returns their index.
func assemble(name string, programs []program.Program, extend extension) (*Image, error) {
	common, err := base()
	if err != nil {
		return nil, err
	}
	image := &Image{Name: name, Index: mutate.IndexMediaType(empty.Index, types.OCIImageIndex)}
	for _, p := range programs {
		if p.OS != "linux" {
			return nil, fmt.Errorf("%s is a program for %s: images need linux", p.Path, p.OS)
		}
		one, err := single(name, p, common)
		if err == nil {
			one, err = extend(one, p.Arch)
		}
		if err != nil {
			return nil, fmt.Errorf("make the image for %s: %w", p.Arch, err)
		}
		list, err := sbomArtifact(p, one)
		if err != nil {
			return nil, fmt.Errorf("make the SBOM of %s: %w", p.Path, err)
		}
		image.SBOMs = append(image.SBOMs, list)
		image.Index = mutate.AppendManifests(image.Index, mutate.IndexAddendum{
			Add:        one,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: p.OS, Architecture: p.Arch}},
		})
	}
	return image, nil
}

// single returns the image for one platform.
func single(name string, p program.Program, common []files.File) (v1.Image, error) {
	body, err := os.ReadFile(p.Path)
	if err != nil {
		return nil, err
	}
	terms, err := licenses.Of(p)
	if err != nil {
		return nil, err
	}
	executable := "usr/bin/" + name
	own := []files.File{
		files.Dir("usr/share/licenses"),
		{Path: "usr/share/licenses/" + name, Mode: 0o644, Body: terms},
		{Path: executable, Mode: 0o755, Body: body},
	}
	var layers []v1.Layer
	for _, content := range [][]files.File{common, own} {
		l, err := layer(content, p.Time)
		if err != nil {
			return nil, err
		}
		layers = append(layers, l)
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if image, err = mutate.AppendLayers(image, layers...); err != nil {
		return nil, err
	}
	// Use the commit time instead of the build time, to keep the digest reproducible.
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Created = p.OS, p.Arch, v1.Time{Time: p.Time}
	config.Config = v1.Config{
		User:       fmt.Sprintf("%d:%d", user, user),
		WorkingDir: "/data",
		Entrypoint: []string{"/" + executable},
		Env:        []string{"PATH=/usr/bin", "ZONEINFO=/" + zones},
		Labels:     labels(name, p),
	}
	return mutate.ConfigFile(image, config)
}

func labels(name string, p program.Program) map[string]string {
	l := map[string]string{"org.opencontainers.image.title": name}
	if p.Version != "" {
		l["org.opencontainers.image.version"] = p.Version
	}
	if p.Revision != "" {
		l["org.opencontainers.image.revision"] = p.Revision
	}
	return l
}

func layer(content []files.File, modified time.Time) (v1.Layer, error) {
	var b bytes.Buffer
	if err := files.Tar(&b, modified, content); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

// sbomArtifact wraps a program's SBOM in an OCI artifact whose subject is the image.
func sbomArtifact(p program.Program, of v1.Image) (v1.Image, error) {
	text, err := sbom.Of(p)
	if err != nil {
		return nil, err
	}
	artifact := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), sbom.MediaType)
	if artifact, err = mutate.AppendLayers(artifact, static.NewLayer(text, sbom.MediaType)); err != nil {
		return nil, err
	}
	subject, err := partial.Descriptor(of)
	if err != nil {
		return nil, err
	}
	return mutate.Subject(artifact, *subject).(v1.Image), nil
}
