package file

import (
	"fmt"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/connectors"
)

// unknownFiles counts the files that a listing has skipped because their names have no known
// extension. Athena and Firehose write such files.
type unknownFiles struct {
	count int
	first string // in byte order
}

// add counts a file, unless u is nil. An empty file has no rows to miss, and is often a marker.
func (u *unknownFiles) add(path string, size int64) {
	if u == nil || size == 0 {
		return
	}
	if u.count == 0 || path < u.first {
		u.first = path
	}
	u.count++
}

func (u *unknownFiles) String() string {
	return fmt.Sprintf("skipped %s without a known extension, such as %s: to read all files of the folder, set format "+
		"(Format in Go); to select some, end the url with a pattern such as **/*.parquet",
		english.Plural(u.count, "file", ""), u.first)
}

// report warns about the files, if there are any.
func (u *unknownFiles) report(env connectors.Env) {
	if u.count > 0 && env.Warn != nil {
		env.Warn(u.String())
	}
}

// explain adds the files to the error of a source that has found no others.
func (u *unknownFiles) explain(err error) error {
	if u.count == 0 {
		return err
	}
	return fmt.Errorf("%w; %s", err, u)
}
