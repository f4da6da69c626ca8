// Package gocloud has the common part of the buckets that are built on gocloud.dev/blob (gcs and
// azure). A driver adds how to reach its store, what the store's answers mean, and how to write
// conditionally.
//
// Clients must send every request exactly once, and this package does the retries. A conditional
// write is therefore never sent twice, whatever a client's own policy is, and all stores are
// retried alike. The one exception is Google's client, which resumes a response that breaks off;
// that is a read and does no harm.
package gocloud

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"gocloud.dev/blob"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// attempts is the maximum number of attempts of a request that may be retried.
	attempts = 6
	// firstPause is the pause before the second attempt. It doubles with each further attempt.
	firstPause = 50 * time.Millisecond
	// casTimeout limits the duration of a conditional write.
	casTimeout = 30 * time.Second
	// pageSize is the number of objects per page of a listing.
	pageSize = 1000
)

// ContentType is the content type of every object. The store need not know the format.
const ContentType = "application/octet-stream"

// Store is the part of a driver that differs between stores.
type Store interface {
	// Once returns a context under which the client sends each request once.
	Once(context.Context) context.Context
	// Version returns the version of the object that is being read.
	Version(*blob.Reader) objstore.Version
	// VersionOf returns the version in an object's attributes.
	VersionOf(*blob.Attributes) objstore.Version
	// ReadIf returns options that make a read fail with status 412 unless the object is at the
	// expected version.
	ReadIf(expected objstore.Version) (*blob.ReaderOptions, error)
	// Write writes a whole object with one request and returns its new version. If expected is not
	// nil, the object must be at that version.
	Write(ctx context.Context, key string, body []byte, expected *objstore.Version) (objstore.Version, error)
	// Answer returns the store's answer that led to err.
	Answer(err error) Answer
	// ListFrom makes a listing begin at a key, if the store can do that. As converts the request to the
	// type of its client.
	ListFrom(as func(any) bool, key string)
}

// Answer is a store's answer to a failed request.
type Answer struct {
	Status int    // HTTP status; 0: no answer
	Text   string // short form of an answer whose error text has many lines; else empty
	Advice string // what the user can do if retries cannot help; empty: a retry may help
}

// transient reports whether a retry may succeed.
func (a Answer) transient() bool {
	return a.Advice == "" && (a.Status == 0 || a.Status == http.StatusRequestTimeout ||
		a.Status == http.StatusTooManyRequests || a.Status >= 500)
}

// Bucket is a bucket, or the part of one below a prefix. Drivers embed it and add Limits.
type Bucket struct {
	name   string
	prefix string
	blobs  *blob.Bucket
	store  Store
}

// New returns a bucket that closes blobs when it is closed. Name is for errors: "GCS bucket logs".
func New(name, prefix string, blobs *blob.Bucket, store Store) *Bucket {
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return &Bucket{name: name, prefix: prefix, blobs: blobs, store: store}
}

// Prefix returns the prefix of all keys in the store. It is empty or ends in a slash.
func (b *Bucket) Prefix() string { return b.prefix }

func (b *Bucket) key(ctx context.Context, key string) (string, error) {
	if err := objstore.CheckKey(key); err != nil {
		return "", err
	}
	return b.prefix + key, ctx.Err() // clients notice a canceled context late, or return errors of their own
}

// Get implements objstore.Bucket.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	k, err := b.key(ctx, key)
	if err != nil {
		return nil, "", err
	}
	body, version, err := b.read(ctx, k, 0, -1, nil)
	if err != nil {
		return nil, "", b.failed("read "+key, err)
	}
	return body, version, nil
}

// read fetches n bytes of an object from off on, or the rest of it if n is negative.
func (b *Bucket) read(
	ctx context.Context, k string, off, n int64, opt *blob.ReaderOptions,
) (body []byte, v objstore.Version, err error) {
	err = b.retry(ctx, func(ctx context.Context) error {
		r, err := b.blobs.NewRangeReader(ctx, k, off, n, opt)
		if err != nil {
			return err
		}
		if r.Size() < 0 { // the store decompresses it on the fly
			return errors.Join(errors.New("the object has a content encoding, so its size is not known"), r.Close())
		}
		want := max(r.Size()-off, 0) // Size is that of the whole object
		if n >= 0 {
			want = min(want, n)
		}
		body, v = make([]byte, want), b.store.Version(r)
		_, err = io.ReadFull(r, body)
		return errors.Join(err, r.Close())
	})
	return body, v, err
}

// GetRange implements objstore.Bucket.
func (b *Bucket) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	return b.getRange(ctx, key, off, n, nil)
}

// GetRangeIf implements objstore.Bucket.
func (b *Bucket) GetRangeIf(ctx context.Context, key string, off, n int64, expected objstore.Version) ([]byte, error) {
	return b.getRange(ctx, key, off, n, &expected)
}

// Stat implements objstore.Bucket.
func (b *Bucket) Stat(ctx context.Context, key string) (size int64, v objstore.Version, err error) {
	k, err := b.key(ctx, key)
	if err != nil {
		return 0, "", err
	}
	err = b.retry(ctx, func(ctx context.Context) error {
		a, err := b.blobs.Attributes(ctx, k)
		if err == nil {
			size, v = a.Size, b.store.VersionOf(a)
		}
		return err
	})
	if err != nil {
		return 0, "", b.failed("read "+key, err)
	}
	return size, v, nil
}

// getRange reads a range of an object. If expected is not nil, the object must be at that version.
// Both the store and this function check it, because emulators may ignore the condition.
func (b *Bucket) getRange(ctx context.Context, key string, off, n int64, expected *objstore.Version) ([]byte, error) {
	k, err := b.key(ctx, key)
	if err != nil {
		return nil, err
	}
	short := func(have string) error {
		return fmt.Errorf("read %s at %d, %d bytes%s: %w", key, off, n, have, io.ErrUnexpectedEOF)
	}
	if off < 0 || n < 0 {
		return nil, short("")
	}
	replaced := fmt.Errorf("read %s: %w", key, objstore.ErrPrecondition)
	if n == 0 || expected != nil && *expected == objstore.Absent { // HTTP has no request for either
		size, v, err := b.Stat(ctx, key)
		if err != nil {
			return nil, err
		}
		if expected != nil && v != *expected {
			return nil, replaced
		}
		if off > size {
			return nil, short(fmt.Sprintf(" of %d", size))
		}
		return []byte{}, nil
	}
	var opt *blob.ReaderOptions
	if expected != nil {
		if opt, err = b.store.ReadIf(*expected); err != nil {
			return nil, replaced // no object can have this version
		}
	}
	// A replaced object may be shorter than the range, which the store then reports instead of the
	// version. Callers must see ErrPrecondition in both cases.
	body, v, err := b.read(ctx, k, off, n, opt)
	status := 0
	if err != nil {
		status = b.store.Answer(err).Status
	}
	switch {
	case status == http.StatusPreconditionFailed: // or deleted, which some stores report alike
		if _, _, err := b.Stat(ctx, key); errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
		return nil, replaced
	case status == http.StatusRequestedRangeNotSatisfiable && expected != nil: // perhaps a newer, shorter object
		if _, v, err := b.Stat(ctx, key); err == nil && v != *expected {
			return nil, replaced
		}
		return nil, short("")
	case status == http.StatusRequestedRangeNotSatisfiable:
		return nil, short("")
	case err != nil:
		return nil, b.failed("read "+key, err)
	case expected != nil && v != *expected:
		return nil, replaced
	case int64(len(body)) != n:
		return nil, short(fmt.Sprintf(", %d are there", len(body)))
	}
	return body, nil
}

// Put implements objstore.Bucket.
func (b *Bucket) Put(ctx context.Context, key string, body []byte) error {
	k, err := b.key(ctx, key)
	if err != nil {
		return err
	}
	err = b.retry(ctx, func(ctx context.Context) error {
		_, err := b.store.Write(ctx, k, body, nil)
		return err
	})
	if err != nil {
		return b.failed("write "+key, err)
	}
	return nil
}

// PutIf implements objstore.Bucket.
func (b *Bucket) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	k, err := b.key(ctx, key)
	if err != nil {
		return "", err
	}
	// Send the request only once. If an attempt with a lost answer had taken effect, a retry would
	// fail its condition and report the writer's own success as a conflict.
	ctx, cancel := context.WithTimeout(b.store.Once(ctx), casTimeout)
	defer cancel()
	v, err := b.store.Write(ctx, k, body, &expected)
	if err == nil {
		return v, nil
	}
	switch a := b.store.Answer(err); {
	case a.Status == http.StatusPreconditionFailed:
		return "", fmt.Errorf("write %s: %w", key, objstore.ErrPrecondition)
	case a.Status == http.StatusNotFound && a.Advice == "" && expected != objstore.Absent:
		return "", fmt.Errorf("write %s: it does not exist: %w", key, objstore.ErrPrecondition)
	case a.Advice != "":
		return "", b.failed("write "+key, err)
	case a.Status == http.StatusConflict:
		return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrConflict, b.brief(err))
	}
	return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrAmbiguous, b.brief(err))
}

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return b.ListFrom(ctx, prefix, "")
}

// ListFrom implements objstore.FromLister.
func (b *Bucket) ListFrom(ctx context.Context, prefix, from string) iter.Seq2[objstore.Object, error] {
	opt := &blob.ListOptions{Prefix: b.prefix + prefix}
	if from != "" {
		opt.BeforeList = func(as func(any) bool) error {
			b.store.ListFrom(as, b.prefix+from)
			return nil
		}
	}
	return func(yield func(objstore.Object, error) bool) {
		if err := ctx.Err(); err != nil {
			yield(objstore.Object{}, err)
			return
		}
		last := ""
		for token := blob.FirstPageToken; len(token) > 0; {
			var page []*blob.ListObject
			next := token
			err := b.retry(ctx, func(ctx context.Context) (err error) {
				page, token, err = b.blobs.ListPage(ctx, next, pageSize, opt)
				return err
			})
			if err != nil {
				yield(objstore.Object{}, b.failed("list "+prefix, err))
				return
			}
			for _, o := range page {
				key := strings.TrimPrefix(o.Key, b.prefix)
				if objstore.CheckKey(key) != nil {
					continue // not an object of Sabot, such as a folder marker
				}
				if key <= last {
					yield(objstore.Object{},
						base.WithKind(base.Invalid,
							fmt.Errorf("list %s in %s: %s came after %s: this store does not list keys in order, as "+
								"with a "+
								"hierarchical namespace; use a store with a flat one", prefix, b.name, key, last)))
					return
				}
				last = key
				if key < from {
					continue
				}
				tag := fmt.Sprintf("%x", o.MD5)
				if !yield(objstore.Object{Key: key, Size: o.Size, Modified: o.ModTime, Tag: tag}, nil) {
					return
				}
			}
		}
	}
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	k, err := b.key(ctx, key)
	if err != nil {
		return err
	}
	err = b.retry(ctx, func(ctx context.Context) error { return b.blobs.Delete(ctx, k) })
	if a := b.store.Answer(err); err != nil && (a.Status != http.StatusNotFound || a.Advice != "") {
		return b.failed("delete "+key, err)
	}
	return nil
}

// Close implements objstore.Bucket.
func (b *Bucket) Close() error {
	if err := b.blobs.Close(); err != nil {
		return fmt.Errorf("close %s: %w", b.name, err)
	}
	return nil
}

// retry calls do until it succeeds, fails permanently, or has used up its attempts.
func (b *Bucket) retry(ctx context.Context, do func(context.Context) error) (err error) {
	for try := range attempts {
		if try > 0 {
			if err := clock.Real().Sleep(ctx, firstPause<<(try-1)); err != nil {
				return err
			}
		}
		if err = do(b.store.Once(ctx)); err == nil || ctx.Err() != nil || !b.store.Answer(err).transient() {
			return err
		}
	}
	return err
}

// failed wraps an error with its meaning, its kind and advice for the user.
func (b *Bucket) failed(doing string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", doing, err)
	}
	switch a := b.store.Answer(err); {
	case a.Advice != "":
		return base.WithKind(base.Invalid, fmt.Errorf("%s in %s: %w: %s", doing, b.name, b.brief(err), a.Advice))
	case a.Status == http.StatusNotFound:
		return fmt.Errorf("%s: %w", doing, objstore.ErrNotFound)
	}
	return base.WithKind(base.Retry, fmt.Errorf("%s in %s: %w", doing, b.name, b.brief(err)))
}

// brief returns a short form of an error.
func (b *Bucket) brief(err error) error {
	if text := b.store.Answer(err).Text; text != "" {
		return errors.New(text)
	}
	return err
}

// Do executes another operation on the store with the same retries and errors. Doing names the
// operation in errors.
func (b *Bucket) Do(ctx context.Context, doing string, do func(context.Context) error) error {
	if err := b.retry(ctx, do); err != nil {
		return b.failed(doing, err)
	}
	return nil
}
