// Package httpstore maps the HTTP semantics that S3, GCS and Azure share to the objstore.Bucket
// contract: key prefixes, range reads, preconditions and error kinds.
package httpstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// CASTimeout limits the duration of a conditional write.
const CASTimeout = 30 * time.Second

// Client sends requests to a store. Keys include the prefix, and a non-nil expected version is a
// precondition. It should retry transient failures, but must send a conditional write only once.
type Client interface {
	// Read returns up to n bytes at off, or the whole object if n is negative.
	Read(ctx context.Context, key string, off, n int64, expected *objstore.Version) ([]byte, objstore.Version, error)
	Stat(ctx context.Context, key string) (size int64, v objstore.Version, err error)
	Write(ctx context.Context, key string, body objstore.Pieces, expected *objstore.Version) (objstore.Version, error)
	Delete(ctx context.Context, key string) error
	// Classify extracts the store's response from an error, which may be nil.
	Classify(err error) Response
}

// Response describes a failed request.
type Response struct {
	Status int    // HTTP status, or 0 if there was no response
	Text   string // if set, replaces a verbose client error
	Advice string // how the user can fix a permanent failure; empty if a retry may help
}

// Bucket implements objstore.Bucket except for List, Limits and Close. Drivers embed it.
type Bucket struct {
	name   string
	prefix string
	client Client
	// foreign is set if any key is valid. Unlike a file system, the store gives no name a special meaning.
	foreign bool
}

// New returns the part of a bucket under a prefix. The name is for errors: "GCS bucket logs".
func New(name, prefix string, c Client) *Bucket {
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return &Bucket{name: name, prefix: prefix, client: c}
}

// Prefix returns the prefix of all keys in the store. It is empty or ends in a slash.
func (b *Bucket) Prefix() string { return b.prefix }

// AllowForeignKeys implements objstore.ForeignKeys.
func (b *Bucket) AllowForeignKeys() { b.foreign = true }

// Lists reports whether a listing includes an object of the given size.
func (b *Bucket) Lists(key string, size int64) bool {
	isFolderMarker := key == "" || (size == 0 && strings.HasSuffix(key, "/"))
	return !isFolderMarker && (b.foreign || objstore.CheckKey(key) == nil)
}

func (b *Bucket) key(ctx context.Context, key string) (string, error) {
	if err := objstore.CheckKey(key); err != nil && (!b.foreign || key == "") {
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
	body, version, err := b.client.Read(ctx, k, 0, -1, nil)
	if err != nil {
		return nil, "", Explain(b, "read "+key, err)
	}
	return body, version, nil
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
	size, v, err = b.client.Stat(ctx, k)
	if err != nil {
		return 0, "", Explain(b, "read "+key, err)
	}
	return size, v, nil
}

// getRange reads a range of an object. If expected is not nil, the object must be at that version.
// Both the store and this function check it, because some stores ignore If-Match on reads.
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
	if n == 0 || (expected != nil && *expected == objstore.Absent) { // HTTP has no request for either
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
	// A replaced object may be shorter than the range, which the store then reports instead of the
	// version. Callers must see ErrPrecondition in both cases.
	body, v, err := b.client.Read(ctx, k, off, n, expected)
	switch status := b.client.Classify(err).Status; {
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
		return nil, Explain(b, "read "+key, err)
	case expected != nil && v != *expected:
		return nil, replaced
	case int64(len(body)) != n:
		return nil, short(fmt.Sprintf(", got %d", len(body)))
	}
	return body, nil
}

// Put implements objstore.Bucket.
func (b *Bucket) Put(ctx context.Context, key string, body []byte) error {
	return b.PutPieces(ctx, key, objstore.Pieces{body})
}

// PutPieces implements objstore.PieceWriter.
func (b *Bucket) PutPieces(ctx context.Context, key string, body objstore.Pieces) error {
	k, err := b.key(ctx, key)
	if err != nil {
		return err
	}
	if _, err := b.client.Write(ctx, k, body, nil); err != nil {
		return Explain(b, "write "+key, err)
	}
	return nil
}

// PutIf implements objstore.Bucket.
func (b *Bucket) PutIf(
	ctx context.Context, key string, body []byte, expected objstore.Version,
) (objstore.Version, error) {
	return b.PutPiecesIf(ctx, key, objstore.Pieces{body}, expected)
}

// PutPiecesIf implements objstore.PieceWriter.
func (b *Bucket) PutPiecesIf(
	ctx context.Context, key string, body objstore.Pieces, expected objstore.Version,
) (objstore.Version, error) {
	k, err := b.key(ctx, key)
	if err != nil {
		return "", err
	}
	// Never retry: if the first attempt succeeded but its response was lost, the retry would fail
	// its precondition and hide the success.
	ctx, cancel := context.WithTimeout(ctx, CASTimeout)
	defer cancel()
	v, err := b.client.Write(ctx, k, body, &expected)
	if err == nil {
		return v, nil
	}
	switch a := b.client.Classify(err); {
	case a.Status == http.StatusPreconditionFailed:
		return "", fmt.Errorf("write %s: %w", key, objstore.ErrPrecondition)
	case a.Status == http.StatusNotFound && a.Advice == "" && expected != objstore.Absent:
		return "", fmt.Errorf("write %s: it does not exist: %w", key, objstore.ErrPrecondition)
	case a.Advice != "":
		return "", Explain(b, "write "+key, err)
	case a.Status == http.StatusConflict:
		return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrConflict, b.brief(err))
	}
	return "", fmt.Errorf("write %s: %w: %w", key, objstore.ErrAmbiguous, b.brief(err))
}

// Delete implements objstore.Bucket.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	k, err := b.key(ctx, key)
	if err != nil {
		return err
	}
	err = b.client.Delete(ctx, k)
	if a := b.client.Classify(err); err != nil && (a.Status != http.StatusNotFound || a.Advice != "") {
		return Explain(b, "delete "+key, err)
	}
	return nil
}

// Explain wraps a client error with the operation, its kind and advice for the user.
func Explain(b *Bucket, doing string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", doing, err)
	}
	switch a := b.client.Classify(err); {
	case a.Advice != "":
		return base.WithKind(base.Invalid, fmt.Errorf("%s in %s: %w: %s", doing, b.name, b.brief(err), a.Advice))
	case a.Status == http.StatusNotFound:
		return fmt.Errorf("%s: %w", doing, objstore.ErrNotFound)
	}
	return base.WithKind(base.Retry, fmt.Errorf("%s in %s: %w", doing, b.name, b.brief(err)))
}

// brief returns a short form of an error.
func (b *Bucket) brief(err error) error {
	if text := b.client.Classify(err).Text; text != "" {
		return errors.New(text)
	}
	// A decoder that reads an object would take a closed connection for the end of its input.
	if errors.Is(err, io.EOF) {
		return errors.New(err.Error())
	}
	return err
}
