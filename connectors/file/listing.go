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

	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// listedFile is an element of a listing.
type listedFile struct {
	path     string
	modified time.Time
	stamp    version // the fields that are known without opening the file
}

func statFile(path string) (listedFile, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return listedFile{path, time.Unix(st.Mtim.Unix()), localStamp(&st)}, err
}

// filePattern selects the files of a source.
type filePattern struct {
	pattern string
	folder  bool        // the URL named a folder, which was expanded to a recursive glob
	format  Format      // as set by the user
	bucket  *bucketCall // nil for local files
	// isLast, if set, is called with every object, selected or not, and ends the listing after it.
	isLast  func(path string) bool
	own     ownFiles
	unknown *unknownFiles // counts the files that have no known format; may be nil
}

// pattern returns the pattern for the source's URL. A folder includes all its subfolders.
func (s Source) pattern() filePattern {
	w := filePattern{pattern: strings.TrimPrefix(s.URL, "file://"), format: s.Format, bucket: s.bucket, own: s.own}
	if !remote(s.URL) {
		if st, err := os.Stat(w.pattern); err == nil && st.IsDir() {
			w.pattern, w.folder = filepath.Join(escapeGlobs(w.pattern), "**", "*"), true
		}
		return w
	}
	path, query, has := strings.Cut(s.URL, "?")
	_, key := bucketurl.Split(path)
	_, other := formatOf(path, "") // a key without a known extension is a folder
	if s.Watch <= 0 && s.Format != "" {
		other = nil
	}
	if key == "" || strings.HasSuffix(key, "/") || (other != nil && !strings.ContainsAny(key, globs)) {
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

// ignores reports whether a path is a sink's owner record, a file of the job itself, or a file of unknown format in
// a folder.
func (w filePattern) ignores(path string) bool {
	return isOwnerRecord(path) || w.own.has(path) || w.lacksFormat(path)
}

func (w filePattern) lacksFormat(path string) bool {
	if !w.folder || w.format != "" || isOwnerRecord(path) {
		return false
	}
	_, err := formatOf(path, "")
	return err != nil && !w.own.has(path)
}

// hidden reports whether wildcards skip a file or folder, such as _SUCCESS or _temporary. A pattern
// selects such a name only by spelling out its first character. Partition folders are never hidden.
func (w filePattern) hidden(name string) bool {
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
		spelled := strings.HasPrefix(part, first) || strings.HasPrefix(part, "{"+first) ||
			strings.Contains(part, ","+first)
		return spelled && doublestar.MatchUnvalidated(part, name)
	})
}

// skips reports whether a listing skips a file because of its name.
func (w filePattern) skips(path string) bool {
	folder, _ := doublestar.SplitPattern(w.pattern)
	if !remote(folder) {
		folder = filepath.Clean(folder)
	}
	below, ok := strings.CutPrefix(path, folder+"/")
	return w.ignores(path) || (ok && w.inHidden(below))
}

// list yields the files in byte order of their paths. A bucket listing starts at the path from.
func (w filePattern) list(ctx context.Context, from string) iter.Seq2[listedFile, error] {
	return func(yield func(listedFile, error) bool) {
		list := w.local
		if remote(w.pattern) {
			list = w.objects
		}
		err := list(ctx, from, func(f listedFile) bool { return yield(f, nil) })
		if err != nil && !errors.Is(err, errStopped) {
			yield(listedFile{}, err)
		}
	}
}

// errStopped unwinds a listing when the consumer stops iterating.
var errStopped = errors.New("the listing was stopped")

// objects lists the matching objects of a bucket.
func (w filePattern) objects(ctx context.Context, from string, yield func(listedFile) bool) error {
	_, pattern := bucketurl.Split(w.pattern)
	if !doublestar.ValidatePattern(pattern) {
		return invalidf("%s is not a valid pattern", w.pattern)
	}
	b, base := w.bucket, w.bucket.base
	// Object stores filter only by prefix, so list the literal prefix and match the glob here.
	prefix := literalPrefix(pattern)
	tables := bucketTables{bucket: b, base: base, prefix: prefix, literal: prefix == pattern, probed: from != ""}
	for o, err := range b.list(ctx, prefix, strings.TrimPrefix(from, base+"/")) {
		if err != nil {
			return fmt.Errorf("list %s: %w", base+"/"+prefix, err)
		}
		// A table format's log rarely matches the glob, so look for it before filtering.
		if err := tables.see(o.Key); err != nil {
			return err
		}
		path := base + "/" + o.Key
		if w.selects(pattern, o.Key) {
			if err := tables.check(ctx, o.Key); err != nil {
				return err
			}
			stamp := version{size: o.Size}
			stamp.listed = fmt.Sprintf("%d/%s", max(0, o.Modified.UnixMicro()), url.QueryEscape(o.Tag))
			if !yield(listedFile{path, o.Modified, stamp}) {
				return errStopped
			}
		} else if w.matches(pattern, o.Key) && w.lacksFormat(o.Key) && !w.own.has(path) {
			w.unknown.add(path, o.Size)
		}
		if w.isLast != nil && w.isLast(path) {
			break
		}
	}
	return nil
}

func literalPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, globs); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// selects reports whether the source reads a key. pattern is the part of the URL after the bucket.
func (w filePattern) selects(pattern, key string) bool {
	return w.matches(pattern, key) && !w.ignores(key) && !w.own.has(w.bucket.base+"/"+key)
}

// matches is like selects, but ignores the format.
func (w filePattern) matches(pattern, key string) bool {
	prefix := literalPrefix(pattern)
	return strings.HasPrefix(key, prefix) && doublestar.MatchUnvalidated(pattern, key) &&
		!w.inHidden(key[strings.LastIndex(prefix, "/")+1:])
}

// inHidden reports whether a path has a hidden element.
func (w filePattern) inHidden(rest string) bool {
	return slices.ContainsFunc(strings.Split(rest, "/"), w.hidden)
}

// local lists the matching local files. doublestar's own walk would not yield them in byte order,
// which the merge join with the ledger requires.
func (w filePattern) local(ctx context.Context, _ string, yield func(listedFile) bool) error {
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
		return invalidf("invalid pattern %s", w.pattern)
	}
	origin, rest := doublestar.SplitPattern(pattern)
	must := origin
	if !strings.ContainsAny(pattern, globs) {
		must = pattern
	}
	// Check before and after the walk, so that an unmounted volume does not look like deleted
	// files.
	mounted := func() error {
		if _, err := os.Stat(must); err != nil {
			return invalidf("look for new files: %w", err)
		}
		return nil
	}
	if err := mounted(); err != nil {
		return err
	}
	deep := strings.Contains(rest, "{") || strings.Contains(rest, "**")
	t := tree{filePattern: w, ctx: ctx, origin: origin, rest: rest, deep: deep, checked: map[string]bool{}}
	if err := t.walk(origin, "", yield); err != nil {
		return err
	}
	return mounted()
}

// tree is the state of a recursive directory walk.
type tree struct {
	filePattern
	ctx     context.Context
	checked map[string]bool // folders that are known not to be tables
	origin  string          // the base folder
	rest    string          // the pattern, relative to the base folder
	deep    bool            // the pattern may match files at any depth
}

// walk lists a folder recursively. below is its path relative to the base folder.
func (t *tree) walk(folder, below string, yield func(listedFile) bool) error {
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

// entries returns the relevant names in a folder. Subfolders get a trailing slash, so that sorting
// names also sorts full paths. depth is 0 for the base folder.
func (t *tree) entries(folder string, depth int) (names []string, err error) {
	f, err := os.Open(folder)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for {
		part, err := f.ReadDir(1024) // bounds memory in huge folders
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

// entry returns a directory entry's name as entries lists it, or "" to skip it.
func (t *tree) entry(folder string, depth int, e fs.DirEntry) string {
	path, dir := filepath.Join(folder, e.Name()), e.IsDir()
	staysWithin := true
	if e.Type()&fs.ModeSymlink != 0 {
		st, err := os.Stat(path)
		if err != nil {
			return "" // dangling link
		}
		dir = st.IsDir()
		_, staysWithin, _ = resolveWithin(t.origin, path) // false after an error
	}
	switch {
	case t.hidden(e.Name()), dir && !t.enters(e.Name(), depth):
		return ""
	case !staysWithin:
		below, _ := filepath.Rel(t.origin, path) // the walk has joined the two
		if dir || doublestar.MatchUnvalidated(t.rest, below) {
			t.unknown.addLink(path)
		}
		return ""
	case dir && e.Type()&fs.ModeSymlink != 0 && !t.follows(folder, path):
		return ""
	case dir:
		return e.Name() + "/"
	case t.lacksFormat(path):
		if info, err := e.Info(); err == nil {
			t.unknown.add(path, info.Size())
		}
		return ""
	case t.ignores(path) || (!e.Type().IsRegular() && isStream(path)):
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
