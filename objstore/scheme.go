package objstore

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// Scheme opens the buckets of one URL scheme. Each remote driver provides a Scheme, so that a
// program links only the drivers that it needs.
type Scheme struct {
	Name   string   // part of the URL before the colon: "s3"
	Form   string   // form of the URLs, for error messages: "s3://bucket/prefix"
	Params []string // parameters that a URL may have; any other is an Invalid error
	Open   func(context.Context, Location) (Bucket, error)
}

// Location is the address of a bucket, parsed from its URL.
type Location struct {
	Name   string     // of the bucket
	Prefix string     // prefix of all keys, without leading or trailing slash; may be empty
	Params url.Values // query parameters
}

// OpenURL opens the bucket of a URL that begins with the scheme's name.
func (s Scheme) OpenURL(ctx context.Context, raw string) (Bucket, error) {
	path, query, _ := strings.Cut(raw, "?")
	bad := func(err error) (Bucket, error) {
		// The query is left out of the message, because it may hold secrets.
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open bucket %q: %w", path, err))
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return bad(err)
	}
	for k := range values {
		if !slices.Contains(s.Params, k) {
			known := cmp.Or(strings.Join(s.Params, ", "), "none")
			return bad(fmt.Errorf("unknown parameter %q; %s takes %s", k, s.Form, known))
		}
	}
	rest, ok := strings.CutPrefix(path, s.Name+"://")
	name, prefix, _ := strings.Cut(rest, "/")
	if !ok || name == "" {
		return bad(fmt.Errorf("the URL names no bucket; write %s", s.Form))
	}
	return s.Open(ctx, Location{Name: name, Prefix: strings.Trim(prefix, "/"), Params: values})
}
