package file

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/connectors"
)

// unknownFiles counts the files that a listing has skipped because their names have no known
// extension. Athena and Firehose write such files. It also remembers a skipped symbolic link.
type unknownFiles struct {
	count int
	first string // in byte order
	link  string // the first skipped link
}

// addLink records a skipped link, unless u is nil.
func (u *unknownFiles) addLink(path string) {
	if u != nil && (u.link == "" || path < u.link) {
		u.link = path
	}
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

// String describes the skipped files. It is empty if there are none.
func (u *unknownFiles) String() string {
	var parts []string
	if u.count > 0 {
		parts = append(parts, fmt.Sprintf("skipped %s without a known extension, such as %s: to read all files of "+
			"the folder, set the option format, as in format = 'csv'; to select some, end the url with a pattern "+
			"such as **/*.parquet",
			english.Plural(u.count, "file", ""), u.first))
	}
	if u.link != "" {
		parts = append(parts, fmt.Sprintf("skipped symbolic links that lead out of the folder or lie behind "+
			"another link, such as %s: to read their files, name these in the url of a table", u.link))
	}
	return strings.Join(parts, "; ")
}

// report warns about the files, if there are any.
func (u *unknownFiles) report(env connectors.Env) {
	if u.String() != "" && env.Warn != nil {
		env.Warn(u.String())
	}
}

// explain adds the files to the error of a source that has found no others.
func (u *unknownFiles) explain(err error) error {
	if u.String() == "" {
		return err
	}
	return fmt.Errorf("%w; %s", err, u)
}
