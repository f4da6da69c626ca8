package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/bmatcuk/doublestar/v4"
	"golang.org/x/sys/unix"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// listed is a file in a listing.
type listed struct {
	path     string
	modified time.Time
	stamp    version // the fields that are known without opening the file
}

// statFile returns a local file as a listing shows it.
func statFile(path string) (listed, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return listed{path, time.Unix(st.Mtim.Unix()), localStamp(&st)}, err
}

// watched is the pattern of the files that a source reads.
type watched struct {
	pattern string
	folder  bool   // the user has named a folder, and the pattern stands for all files below it
	format  Format // as set by the user
}

// watched returns the files that the URL stands for. For a folder, these are all files below it.
func (s Source) watched() watched {
	w := watched{strings.TrimPrefix(s.URL, "file://"), false, s.Format}
	if !remote(s.URL) {
		if st, err := os.Stat(w.pattern); err == nil && st.IsDir() {
			w.pattern, w.folder = filepath.Join(escapeGlobs(w.pattern), "**", "*"), true
		}
		return w
	}
	path, query, has := strings.Cut(s.URL, "?")
	_, key := bucketurl.Split(path)
	_, other := formatOf(path, "") // a name that tells no format is that of a folder
	if s.Watch <= 0 && s.Format != "" {
		other = nil
	}
	if key == "" || strings.HasSuffix(key, "/") || other != nil && !strings.ContainsAny(key, globs) {
		w.pattern, w.folder = strings.TrimSuffix(path, "/")+"/**/*", true
		if has {
			w.pattern += "?" + query
		}
	}
	return w
}

// escapeGlobs returns a pattern that matches only the given path.
func escapeGlobs(path string) string {
	return strings.NewReplacer("*", `\*`, "?", `\?`, "[", `\[`, "]", `\]`, "{", `\{`, "}", `\}`).Replace(path)
}

// ignores reports whether a file is a sink's ownership record or, below a folder, has no known format.
func (w watched) ignores(path string) bool {
	if isRecord(path) {
		return true
	}
	if !w.folder || w.format != "" {
		return false
	}
	_, err := formatOf(path, "")
	return err != nil
}

// hidden reports whether wildcards skip a file or folder, such as _SUCCESS or _temporary. A pattern
// selects such a name only by spelling out its first character. Partition folders are never hidden.
func (w watched) hidden(name string) bool {
	if !strings.HasPrefix(name, ".") && (!strings.HasPrefix(name, "_") || strings.Contains(name, "=")) {
		return false
	}
	pattern := w.pattern
	if remote(pattern) {
		_, pattern = bucketurl.Split(pattern)
	}
	_, rest := doublestar.SplitPattern(pattern)
	return !slices.ContainsFunc(strings.Split(rest, "/"), func(part string) bool {
		first := name[:1]
		spelled := strings.HasPrefix(part, first) || strings.HasPrefix(part, "{"+first) || strings.Contains(part, ","+first)
		return spelled && doublestar.MatchUnvalidated(part, name)
	})
}

// skips reports whether a listing skips a file because of its name.
func (w watched) skips(path string) bool {
	folder, _ := doublestar.SplitPattern(w.pattern)
	if !remote(folder) {
		folder = filepath.Clean(folder)
	}
	below, ok := strings.CutPrefix(path, folder+"/")
	return w.ignores(path) || ok && w.inHidden(below)
}

// from iterates over the files in the byte order of their paths. In a bucket, it starts at a path.
func (w watched) from(ctx context.Context, from string) iter.Seq2[listed, error] {
	return func(yield func(listed, error) bool) {
		list := w.local
		if remote(w.pattern) {
			list = w.objects
		}
		if err := list(ctx, from, func(f listed) bool { return yield(f, nil) }); err != nil && !errors.Is(err, errStopped) {
			yield(listed{}, err)
		}
	}
}

// errStopped ends a listing of which the caller needs no more.
var errStopped = errors.New("the listing was stopped")

// objects lists the files of a bucket.
func (w watched) objects(ctx context.Context, from string, yield func(listed) bool) error {
	root, pattern := bucketurl.Split(w.pattern)
	if !doublestar.ValidatePattern(pattern) {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("%s is not a valid pattern", w.pattern))
	}
	b, err := bucketurl.Open(ctx, root)
	if err != nil {
		return err
	}
	defer b.Close()
	base, _, _ := strings.Cut(root, "?")
	prefix := pattern
	if i := strings.IndexAny(pattern, globs); i >= 0 {
		prefix = pattern[:i]
	}
	tables := bucketTables{bucket: b, base: base, prefix: prefix, literal: prefix == pattern, probed: from != ""}
	for o, err := range objstore.ListFrom(ctx, b, prefix, strings.TrimPrefix(from, base+"/")) {
		if err != nil {
			return fmt.Errorf("list %s: %w", base+"/"+prefix, err)
		}
		if err := tables.see(o.Key); err != nil {
			return err
		}
		ok, err := doublestar.Match(pattern, o.Key)
		if !ok || err != nil || w.ignores(o.Key) || w.inHidden(o.Key[strings.LastIndex(prefix, "/")+1:]) {
			continue
		}
		if err := tables.check(ctx, o.Key); err != nil {
			return err
		}
		stamp := version{size: o.Size, listed: fmt.Sprintf("%d/%s", max(0, o.Modified.UnixMicro()), url.QueryEscape(o.Tag))}
		if !yield(listed{base + "/" + o.Key, o.Modified, stamp}) {
			return errStopped
		}
	}
	return nil
}

// inHidden reports whether a path has a hidden element.
func (w watched) inHidden(rest string) bool {
	return slices.ContainsFunc(strings.Split(rest, "/"), w.hidden)
}

// local lists the files of a file system, always all of them.
func (w watched) local(ctx context.Context, _ string, yield func(listed) bool) error {
	// The URL may name one file, even if it looks like a pattern.
	if st, err := os.Stat(w.pattern); err == nil && !st.IsDir() {
		f, err := statFile(filepath.Clean(w.pattern))
		if err == nil {
			yield(f)
		}
		return err
	}
	pattern := filepath.ToSlash(filepath.Clean(w.pattern))
	if !doublestar.ValidatePattern(pattern) {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("invalid pattern %s", w.pattern))
	}
	origin, rest := doublestar.SplitPattern(pattern)
	must := origin
	if !strings.ContainsAny(pattern, globs) {
		must = pattern
	}
	// A folder that is not mounted must not look like one whose files were deleted.
	mounted := func() error {
		if _, err := os.Stat(must); err != nil {
			return sabot.WithKind(sabot.Invalid, fmt.Errorf("look for new files: %w", err))
		}
		return nil
	}
	if err := mounted(); err != nil {
		return err
	}
	deep := strings.Contains(rest, "{") || strings.Contains(rest, "**")
	t := tree{watched: w, ctx: ctx, rest: rest, deep: deep, checked: map[string]bool{}}
	if err := t.walk(origin, "", yield); err != nil {
		return err
	}
	return mounted()
}

// tree is a listing of the folders below one.
type tree struct {
	watched
	ctx     context.Context
	checked map[string]bool // folders that are known not to be tables
	rest    string          // the pattern below the first folder
	deep    bool            // the pattern may match files at any depth
}

// walk lists a folder, whose path below the first one is below.
func (t *tree) walk(folder, below string, yield func(listed) bool) error {
	if err := t.ctx.Err(); err != nil {
		return err
	}
	names, err := t.entries(folder, strings.Count(below, "/"))
	if errors.Is(err, fs.ErrNotExist) && below != "" {
		return nil // deleted during the listing
	} else if err != nil {
		return fmt.Errorf("list %s: %w", folder, err)
	}
	for _, name := range names {
		if sub, ok := strings.CutSuffix(name, "/"); ok {
			if err := t.walk(filepath.Join(folder, sub), below+name, yield); err != nil {
				return err
			}
			continue
		}
		path := filepath.Join(folder, name)
		if ok, err := doublestar.Match(t.rest, below+name); !ok || err != nil {
			continue
		}
		if err := checkLocalTable(folder, t.checked); err != nil {
			return err
		}
		f, err := statFile(path)
		if errors.Is(err, fs.ErrNotExist) { // opening the file reports any other error
			continue
		}
		if !yield(f) {
			return errStopped
		}
	}
	return nil
}

// entries returns the names in a folder that may matter, in the order of the paths below them. Those of
// folders end in a slash. Depth is the number of folders above it, up to the first one.
func (t *tree) entries(folder string, depth int) (names []string, err error) {
	f, err := os.Open(folder)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for {
		part, err := f.ReadDir(1024) // a folder may have many files
		for _, e := range part {
			if name := t.entry(folder, depth, e); name != "" {
				names = append(names, name)
			}
		}
		if errors.Is(err, io.EOF) {
			slices.Sort(names)
			return names, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// entry returns the name of an entry, or "" if nothing below it matters.
func (t *tree) entry(folder string, depth int, e fs.DirEntry) string {
	path, dir := filepath.Join(folder, e.Name()), e.IsDir()
	if e.Type()&fs.ModeSymlink != 0 {
		st, err := os.Stat(path)
		if err != nil {
			return "" // it leads nowhere
		}
		dir = st.IsDir()
	}
	switch {
	case t.hidden(e.Name()), dir && !t.enters(e.Name(), depth):
		return ""
	case dir:
		return e.Name() + "/"
	case t.ignores(path) || !e.Type().IsRegular() && isStream(path):
		return ""
	}
	return e.Name()
}

// enters reports whether the pattern can match a file below a folder.
func (t *tree) enters(name string, depth int) bool {
	if t.deep {
		return name != "lost+found" // every ext4 volume has one, and only root may list it
	}
	parts := strings.Split(t.rest, "/")
	return depth < len(parts)-1 && doublestar.MatchUnvalidated(parts[depth], name)
}
