package image

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// Write writes an OCI layout tagged latest. An existing directory must be empty or hold a layout.
func (i *Image) Write(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "oci-layout")); err == nil {
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("replace the image in %s: %w", dir, err)
		}
	}
	if old, err := os.ReadDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("write the image: %w", err)
	} else if len(old) > 0 {
		return fmt.Errorf("write the image: the folder %s has other files: choose an empty one", dir)
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return fmt.Errorf("write the image to %s: %w", dir, err)
	}
	tag := layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": "latest",
		"io.containerd.image.name":          "docker.io/library/" + i.Name + ":latest",
	})
	if err := path.AppendIndex(i.Index, tag); err != nil {
		return fmt.Errorf("write the image to %s: %w", dir, err)
	}
	for _, s := range i.SBOMs {
		if err := path.AppendImage(s); err != nil {
			return fmt.Errorf("write the SBOM to %s: %w", dir, err)
		}
	}
	return nil
}

// Pushed holds the references of an image in a registry.
type Pushed struct {
	Digest    string   // immutable reference to the whole image
	Platforms []string // one tag per architecture, such as ghcr.io/me/flights:1-arm64
}

// Push sends the image and its SBOMs to a tag such as ghcr.io/me/flights:1, with the credentials
// of docker login. AWS Lambda rejects an index, so each platform's image gets its own tag as well.
// If there is only one platform, the given tag refers directly to its image.
func (i *Image) Push(ctx context.Context, to string) (Pushed, error) {
	tag, err := name.NewTag(to)
	if err != nil {
		return Pushed{}, fmt.Errorf("push the image: %w", err)
	}
	uploads, pushed, err := i.uploads(tag)
	if err == nil {
		err = remote.MultiWrite(uploads, remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain))
	}
	if err != nil {
		return Pushed{}, fmt.Errorf("push the image to %s: %w", tag, err)
	}
	return pushed, nil
}

// uploads returns the manifests that Push writes, by destination.
func (i *Image) uploads(tag name.Tag) (all map[name.Reference]remote.Taggable, pushed Pushed, err error) {
	index, err := i.Index.IndexManifest()
	if err != nil {
		return nil, pushed, err
	}
	digest, err := i.Index.Digest()
	if err != nil {
		return nil, pushed, err
	}
	all = map[name.Reference]remote.Taggable{tag: i.Index}
	for _, m := range index.Manifests {
		own := tag.Tag(tag.TagStr() + "-" + m.Platform.Architecture)
		if len(index.Manifests) == 1 {
			own, digest = tag, m.Digest
		}
		if all[own], err = i.Index.Image(m.Digest); err != nil {
			return nil, pushed, err
		}
		pushed.Platforms = append(pushed.Platforms, own.String())
	}
	pushed.Digest = tag.Digest(digest.String()).String()
	for _, s := range i.SBOMs {
		if digest, err = s.Digest(); err != nil {
			return nil, pushed, err
		}
		all[tag.Digest(digest.String())] = s
	}
	return all, pushed, nil
}
