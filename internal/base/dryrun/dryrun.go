// Package dryrun marks a context under which connectors, formats and buckets must change nothing.
// The mark is in the context so that it reaches nested sources and schema registries.
package dryrun

import (
	"context"
	"fmt"
)

// Reporter collects the findings of a dry run. It must be safe for concurrent use.
type Reporter interface {
	Problem(error)
	Note(string)
}

type key struct{}

type mark struct{ to Reporter }

// With returns a context for a dry run. If to is nil, findings are discarded.
func With(ctx context.Context, to Reporter) context.Context {
	return context.WithValue(ctx, key{}, mark{to})
}

// Active reports whether ctx belongs to a dry run.
func Active(ctx context.Context) bool { return ctx.Value(key{}) != nil }

func reporter(ctx context.Context) Reporter {
	m, _ := ctx.Value(key{}).(mark)
	return m.to
}

// Checking reports whether ctx belongs to a dry run that collects findings.
func Checking(ctx context.Context) bool { return reporter(ctx) != nil }

// Problem reports an error that does not prevent further checks. It ignores nil.
func Problem(ctx context.Context, err error) {
	if r := reporter(ctx); r != nil && err != nil {
		r.Problem(err)
	}
}

// Note reports a finding that needs no action, such as a permission that only a write can test.
func Note(ctx context.Context, format string, args ...any) {
	if r := reporter(ctx); r != nil {
		r.Note(fmt.Sprintf(format, args...))
	}
}
