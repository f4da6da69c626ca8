package buckets

import (
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/johannesboyne/gofakes3"
)

// spillBytes is the size from which a pack is kept on disk.
const spillBytes = 1 << 20

// spilling lets a bucket outgrow memory. It keeps large packs in files, and an empty object for each
// in the embedded backend. That needs no locks, because a pack is never overwritten with other bytes.
type spilling struct {
	gofakes3.Backend
	dir string
}

func (s spilling) path(key string) string { return filepath.Join(s.dir, url.PathEscape(key)) }

// size returns the size of an object, given its size in the embedded backend.
func (s spilling) size(key string, inMemory int64) int64 {
	if info, err := os.Stat(s.path(key)); err == nil {
		return info.Size()
	}
	return inMemory
}

func (s spilling) PutObject(bucket, key string, meta map[string]string, body io.Reader, size int64,
	conditions *gofakes3.PutConditions) (result gofakes3.PutObjectResult, err error) {
	if size < spillBytes || !strings.Contains(key, "/packs/") {
		return s.Backend.PutObject(bucket, key, meta, body, size, conditions)
	}
	f, err := os.CreateTemp(s.dir, "upload")
	if err != nil {
		return result, err
	}
	_, err = io.Copy(f, body)
	if err := errors.Join(err, f.Close()); err != nil {
		return result, err
	}
	if err := os.Rename(f.Name(), s.path(key)); err != nil {
		return result, err
	}
	return s.Backend.PutObject(bucket, key, meta, strings.NewReader(""), 0, conditions)
}

func (s spilling) HeadObject(bucket, key string) (*gofakes3.Object, error) {
	o, err := s.Backend.HeadObject(bucket, key)
	if err == nil {
		o.Size = s.size(key, o.Size)
	}
	return o, err
}

func (s spilling) GetObject(bucket, key string, want *gofakes3.ObjectRangeRequest) (*gofakes3.Object, error) {
	info, err := os.Stat(s.path(key))
	if err != nil {
		return s.Backend.GetObject(bucket, key, want)
	}
	o, err := s.Backend.HeadObject(bucket, key)
	if err != nil {
		return nil, err
	}
	o.Size = info.Size()
	if o.Range, err = want.Range(o.Size); err != nil {
		return nil, err
	}
	f, err := os.Open(s.path(key))
	if err != nil {
		return nil, err
	}
	o.Contents = f
	if o.Range != nil {
		o.Contents = struct {
			io.Reader
			io.Closer
		}{io.NewSectionReader(f, o.Range.Start, o.Range.Length), f}
	}
	return o, nil
}

func (s spilling) ListBucket(bucket string, prefix *gofakes3.Prefix, page gofakes3.ListBucketPage) (
	*gofakes3.ObjectList, error) {
	list, err := s.Backend.ListBucket(bucket, prefix, page)
	if err != nil {
		return nil, err
	}
	for _, o := range list.Contents {
		o.Size = s.size(o.Key, o.Size)
	}
	return list, nil
}

func (s spilling) DeleteObject(bucket, key string) (gofakes3.ObjectDeleteResult, error) {
	result, err := s.Backend.DeleteObject(bucket, key)
	if removed := os.Remove(s.path(key)); !errors.Is(removed, fs.ErrNotExist) {
		err = errors.Join(err, removed)
	}
	return result, err
}
