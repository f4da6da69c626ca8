// Package files writes reproducible tar archives.
package files

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"
)

// File is a file, link or directory in an archive.
type File struct {
	Path  string      // without a leading slash
	Mode  fs.FileMode // permissions, and fs.ModeDir or fs.ModeSticky
	Owner int         // ID of the user and the group
	Body  []byte
	Link  string // the target, if it is a symbolic link
}

// Dir returns a folder that everyone can read.
func Dir(path string) File { return File{Path: path, Mode: fs.ModeDir | 0o755} }

// Tree adds the folders that contain some files, and sorts the result by path.
func Tree(files []File) (tree []File) {
	byPath := map[string]File{}
	for _, f := range files {
		for dir := path.Dir(f.Path); dir != "."; dir = path.Dir(dir) {
			byPath[dir] = Dir(dir)
		}
	}
	for _, f := range files {
		byPath[f.Path] = f
	}
	for _, name := range slices.Sorted(maps.Keys(byPath)) {
		tree = append(tree, byPath[name])
	}
	return tree
}

// Tar writes files in the given order. Directories must precede their contents.
func Tar(w io.Writer, modified time.Time, files []File) error {
	t := tar.NewWriter(w)
	for _, f := range files {
		h := &tar.Header{
			Typeflag: tar.TypeReg,
			Name:     f.Path,
			Mode:     int64(f.Mode.Perm()),
			Uid:      f.Owner,
			Gid:      f.Owner,
			Size:     int64(len(f.Body)),
			ModTime:  modified.Truncate(time.Second),
			Format:   tar.FormatPAX, // the same as USTAR, unless a name is long or not ASCII
		}
		if f.Link != "" {
			h.Typeflag, h.Linkname = tar.TypeSymlink, f.Link
		}
		if f.Mode.IsDir() {
			h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
		}
		if f.Mode&fs.ModeSticky != 0 {
			h.Mode |= 0o1000
		}
		if err := t.WriteHeader(h); err != nil {
			return err
		}
		if _, err := t.Write(f.Body); err != nil {
			return err
		}
	}
	return t.Close()
}

// TarGz is Tar with compression.
func TarGz(w io.Writer, modified time.Time, files []File) error {
	z, err := gzip.NewWriterLevel(w, gzip.BestCompression)
	if err != nil {
		return err
	}
	if err := Tar(z, modified, files); err != nil {
		return err
	}
	return z.Close()
}
