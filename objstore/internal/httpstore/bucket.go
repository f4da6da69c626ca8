package httpstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// Config describes a bucket.
type Config struct {
	Name string // for errors: "GCS bucket logs"
	// Address identifies the bucket among those of all stores. If it is empty, the bucket learns alone.
	Address   string
	Prefix    string // of all keys
	Driver    Driver
	Transport *Transport // through which the driver sends its requests
	// WriteInterval is the store's documented shortest time between two writes of a key, or 0.
	WriteInterval time.Duration
}

// Bucket implements objstore.Bucket except for Close. Drivers embed it.
type Bucket struct {
	name      string
	prefix    string
	driver    Driver
	transport *Transport
	*experience
	// foreign is set if any key is valid. Unlike a file system, the store gives no name a special meaning.
	foreign bool
}

// experience is what a process has learned about a bucket.
type experience struct {
	timing timing
	pacer  pacer
}

// experiences outlive their Buckets, by Config.Address. Sinks and functions open a bucket for a few requests,
// and would otherwise never find the deadline that a slow store needs.
var experiences sync.Map // of *experience

func experienceOf(c Config) *experience {
	fresh := &experience{pacer: pacer{known: c.WriteInterval}}
	if c.Address == "" {
		return fresh
	}
	shared, _ := experiences.LoadOrStore(c.Address, fresh)
	return shared.(*experience)
}

// New returns the part of a bucket under a prefix.
func New(c Config) *Bucket {
	prefix := strings.Trim(c.Prefix, "/")
	if prefix != "" {
		prefix += "/"
	}
	return &Bucket{
		name:       c.Name,
		prefix:     prefix,
		driver:     c.Driver,
		transport:  c.Transport,
		experience: experienceOf(c),
	}
}

// Limits implements objstore.Bucket.
func (b *Bucket) Limits() objstore.Limits {
	return objstore.Limits{WriteInterval: b.pacer.interval(), Remote: true}
}

// Time implements objstore.Timekeeper.
func (b *Bucket) Time() (time.Time, bool) { return b.transport.time() }

// Prefix returns the prefix of all keys in the store. It is empty or ends in a slash.
func (b *Bucket) Prefix() string { return b.prefix }

// AllowForeignKeys implements objstore.ForeignKeys.
func (b *Bucket) AllowForeignKeys() { b.foreign = true }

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
	body, version, err := b.read(ctx, k, 0, -1, nil)
	if err != nil {
		return nil, "", b.explain("read "+key, err)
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
	c, err := send(ctx, b, request{kind: reading, hedge: true}, func(ctx context.Context) (c content, err error) {
		c.size, c.version, err = b.driver.Stat(ctx, k)
		return c, err
	})
	if err != nil {
		return 0, "", b.explain("read "+key, err)
	}
	return c.size, c.version, nil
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
	body, v, err := b.read(ctx, k, off, n, expected)
	switch status := b.driver.Classify(err).Status; {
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
		return nil, b.explain("read "+key, err)
	case expected != nil && v != *expected:
		return nil, replaced
	case int64(len(body)) > n:
		return nil, base.WithKind(base.Invalid, fmt.Errorf(
			"read %s in %s: the store, or a proxy before it, ignores the Range header", key, b.name))
	case int64(len(body)) != n:
		return nil, short(fmt.Sprintf(", got %d", len(body)))
	}
	return body, nil
}

// content is the result of a read.
type content struct {
	body    []byte
	size    int64 // of the object; set by Stat only
	version objstore.Version
}

func (b *Bucket) read(
	ctx context.Context, key string, off, n int64, expected *objstore.Version,
) ([]byte, objstore.Version, error) {
	r := request{kind: reading, bytes: max(0, n), hedge: true}
	c, err := send(ctx, b, r, func(ctx context.Context) (c content, err error) {
		c.body, c.version, err = b.driver.Read(ctx, key, off, n, expected)
		return c, err
	})
	return c.body, c.version, err
}

// explain wraps a client error with the operation, its kind and advice for the user.
func (b *Bucket) explain(doing string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", doing, err)
	}
	switch a := b.driver.Classify(err); {
	case a.Advice != "":
		return base.WithKind(base.Invalid, fmt.Errorf("%s in %s: %w: %s", doing, b.name, b.brief(err), a.Advice))
	case a.Status == http.StatusNotFound:
		return fmt.Errorf("%s: %w", doing, objstore.ErrNotFound)
	}
	return base.WithKind(base.Retry, fmt.Errorf("%s in %s: %w", doing, b.name, b.brief(err)))
}

// brief returns a short form of an error.
func (b *Bucket) brief(err error) error {
	if text := b.driver.Classify(err).Text; text != "" {
		return errors.New(text)
	}
	// A decoder that reads an object would take a closed connection for the end of its input.
	if errors.Is(err, io.EOF) {
		return errors.New(err.Error())
	}
	return err
}
