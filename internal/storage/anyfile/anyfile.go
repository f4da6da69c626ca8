// Package anyfile reads small files from wherever a deployment can put them: a path, the URL of an
// object, or the environment variable NAME for env:NAME.
package anyfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/envfile"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

const readTimeout = 30 * time.Second

// Read returns the content at a location. A URL needs a built-in scheme or one of the given ones.
func Read(ctx context.Context, location string, schemes []objstore.Scheme) (content []byte, err error) {
	if !strings.Contains(location, "://") {
		return envfile.Read(location)
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	bucket, key := bucketurl.Split(location)
	b, err := bucketurl.OpenExisting(ctx, bucket, schemes...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	content, _, err = b.Get(ctx, key)
	return content, err
}

// Fetch copies each location to a path, given entries of the form PATH=LOCATION. Libraries and Python
// can then read them as ordinary files. It creates missing folders. Only the owner can read the files,
// because they may be secrets.
func Fetch(ctx context.Context, entries []string, schemes []objstore.Scheme) error {
	for _, entry := range entries {
		path, location, _ := strings.Cut(entry, "=")
		if path == "" || location == "" {
			return base.WithKind(base.Invalid,
				errors.New("--fetch-file needs a path and its origin, as in /tmp/ca.pem=s3://bucket/ca.pem"))
		}
		content, err := Read(ctx, location, schemes)
		if err == nil {
			err = replace(path, content)
		}
		if err != nil {
			return fmt.Errorf("fetch the file %s: %w", path, err)
		}
	}
	return nil
}

// replace writes a file atomically, because another process may be reading its previous version.
func replace(path string, content []byte) error {
	folder := filepath.Dir(path)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(folder, ".fetch-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // fails after the rename
	_, err = f.Write(content)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
