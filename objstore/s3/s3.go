// Package s3 implements a bucket in AWS S3 and compatible stores, such as MinIO, R2 and Ceph.
// Conditional writes use If-None-Match and If-Match; objstore.Probe detects stores that ignore
// them.
//
// Versions are ETags. An ETag may be a hash of the content, so two writes of the same bytes may
// have the same version: a caller that relies on versions must make each body unique. Every object
// is written with a single PUT, never in parts, since stores differ in their guarantees for
// multipart uploads.
//
// Reads, unconditional writes and deletes are retried. A conditional write is sent only once: an
// attempt that seems to have failed may have taken effect, which the caller finds out by reading
// the object back.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/sabot-stream/sabot/internal/arrow/uncleared"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/awsauth"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// Options configure a bucket.
type Options struct {
	Bucket    string // name of the bucket
	Prefix    string // prefix of all keys, without a trailing slash
	Endpoint  string // URL; empty: AWS, in the region
	Region    string // empty: us-east-1
	PathStyle bool   // use URLs of the form endpoint/bucket/key, as most stores other than AWS require
	// If Credentials is nil, the bucket uses the AWS default chain, then MinIO's variables and
	// files. Requests are anonymous only if none of these is configured.
	Credentials *credentials.Credentials
	Transport   http.RoundTripper // nil: a transport with timeouts for connecting and for responses
}

// attempts limits how often an idempotent request is sent.
const attempts = 6

// Bucket is an S3 bucket, optionally restricted to a prefix.
type Bucket struct {
	*httpstore.Bucket
	client client
	clock  httpstore.Clock
	idle   func() // closes idle connections
}

// client implements httpstore.Client.
type client struct {
	name     string
	once     minio.Core // never retries
	retrying minio.Core
	chain    *defaultChain // nil if the caller provides the credentials
}

// Open returns a bucket. It sends no request.
func Open(o Options) (*Bucket, error) {
	host, secure, err := o.endpoint()
	if err != nil {
		return nil, err
	}
	if o.Bucket == "" {
		return nil, base.WithKind(base.Invalid,
			errors.New("open an S3 bucket: the URL has no bucket name; use s3://bucket/prefix"))
	}
	if err := s3utils.CheckValidBucketName(o.Bucket); err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open S3 bucket %s: %w", o.Bucket, err))
	}
	b := &Bucket{client: client{name: o.Bucket}, idle: func() {}}
	if o.Credentials == nil {
		session, err := awsauth.Load(context.Background())
		if err != nil {
			return nil, fmt.Errorf("open S3 bucket %s: %w", o.Bucket, err)
		}
		b.client.chain = newDefaultChain(session)
		o.Credentials = credentials.New(b.client.chain)
	}
	b.Bucket = httpstore.New("S3 bucket "+o.Bucket, o.Prefix, &b.client)
	// A caller's transport may be shared, so the bucket closes idle connections only on its own.
	if o.Transport == nil {
		t, err := transport(secure)
		if err != nil {
			return nil, err
		}
		o.Transport, b.idle = t, t.CloseIdleConnections
	}
	// minio-go configures retries per client, so conditional writes need their own client.
	for core, retries := range map[*minio.Core]int{&b.client.once: 1, &b.client.retrying: attempts} {
		opt := &minio.Options{
			Creds:      o.Credentials,
			Secure:     secure,
			Transport:  b.clock.Transport(o.Transport),
			Region:     o.Region,
			MaxRetries: retries,
		}
		if o.PathStyle {
			opt.BucketLookup = minio.BucketLookupPath
		}
		c, err := minio.NewCore(host, opt)
		if err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("open S3 bucket %s: %w", o.Bucket, err))
		}
		*core = *c
	}
	return b, nil
}

// Time implements objstore.Timekeeper.
func (b *Bucket) Time() (time.Time, bool) { return b.clock.Time() }

func (o *Options) endpoint() (host string, secure bool, err error) {
	if o.Region == "" {
		o.Region = "us-east-1"
	}
	if o.Endpoint == "" {
		return "s3." + o.Region + ".amazonaws.com", true, nil
	}
	u, err := url.Parse(o.Endpoint)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") || strings.Trim(u.Path, "/") != "" {
		return "", false, base.WithKind(base.Invalid,
			fmt.Errorf("S3 endpoint %q: write it as http://host:port or https://host", o.Endpoint))
	}
	return u.Host, u.Scheme == "https", nil
}

func transport(secure bool) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, fmt.Errorf("prepare connections to S3: %w", err)
	}
	t.ResponseHeaderTimeout = httpstore.CASTimeout
	t.MaxIdleConnsPerHost = 64
	return t, nil
}

// Read retries truncated bodies, which minio-go does not.
func (c *client) Read(
	ctx context.Context, key string, off, n int64, expected *objstore.Version,
) (_ []byte, _ objstore.Version, err error) {
	var opt minio.GetObjectOptions
	if n > 0 {
		err = opt.SetRange(off, off+n-1)
	}
	if err == nil && expected != nil {
		err = opt.SetMatchETag(string(*expected))
	}
	for try := 0; err == nil; try++ {
		var r io.ReadCloser
		var info minio.ObjectInfo
		getErr := c.chain.authorized(ctx, func() (err error) {
			r, info, _, err = c.retrying.GetObject(ctx, c.name, key, opt)
			return err
		})
		if getErr != nil {
			return nil, "", getErr // minio-go has already retried
		}
		buf := bytes.NewBuffer(uncleared.Make(int(max(info.Size, 0)) + bytes.MinRead)[:0])
		got, readErr := buf.ReadFrom(r)
		if err = errors.Join(readErr, r.Close()); err == nil && got == info.Size {
			return buf.Bytes(), objstore.Version(info.ETag), nil
		}
		err = cmp.Or(err, fmt.Errorf("%d of %d bytes: %w", got, info.Size, io.ErrUnexpectedEOF))
		if try+1 < attempts {
			err = clock.Real().Sleep(ctx, 50*time.Millisecond<<try)
		}
	}
	return nil, "", err
}

func (c *client) Stat(ctx context.Context, key string) (int64, objstore.Version, error) {
	var info minio.ObjectInfo
	err := c.chain.authorized(ctx, func() (err error) {
		info, err = c.retrying.StatObject(ctx, c.name, key, minio.StatObjectOptions{})
		return err
	})
	return info.Size, objstore.Version(info.ETag), err
}

func (c *client) Write(
	ctx context.Context, key string, pieces objstore.Pieces, expected *objstore.Version,
) (objstore.Version, error) {
	body := newBody(pieces)
	// With chunked signing, minio-go sends an empty body without Content-Length, which stores reject.
	opt := minio.PutObjectOptions{DisableMultipart: true, DisableContentSha256: body.size == 0}
	core := c.once
	switch {
	case expected == nil:
		core = c.retrying
	case *expected == objstore.Absent:
		opt.SetMatchETagExcept("*")
	default:
		opt.SetMatchETag(string(*expected))
	}
	var info minio.UploadInfo
	err := c.chain.authorized(ctx, func() (err error) {
		info, err = core.Client.PutObject(ctx, c.name, key, io.NewSectionReader(body, 0, body.size), body.size, opt)
		return err
	})
	return objstore.Version(info.ETag), err
}

func (c *client) Delete(ctx context.Context, key string) error {
	return c.chain.authorized(ctx, func() error {
		return c.retrying.RemoveObject(ctx, c.name, key, minio.RemoveObjectOptions{})
	})
}

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return b.ListFrom(ctx, prefix, "")
}

// ListFrom implements objstore.FromLister.
func (b *Bucket) ListFrom(ctx context.Context, prefix, from string) iter.Seq2[objstore.Object, error] {
	opt := minio.ListObjectsOptions{Prefix: b.Prefix() + prefix, Recursive: true}
	if from != "" {
		// StartAfter is exclusive, so start slightly before from and filter out the extra keys
		// below.
		_, last := utf8.DecodeLastRuneInString(from)
		opt.StartAfter = b.Prefix() + from[:len(from)-last]
	}
	return func(yield func(objstore.Object, error) bool) {
		if err := ctx.Err(); err != nil {
			yield(objstore.Object{}, err)
			return
		}
		rest := opt // a repeated listing continues after the last key
		err := b.client.chain.authorized(ctx, func() error {
			for o := range b.client.retrying.Client.ListObjectsIter(ctx, b.client.name, rest) {
				if o.Err != nil {
					return o.Err
				}
				rest.StartAfter = o.Key
				key := strings.TrimPrefix(o.Key, b.Prefix())
				if key < from || !b.Lists(key, o.Size) {
					continue
				}
				if !yield(objstore.Object{Key: key, Size: o.Size, Modified: o.LastModified, Tag: o.ETag}, nil) {
					return nil
				}
			}
			return ctx.Err() // a canceled listing must not pass for a complete one
		})
		if err != nil {
			yield(objstore.Object{}, httpstore.Explain(b.Bucket, "list "+prefix, err))
		}
	}
}

// Create creates the bucket, unless it exists.
func (b *Bucket) Create(ctx context.Context) error {
	there, err := b.client.retrying.BucketExists(ctx, b.client.name)
	if err == nil && !there {
		err = b.client.retrying.MakeBucket(ctx, b.client.name, minio.MakeBucketOptions{})
		if code := minio.ToErrorResponse(err).Code; code == minio.BucketAlreadyOwnedByYou {
			return nil
		}
	}
	if err != nil {
		return httpstore.Explain(b.Bucket, "create the bucket", err)
	}
	return nil
}

// Limits implements objstore.Bucket.
func (b *Bucket) Limits() objstore.Limits { return objstore.Limits{Remote: true} }

// Close implements objstore.Bucket.
func (b *Bucket) Close() error {
	b.idle()
	return nil
}
