// Package s3 implements a bucket in AWS S3 and compatible stores, such as MinIO, R2 and Ceph.
// Conditional writes use If-None-Match and If-Match; objstore.Probe detects stores that ignore
// them.
//
// Versions are ETags. An ETag may be a hash of the content, so two writes of the same bytes may
// have the same version: a caller that relies on versions must make each body unique.
//
// Reads, unconditional writes and deletes are retried. A conditional write is retried only if the
// store throttles: an attempt that seems to have failed may have taken effect, which the caller
// finds out by reading the object back. A large unconditional write is a multipart upload.
package s3

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/awsauth"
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
}

// Bucket is an S3 bucket, optionally restricted to a prefix.
type Bucket struct {
	*httpstore.Bucket
	driver *driver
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
	if s3utils.IsS3ExpressBucket(o.Bucket) {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open S3 bucket %s: directory buckets (S3 Express) are "+
			"not supported, because they list keys in no order; use a general purpose bucket", o.Bucket))
	}
	d := &driver{name: o.Bucket}
	if o.Credentials == nil {
		session, err := awsauth.Load(context.Background())
		if err != nil {
			return nil, fmt.Errorf("open S3 bucket %s: %w", o.Bucket, err)
		}
		d.chain = newDefaultChain(session)
		o.Credentials = credentials.New(d.chain)
	}
	transport := new(httpstore.Transport)
	opt := &minio.Options{
		Creds:      o.Credentials,
		Secure:     secure,
		Transport:  listingCheck{transport},
		Region:     o.Region,
		MaxRetries: 1, // counts the first attempt
	}
	if o.PathStyle {
		opt.BucketLookup = minio.BucketLookupPath
	}
	if d.core, err = minio.NewCore(host, opt); err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open S3 bucket %s: %w", o.Bucket, err))
	}
	config := httpstore.Config{
		Name:      "S3 bucket " + o.Bucket,
		Address:   "s3 " + host + " " + o.Bucket,
		Prefix:    o.Prefix,
		Driver:    d,
		Transport: transport,
	}
	return &Bucket{httpstore.New(config), d}, nil
}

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

// Create creates the bucket, unless it exists.
func (b *Bucket) Create(ctx context.Context) error {
	return httpstore.Do(ctx, b.Bucket, "create the bucket", func(ctx context.Context) error {
		there, err := b.driver.core.BucketExists(ctx, b.driver.name)
		if err != nil || there {
			return err
		}
		err = b.driver.core.MakeBucket(ctx, b.driver.name, minio.MakeBucketOptions{})
		if minio.ToErrorResponse(err).Code == minio.BucketAlreadyOwnedByYou {
			return nil
		}
		return err
	})
}

// Close implements objstore.Bucket. The connections belong to the process, and stay open.
func (b *Bucket) Close() error { return nil }
