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

// Push sends the image and its SBOMs to a registry such as ghcr.io/me/flights:1, with the
// credentials of docker login. It returns the reference by digest.
func (i *Image) Push(ctx context.Context, to string) (string, error) {
	ref, err := name.ParseReference(to)
	if err != nil {
		return "", fmt.Errorf("push the image: %w", err)
	}
	options := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)}
	if err := remote.WriteIndex(ref, i.Index, options...); err != nil {
		return "", fmt.Errorf("push the image to %s: %w", ref, err)
	}
	for _, s := range i.SBOMs {
		digest, err := s.Digest()
		if err != nil {
			return "", err
		}
		if err := remote.Write(ref.Context().Digest(digest.String()), s, options...); err != nil {
			return "", fmt.Errorf("push the SBOM to %s: %w", ref.Context(), err)
		}
	}
	digest, err := i.Index.Digest()
	if err != nil {
		return "", err
	}
	return ref.Context().Digest(digest.String()).String(), nil
}
