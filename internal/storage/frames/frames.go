// Package frames lets a job read the data frames that the Python module passes to it.
//
// The module writes each frame as a Parquet file into a temporary folder, which $SABOT_FRAMES names,
// and refers to it as frame://python/NAME.DIGEST.parquet, with a digest of the rows. The next
// run has another folder, but recognizes an equal frame as the input that it has already read.
package frames

import (
	"context"
	"errors"
	"iter"
	"os"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
)

const (
	scheme         = "frame"
	folderVariable = "SABOT_FRAMES"
)

// IsURL reports whether a URL stands for a frame.
func IsURL(url string) bool { return strings.HasPrefix(url, scheme+"://") }

// Schemes returns the scheme of frames, or nil if this process has been given none.
func Schemes() []objstore.Scheme {
	folder := os.Getenv(folderVariable)
	if folder == "" {
		return nil
	}
	open := func(context.Context, objstore.Location) (objstore.Bucket, error) {
		files, err := file.Open(folder, file.Options{})
		if err != nil {
			return nil, err
		}
		return bucket{files}, nil
	}
	return []objstore.Scheme{{Name: scheme, Form: "a data frame", Open: open}}
}

// version is the version of every object, since its key determines its content.
const version objstore.Version = "1"

var errReadOnly = base.WithKind(base.Invalid, errors.New("a data frame can only be read: "+
	"store the result with CREATE MATERIALIZED VIEW, and query that"))

// bucket hides the times and the versions of the files, which differ from run to run.
type bucket struct{ objstore.Bucket }

func (b bucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	body, _, err := b.Bucket.Get(ctx, key)
	return body, version, err
}

func (b bucket) GetRangeIf(ctx context.Context, key string, off, n int64, _ objstore.Version) ([]byte, error) {
	return b.GetRange(ctx, key, off, n)
}

func (b bucket) Stat(ctx context.Context, key string) (int64, objstore.Version, error) {
	size, _, err := b.Bucket.Stat(ctx, key)
	return size, version, err
}

func (b bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, prefix) {
			if !yield(objstore.Object{Key: o.Key, Size: o.Size, Tag: string(version)}, err) {
				return
			}
		}
	}
}

func (bucket) Put(context.Context, string, []byte) error { return errReadOnly }
func (bucket) Delete(context.Context, string) error      { return errReadOnly }

func (bucket) PutIf(context.Context, string, []byte, objstore.Version) (objstore.Version, error) {
	return "", errReadOnly
}
