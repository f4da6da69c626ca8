package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/bmatcuk/doublestar/v4"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// describeUnwatched is Describe without Watch: it polls once per start.
func (s Source) describeUnwatched(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	if pipe, err := s.checkLocal(); err != nil {
		return nil, nil, sabot.WithKind(sabot.Invalid, err)
	} else if pipe != "" && dryrun.Checking(ctx) {
		return nil, nil, fmt.Errorf("reading the pipe %s would consume it: %w", pipe, errors.ErrUnsupported)
	} else if pipe != "" {
		return s.describeStream(ctx, req, pipe)
	}
	var unknown unknownFiles
	splits, err := s.unwatchedSplits(ctx, req, &unknown)
	if err != nil {
		return nil, nil, err
	}
	var present []connectors.Split
	for _, split := range splits {
		if v, err := parseVersion(split.Version); err == nil && v.missing == "" {
			s.bucket.expect(string(split.ID), v)
			present = append(present, split)
		}
	}
	if len(present) > 0 || req.Known != nil {
		unknown.report(req.Env)
	}
	switch {
	case len(present) > 0:
		schema, err := s.columnsOf(ctx, req, present)
		if req.Known != nil && sabot.KindOf(err) == sabot.Invalid {
			err = fatal(err)
		}
		return schema, splits, err
	case req.Known != nil && req.Known.Schema != nil: // all files were read and deleted; more may arrive
		schema, err := s.resumedSchema(req.Known)
		return schema, splits, err
	case remote(s.URL):
		err = fmt.Errorf("no object matches %s", s.URL)
	default:
		pattern := s.pattern().pattern
		base, _ := doublestar.SplitPattern(filepath.ToSlash(pattern))
		err = fmt.Errorf("no file matches %s in the folder %s", pattern, base)
	}
	return nil, nil, sabot.WithKind(sabot.Invalid, &noMatchError{unknown.explain(err)})
}

// Versions lists the files without reading them, so that a caller can notice changes.
func (s Source) Versions(ctx context.Context) (splits []connectors.Split, err error) {
	err = s.connected(ctx, nil, func(s Source) (err error) {
		splits, err = s.listVersions(ctx, new(unknownFiles), func(f listedFile) (version, error) {
			if s.bucket != nil { // a poll trusts the listing too
				return f.stamp, nil
			}
			return s.versionOf(ctx, f.path)
		})
		return err
	})
	return splits, err
}

// listVersions returns a split for each file, sorted by name, and counts the other files in
// unknown. It calls versionOf concurrently.
func (s Source) listVersions(ctx context.Context, unknown *unknownFiles,
	versionOf func(listedFile) (version, error)) ([]connectors.Split, error) {
	pattern := s.pattern()
	pattern.unknown = unknown
	var files []listedFile
	for f, err := range pattern.list(ctx, "") {
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	splits := make([]connectors.Split, len(files))
	err := concurrently(len(files), func(i int) error {
		v, err := versionOf(files[i])
		splits[i] = splitOf(files[i].path, v)
		return err
	})
	if err != nil {
		return nil, err
	}
	return splits, nil
}

// unwatchedSplits returns the splits sorted by name, and counts the other files in unknown.
func (s Source) unwatchedSplits(ctx context.Context, req connectors.DescribeRequest, unknown *unknownFiles) (
	[]connectors.Split, error) {
	if req.Lookup { // a lookup table is never resumed, so it needs no fingerprints
		return s.listVersions(ctx, unknown, func(f listedFile) (version, error) {
			s.bucket.expect(f.path, f.stamp)
			return s.versionOf(ctx, f.path)
		})
	}
	p := &poll{Source: s, req: firstPoll(req), retry: true}
	if req.Known != nil {
		p.ledger = newLedger(req.Known.Splits, req.Known.Archived)
	}
	found, err := p.run(ctx)
	*unknown = p.unknown
	slices.SortFunc(found.Splits, byID)
	return found.Splits, err
}

// checkLocal validates a local URL. If the URL refers to a pipe, it returns the pipe's path.
func (s Source) checkLocal() (pipe string, err error) {
	path := strings.TrimPrefix(s.URL, "file://")
	switch {
	case path == "":
		return "", errors.New("the source's URL is empty")
	case remote(path):
		return "", nil
	case isStream(path):
		return filepath.Clean(path), nil
	}
	// Try the literal path first, because a file's name may contain glob characters.
	switch _, err := os.Stat(path); {
	case err == nil:
		return "", nil
	case strings.ContainsAny(path, globs):
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("no such file: %s", path)
	default:
		return "", fmt.Errorf("open input: %w", err)
	}
	// Listings skip pipes, so expand the glob here to find them.
	paths, err := doublestar.FilepathGlob(path, doublestar.WithFilesOnly())
	if err != nil {
		return "", fmt.Errorf("invalid pattern %s: %w", path, err)
	}
	base, _ := doublestar.SplitPattern(filepath.ToSlash(path))
	if _, err := os.Stat(base); err != nil {
		return "", fmt.Errorf("no file matches %s: there is no folder %s", path, base)
	}
	paths = slices.DeleteFunc(paths, s.pattern().skips)
	if i := slices.IndexFunc(paths, isStream); i >= 0 && len(paths) > 1 {
		return "", fmt.Errorf("%s is a pipe, but %s also matches other files; a source reads either files or one pipe",
			paths[i], s.URL)
	} else if i == 0 {
		return paths[0], nil
	}
	return "", nil
}

// isOneFile reports whether the URL names a single, unwatched file.
func (s Source) isOneFile() bool {
	if s.Watch > 0 {
		return false
	}
	if remote(s.URL) {
		// A key without a known extension may be a folder prefix.
		_, key := bucketurl.Split(s.URL)
		_, err := formatOf(key, "")
		return err == nil && !strings.ContainsAny(key, globs) && !strings.HasSuffix(key, "/")
	}
	info, err := os.Stat(strings.TrimPrefix(s.URL, "file://"))
	return err == nil && info.Mode().IsRegular()
}
