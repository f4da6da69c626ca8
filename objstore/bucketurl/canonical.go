package bucketurl

import (
	"net/url"
	"path/filepath"
	"strings"
)

// Canonical returns a name for a bucket or folder that is the same in all processes that use it. It omits the
// options of a URL, and the machine that has a folder, because containers get new host names.
func Canonical(bucket string) string {
	u, err := url.Parse(bucket)
	switch {
	case err != nil || u.Scheme == "":
		folder, _, _ := strings.Cut(bucket, "?")
		return resolve(folder)
	case u.Scheme == "file":
		return resolve(u.Host + u.Path)
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.Path, "/")
}

// resolve returns the absolute path of a folder without symbolic links. The folder need not exist yet.
func resolve(folder string) string {
	path, err := filepath.Abs(folder)
	if err != nil {
		return folder
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}
