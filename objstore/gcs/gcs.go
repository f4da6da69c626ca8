// Package gcs implements a bucket in Google Cloud Storage. To use it, pass Scheme to run.Main. It
// is not built into every program, because its dependencies are large.
//
// Versions are object generations, which are never reused. Every object is written with a single
// request. Google allows about one write per second of the same object, so commits are at least a
// second apart.
package gcs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"cloud.google.com/go/storage"
	"gocloud.dev/blob"
	"gocloud.dev/blob/gcsblob"
	"gocloud.dev/gcp"
	"golang.org/x/oauth2"
	"google.golang.org/api/option"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/redirect"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/internal/gocloud"
	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// Options configure a bucket.
type Options struct {
	Bucket string // name of the bucket
	Prefix string // prefix of all keys, without a trailing slash
	// Endpoint is the URL of an emulator, which is accessed anonymously. If it is empty, the bucket
	// is accessed at Google with the application default credentials.
	Endpoint string
}

// writeInterval is GCS's rate limit for writes to one object.
const writeInterval = time.Second

// Scheme opens gs://bucket/prefix.
func Scheme() objstore.Scheme {
	return objstore.Scheme{Name: "gs", Form: "gs://bucket/prefix", Params: []string{"endpoint"}, Open: openLocation}
}

func openLocation(ctx context.Context, at objstore.Location) (objstore.Bucket, error) {
	b, err := Open(ctx, Options{Bucket: at.Name, Prefix: at.Prefix, Endpoint: at.Params.Get("endpoint")})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Bucket is a GCS bucket, optionally restricted to a prefix.
type Bucket struct {
	*httpstore.Bucket
	blobs  *blob.Bucket
	handle *storage.BucketHandle
	name   string
}

// Open returns a bucket. It looks for credentials but sends no request to the store.
func Open(ctx context.Context, o Options) (*Bucket, error) {
	failed := func(err error) (*Bucket, error) {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open GCS bucket %s: %w", o.Bucket, err))
	}
	if o.Bucket == "" {
		return failed(errors.New("the URL has no bucket name; use gs://bucket/prefix"))
	}
	transport := new(httpstore.Transport)
	client, options, err := o.connect(ctx, transport)
	if err != nil {
		return failed(err)
	}
	client.CheckRedirect = redirect.Check // the transport sends the token to any host
	blobs, err := gcsblob.OpenBucket(ctx, client, o.Bucket, &gcsblob.Options{ClientOptions: options})
	if err != nil {
		return failed(err)
	}
	var c *storage.Client
	if !blobs.As(&c) {
		return failed(errors.Join(errors.New("gocloud.dev does not expose its client"), blobs.Close()))
	}
	c.SetRetry(storage.WithPolicy(storage.RetryNever)) // package httpstore does the retries
	config := httpstore.Config{
		Name:      "GCS bucket " + o.Bucket,
		Address:   "gs " + o.Endpoint + " " + o.Bucket,
		Prefix:    o.Prefix,
		Driver:    gocloud.Driver{Store: store{blobs}, Blobs: blobs},
		Transport: transport,
	}
	if o.Endpoint == "" { // emulators have no limit
		config.WriteInterval = writeInterval
	}
	return &Bucket{Bucket: httpstore.New(config), blobs: blobs, handle: c.Bucket(o.Bucket), name: o.Bucket}, nil
}

// connect returns a client with credentials, or an anonymous one for an emulator.
func (o Options) connect(
	ctx context.Context, transport http.RoundTripper,
) (*gcp.HTTPClient, []option.ClientOption, error) {
	// Use the JSON API for reads too: by default they go through the XML API, at another path,
	// which emulators may not support.
	options := []option.ClientOption{storage.WithJSONReads()}
	if o.Endpoint != "" {
		u, err := url.Parse(o.Endpoint)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") ||
			strings.Trim(u.Path, "/") != "" {
			return nil, nil, fmt.Errorf("endpoint %q: write it as http://host:port or https://host", o.Endpoint)
		}
		return gcp.NewAnonymousHTTPClient(transport), append(options,
			option.WithEndpoint(u.Scheme+"://"+u.Host+"/storage/v1/")), nil
	}
	// The credentials keep the context for later token requests, so it must not end with this call.
	ctx = context.WithValue(context.WithoutCancel(ctx), oauth2.HTTPClient, &http.Client{Transport: silence.Transport{}})
	credentials, err := gcp.DefaultCredentials(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf(
			"%w: set GOOGLE_APPLICATION_CREDENTIALS, or run gcloud auth application-default login", err)
	}
	client, err := gcp.NewHTTPClient(transport, gcp.CredentialsTokenSource(credentials))
	return client, options, err
}

// Close implements objstore.Bucket.
func (b *Bucket) Close() error { return b.blobs.Close() }

// Create creates the bucket in the project GOOGLE_CLOUD_PROJECT, unless it exists.
func (b *Bucket) Create(ctx context.Context) error {
	there := true
	err := httpstore.Do(ctx, b.Bucket, "look for the bucket", func(ctx context.Context) error {
		_, err := b.handle.Attrs(ctx)
		if errors.Is(err, storage.ErrBucketNotExist) {
			there, err = false, nil
		}
		return err
	})
	if err != nil || there {
		return err
	}
	project := os.Getenv("GOOGLE_CLOUD_PROJECT")
	if project == "" {
		return base.WithKind(base.Invalid,
			fmt.Errorf("create GCS bucket %s: set GOOGLE_CLOUD_PROJECT to the project that should own it", b.name))
	}
	return httpstore.Do(ctx, b.Bucket, "create the bucket", func(ctx context.Context) error {
		return b.handle.Create(ctx, project, nil)
	})
}

// store implements gocloud.Store for GCS.
type store struct{ blobs *blob.Bucket }

// Version implements gocloud.Store. Only the underlying GCS reader exposes the generation.
func (store) Version(r *blob.Reader) objstore.Version {
	var raw *storage.Reader
	if !r.As(&raw) {
		return objstore.Absent
	}
	return versionOf(raw.Attrs.Generation)
}

// VersionOf implements gocloud.Store.
func (store) VersionOf(a *blob.Attributes) objstore.Version {
	var raw storage.ObjectAttrs
	if !a.As(&raw) {
		return objstore.Absent
	}
	return versionOf(raw.Generation)
}

// ReadIf implements gocloud.Store.
func (store) ReadIf(expected objstore.Version) (*blob.ReaderOptions, error) {
	only, err := conditions(expected)
	if err != nil {
		return nil, err
	}
	return &blob.ReaderOptions{BeforeRead: func(as func(any) bool) error {
		var object **storage.ObjectHandle
		if !as(&object) {
			return errors.New("gocloud.dev does not expose its object")
		}
		*object = (*object).If(only)
		return nil
	}}, nil
}

func versionOf(generation int64) objstore.Version {
	return objstore.Version(strconv.FormatInt(generation, 10))
}

// Write implements gocloud.Store. Package blob has no generation preconditions and does not return
// the new generation, so Write uses the underlying GCS writer.
func (s store) Write(
	ctx context.Context, key string, body *io.SectionReader, expected *objstore.Version,
) (objstore.Version, error) {
	var writer *storage.Writer
	before := func(as func(any) bool) error {
		var object **storage.ObjectHandle
		if !as(&object) {
			return errors.New("gocloud.dev does not expose its object")
		}
		if expected != nil {
			only, err := conditions(*expected)
			if err != nil {
				return err
			}
			*object = (*object).If(only)
		}
		if !as(&writer) {
			return errors.New("gocloud.dev does not expose its writer")
		}
		writer.ChunkSize = 0 // a single request: the client would retry the parts of a chunked upload
		return nil
	}
	err := s.blobs.Upload(ctx, key, body, &blob.WriterOptions{ContentType: gocloud.ContentType, BeforeWrite: before})
	if err != nil {
		return objstore.Absent, err
	}
	return versionOf(writer.Attrs().Generation), nil
}

// conditions converts a version to preconditions. It fails if the version is not a generation.
func conditions(expected objstore.Version) (storage.Conditions, error) {
	if expected == objstore.Absent {
		return storage.Conditions{DoesNotExist: true}, nil
	}
	generation, err := strconv.ParseInt(string(expected), 10, 64)
	if err != nil || generation <= 0 {
		return storage.Conditions{}, fmt.Errorf("version %q is not a generation: %w", expected, errNoGeneration)
	}
	return storage.Conditions{GenerationMatch: generation}, nil
}

// errNoGeneration reports a version that GCS cannot have returned. No request is sent.
var errNoGeneration = errors.New("invalid version")

// ListFrom implements gocloud.Store.
func (store) ListFrom(as func(any) bool, key string) {
	var q *storage.Query
	if as(&q) {
		q.StartOffset = key
	}
}
