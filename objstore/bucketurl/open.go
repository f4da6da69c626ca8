// Package bucketurl opens buckets by URL. It is separate from objstore so that the interface does
// not import its drivers.
//
// Local folders, memory and S3 are always available. The gcs and azure drivers have large
// dependencies, so a program must opt in by passing their schemes to Open or With.
package bucketurl

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/objstore/s3"
)

// Open opens the bucket of a URL. It accepts the built-in schemes, the given schemes and any
// added to ctx by With. Any other scheme is an Invalid error.
//
//	path, file:///path   a folder, created if necessary; ?force=true allows network file systems
//	s3://bucket/prefix   S3 or a compatible store; ?endpoint=URL, &region=NAME, &path_style=true
//	mem:                 a new bucket in memory
func Open(ctx context.Context, raw string, schemes ...objstore.Scheme) (objstore.Bucket, error) {
	return open(ctx, raw, true, schemes)
}

// OpenExisting is like Open, but returns an Invalid error instead of creating a missing folder.
func OpenExisting(ctx context.Context, raw string, schemes ...objstore.Scheme) (objstore.Bucket, error) {
	return open(ctx, raw, false, schemes)
}

// Split splits an object URL, such as s3://bucket/folder/name?region=R, into the bucket's URL,
// including the query, and the key.
func Split(object string) (bucket, key string) {
	path, query, _ := strings.Cut(object, "?")
	scheme, rest, _ := strings.Cut(path, "://")
	name, key, _ := strings.Cut(rest, "/")
	bucket = scheme + "://" + name
	if query != "" {
		bucket += "?" + query
	}
	return bucket, key
}

type schemesKey struct{}

// With returns a context that makes additional schemes available to Open. This is how sources and
// sinks, which are plain values, receive the program's drivers.
func With(ctx context.Context, schemes ...objstore.Scheme) context.Context {
	if len(schemes) == 0 {
		return ctx
	}
	return context.WithValue(ctx, schemesKey{}, slices.Concat(schemes, schemesFrom(ctx)))
}

func schemesFrom(ctx context.Context) []objstore.Scheme {
	s, _ := ctx.Value(schemesKey{}).([]objstore.Scheme)
	return s
}

func open(ctx context.Context, raw string, create bool, schemes []objstore.Scheme) (objstore.Bucket, error) {
	if raw == "" {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open bucket: the URL is empty"))
	}
	path, query, _ := strings.Cut(raw, "?")
	scheme, rest, hasScheme := strings.Cut(path, ":")
	switch {
	case !hasScheme || strings.ContainsAny(scheme, "/."):
		return folder(path, query, create)
	case scheme == "file":
		return folder(strings.TrimPrefix(rest, "//"), query, create)
	case scheme == "mem":
		return mem.New(), nil
	}
	all := slices.Concat([]objstore.Scheme{s3.Scheme()}, schemes, schemesFrom(ctx))
	for _, s := range all {
		if s.Name == scheme {
			return s.OpenURL(ctx, raw)
		}
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf("open bucket %q: %s", path, unknown(scheme, all)))
}

func folder(path, query string, create bool) (objstore.Bucket, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open bucket %s: %w", path, err))
	}
	for name := range values {
		if name != "force" { // probably a path with a question mark, which must not be truncated
			return nil, base.WithKind(base.Invalid, fmt.Errorf("open bucket %s: unknown parameter %q; a folder takes "+
				"force, and its path cannot contain a question mark", path, name))
		}
	}
	if _, err := os.Stat(path); err != nil && !create {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open bucket %s: %w", path, err))
	}
	return file.Open(path, file.Options{Force: values.Get("force") == "true", ReadOnly: !create})
}

// unknown explains to the user how to make a scheme available.
func unknown(scheme string, all []objstore.Scheme) string {
	switch scheme {
	case "gs":
		return notBuiltIn("gcs")
	case "azblob":
		return notBuiltIn("azure")
	}
	forms := []string{"folders (a path or file:///path)", "mem:"}
	for _, s := range all {
		forms = append(forms, s.Form)
	}
	return "this program supports " + strings.Join(forms, ", ") + ", not " + scheme + ":"
}

func notBuiltIn(pkg string) string {
	return fmt.Sprintf("this program is built without support for that store: import "+
		"github.com/sabot-stream/sabot/objstore/%s and pass run.Buckets[PARAMS](%s.Scheme()) to run.Main",
		pkg, pkg)
}
