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
)

// describeUnwatched is Describe for a source that does not watch. Each start polls once.
func (s Source) describeUnwatched(ctx context.Context, env connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	if pipe, err := s.checkLocal(); err != nil {
		return nil, nil, sabot.WithKind(sabot.Invalid, err)
	} else if pipe != "" {
		return s.describeStream(ctx, env, pipe)
	}
	splits, err := s.unwatchedSplits(context.WithoutCancel(ctx), env) // asked only once; the store's own timeouts apply
	if err != nil {
		return nil, nil, err
	}
	present := slices.DeleteFunc(slices.Clone(splits), func(s connectors.Split) bool {
		v, err := parseVersion(s.Version)
		return err != nil || v.missing != ""
	})
	switch {
	case len(present) > 0:
		schema, err := s.columnsOf(ctx, env, present)
		if env.Known != nil && sabot.KindOf(err) == sabot.Invalid {
			err = fatal(err)
		}
		return schema, splits, err
	case env.Known != nil && env.Known.Schema != nil:
		return env.Known.Schema, splits, nil // a run may have read all of its files, and new ones may follow
	case remote(s.URL):
		err = fmt.Errorf("no object matches %s", s.URL)
	default:
		pattern := s.watched().pattern
		base, _ := doublestar.SplitPattern(filepath.ToSlash(pattern))
		err = fmt.Errorf("no file matches %s in the folder %s", pattern, base)
	}
	return nil, nil, sabot.WithKind(sabot.Invalid, &noMatchError{err})
}

// unwatchedSplits returns the splits in the order of their names.
func (s Source) unwatchedSplits(ctx context.Context, env connectors.Env) (splits []connectors.Split, err error) {
	if env.Lookup { // a table is always read whole, so it needs no fingerprints
		for f, err := range s.watched().from(ctx, "") {
			if err != nil {
				return nil, err
			}
			v, err := versionOf(ctx, withQuery(f.path, s.URL))
			if err != nil {
				return nil, err
			}
			splits = append(splits, splitOf(f.path, v))
		}
		return splits, nil
	}
	p := &poll{Source: s, env: env, retry: true}
	if env.Known != nil {
		p.ledger = newLedger(env.Known.Splits, env.Known.Archived)
	}
	found, err := p.run(ctx)
	slices.SortFunc(found.Splits, byID)
	return found.Splits, err
}

// checkLocal checks that a local URL leads somewhere. If it leads to a pipe, it returns its path.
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
	switch _, err := os.Stat(path); {
	case err == nil:
		return "", nil
	case strings.ContainsAny(path, globs):
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("no such file: %s", path)
	default:
		return "", fmt.Errorf("open input: %w", err)
	}
	paths, err := doublestar.FilepathGlob(path, doublestar.WithFilesOnly())
	if err != nil {
		return "", fmt.Errorf("invalid pattern %s: %w", path, err)
	}
	base, _ := doublestar.SplitPattern(filepath.ToSlash(path))
	if _, err := os.Stat(base); err != nil {
		return "", fmt.Errorf("no file matches %s: there is no folder %s", path, base)
	}
	paths = slices.DeleteFunc(paths, s.watched().skips)
	if i := slices.IndexFunc(paths, isStream); i >= 0 && len(paths) > 1 {
		return "", fmt.Errorf("%s is a pipe, but %s also matches other files; a source reads either files or one pipe",
			paths[i], s.URL)
	} else if i == 0 {
		return paths[0], nil
	}
	return "", nil
}
