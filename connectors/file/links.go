package file

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// Whoever can write to an input folder can create a symbolic link to any file that the job can read, such
// as its credentials. A link that a wildcard finds must therefore stay within the folder in which the
// pattern begins. The job's author has chosen that folder, so links in its own path are followed.

// resolveWithin returns the path of a file relative to a folder, after following all symbolic links. It
// reports whether the file is in that folder.
func resolveWithin(folder, path string) (relative string, isWithin bool, err error) {
	resolved := []string{folder, path}
	for i := range resolved {
		if resolved[i], err = filepath.Abs(resolved[i]); err != nil {
			return "", false, err
		}
		if resolved[i], err = filepath.EvalSymlinks(resolved[i]); err != nil {
			return "", false, err
		}
	}
	relative, err = filepath.Rel(resolved[0], resolved[1])
	return relative, filepath.IsLocal(relative), err
}

// follows reports whether a walk enters a link to a folder within its base folder. A link to an enclosing
// folder has no further files. Links behind links are skipped too, because a few of them can make the number
// of paths exponential.
func (t *tree) follows(folder, link string) bool {
	if _, encloses, err := resolveWithin(link, folder); encloses || err != nil {
		return false
	}
	real, _, _ := resolveWithin(t.origin, folder) // it has just been resolved
	if walked, _ := filepath.Rel(t.origin, folder); walked != real {
		t.unknown.addLink(link)
		return false
	}
	return true
}

// openLocal opens a file that the pattern has selected. The listing skips links that leave the folder, but
// a file may have become such a link since.
func (w filePattern) openLocal(path string) (*os.File, error) {
	pattern := filepath.ToSlash(filepath.Clean(w.pattern))
	folder, _ := doublestar.SplitPattern(pattern)
	below, err := filepath.Rel(folder, path)
	isFound := strings.ContainsAny(pattern, globs) && path != pattern && err == nil && filepath.IsLocal(below)
	if !isFound { // the URL names the file, or did so before an edit
		return os.Open(path)
	}
	relative, isWithin, err := resolveWithin(folder, path)
	if err != nil {
		return nil, err
	}
	if !isWithin {
		return nil, fmt.Errorf("%s leads out of %s through a symbolic link: remove the link", path, folder)
	}
	return os.OpenInRoot(folder, relative)
}
