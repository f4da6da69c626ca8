package file

import (
	"os"
	"strings"

	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Fixed implements connectors.Fixed. It reports whether the URL names a single file that is not watched.
func (s Source) Fixed() bool {
	if s.Watch > 0 {
		return false
	}
	if remote(s.URL) {
		// A key without the extension of a format may be the prefix of a folder.
		_, key := bucketurl.Split(s.URL)
		_, err := formatOf(key, "")
		return err == nil && !strings.ContainsAny(key, globs) && !strings.HasSuffix(key, "/")
	}
	info, err := os.Stat(strings.TrimPrefix(s.URL, "file://"))
	return err == nil && info.Mode().IsRegular()
}
