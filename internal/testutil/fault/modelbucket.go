package fault

import (
	"context"
	"errors"
	"iter"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// Bucket returns b as a remote bucket behind the network. The caller of the bucket sees every mishap,
// because there is no HTTP client in between that would repeat a request.
func (n *Network) Bucket(b objstore.Bucket) objstore.Bucket { return distant{b, n} }

// distant is a bucket behind a network.
type distant struct {
	objstore.Bucket
	network *Network
}

// request runs do, which returns the size of the body, as one request.
func (d distant) request(ctx context.Context, op Op, key string, do func() (int, error)) error {
	t := d.network.begin(op, key, "")
	defer t.end()
	if err := t.await(ctx); err != nil {
		return err
	}
	if t.Mishap == Throttled {
		return base.WithKind(base.Retry, errors.New("503 Slow Down"))
	}
	bytes, err := do()
	if t.Mishap == Stalled {
		<-ctx.Done()
		return ctx.Err()
	}
	if err != nil {
		return err
	}
	return t.transfer(ctx, int64(bytes))
}

// Get implements objstore.Bucket.
func (d distant) Get(ctx context.Context, key string) (body []byte, v objstore.Version, err error) {
	err = d.request(ctx, Get, key, func() (_ int, err error) {
		body, v, err = d.Bucket.Get(ctx, key)
		return len(body), err
	})
	return body, v, err
}

// GetRange implements objstore.Bucket.
func (d distant) GetRange(ctx context.Context, key string, off, n int64) (body []byte, err error) {
	err = d.request(ctx, GetRange, key, func() (_ int, err error) {
		body, err = d.Bucket.GetRange(ctx, key, off, n)
		return len(body), err
	})
	return body, err
}

// GetRangeIf implements objstore.Bucket.
func (d distant) GetRangeIf(
	ctx context.Context, key string, off, n int64, expected objstore.Version,
) (body []byte, err error) {
	err = d.request(ctx, GetRange, key, func() (_ int, err error) {
		body, err = d.Bucket.GetRangeIf(ctx, key, off, n, expected)
		return len(body), err
	})
	return body, err
}

// Stat implements objstore.Bucket.
func (d distant) Stat(ctx context.Context, key string) (size int64, v objstore.Version, err error) {
	err = d.request(ctx, Stat, key, func() (_ int, err error) {
		size, v, err = d.Bucket.Stat(ctx, key)
		return 0, err
	})
	return size, v, err
}

// Put implements objstore.Bucket.
func (d distant) Put(ctx context.Context, key string, body []byte) error {
	return d.request(ctx, Put, key, func() (int, error) { return len(body), d.Bucket.Put(ctx, key, body) })
}

// PutIf implements objstore.Bucket.
func (d distant) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (v objstore.Version, err error) {
	err = d.request(ctx, PutIf, key, func() (_ int, err error) {
		v, err = d.Bucket.PutIf(ctx, key, body, expected)
		return len(body), err
	})
	return v, err
}

// List implements objstore.Bucket. A listing of any length takes one request.
func (d distant) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		if err := d.request(ctx, List, prefix, func() (int, error) { return 0, nil }); err != nil {
			yield(objstore.Object{}, err)
			return
		}
		d.Bucket.List(ctx, prefix)(yield)
	}
}

// Delete implements objstore.Bucket.
func (d distant) Delete(ctx context.Context, key string) error {
	return d.request(ctx, Delete, key, func() (int, error) { return 0, d.Bucket.Delete(ctx, key) })
}

// Limits implements objstore.Bucket.
func (d distant) Limits() objstore.Limits {
	limits := d.Bucket.Limits()
	limits.Remote = true
	return limits
}
