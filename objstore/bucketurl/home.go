package bucketurl

import (
	"context"

	"github.com/sabot-stream/sabot/objstore"
)

// Home is the bucket of a job.
type Home struct {
	URL   string
	Store objstore.Bucket // replaces URL if it is set; its owner closes it
}

type homeKey struct{}

// WithHome returns a context that tells the sources of a job where its bucket is.
func WithHome(ctx context.Context, home Home) context.Context {
	return context.WithValue(ctx, homeKey{}, home)
}

// HomeOf returns the argument of WithHome, or the zero value outside a job.
func HomeOf(ctx context.Context) Home {
	home, _ := ctx.Value(homeKey{}).(Home)
	return home
}
