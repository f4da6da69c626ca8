package httpstore

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return b.ListFrom(ctx, prefix, "")
}

// ListFrom implements objstore.FromLister.
func (b *Bucket) ListFrom(ctx context.Context, prefix, from string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		last := ""
		for token, more := "", true; more; more = token != "" {
			page, err := b.page(ctx, prefix, from, token)
			if err != nil {
				yield(objstore.Object{}, b.explain("list "+prefix, err))
				return
			}
			for _, o := range page.Objects {
				o.Key = strings.TrimPrefix(o.Key, b.prefix)
				if !b.lists(o) {
					continue
				}
				// Callers merge-join listings, so verify the order instead of trusting the store.
				if o.Key <= last {
					yield(objstore.Object{}, base.WithKind(base.Invalid, fmt.Errorf(
						"list %s in %s: %s came after %s: this store does not list keys in order; "+
							"disable its hierarchical namespace", prefix, b.name, o.Key, last)))
					return
				}
				last = o.Key
				if o.Key >= from && !yield(o, nil) {
					return
				}
			}
			token = page.Next
		}
	}
}

func (b *Bucket) page(ctx context.Context, prefix, from, token string) (Page, error) {
	if err := ctx.Err(); err != nil {
		return Page{}, err
	}
	if from != "" {
		from = b.prefix + from
	}
	// A listing is not hedged, because it costs twelve times as much as a read.
	return send(ctx, b, request{kind: listing}, func(ctx context.Context) (Page, error) {
		return b.driver.List(ctx, b.prefix+prefix, from, token)
	})
}

// lists reports whether a listing includes an object.
func (b *Bucket) lists(o objstore.Object) bool {
	isFolderMarker := o.Key == "" || (o.Size == 0 && strings.HasSuffix(o.Key, "/"))
	return !isFolderMarker && (b.foreign || objstore.CheckKey(o.Key) == nil)
}
