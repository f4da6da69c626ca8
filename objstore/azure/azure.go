// Package azure implements a bucket in Azure Blob Storage, where buckets are called containers. To
// use it, pass Scheme to run.Main. It is not built into every program, because its dependencies are
// large.
//
// Versions are ETags, which are never reused. Objects are block blobs. A large unconditional write
// stages its blocks in parallel.
//
// Credentials are found as in package gocloud.dev/blob/azureblob, in this order:
// AZURE_STORAGE_ACCOUNT with AZURE_STORAGE_KEY; AZURE_STORAGE_SAS_TOKEN;
// AZURE_STORAGE_CONNECTION_STRING; and the sources of azidentity.NewDefaultAzureCredential, such as
// AZURE_CLIENT_ID, a workload or managed identity, or the login of the Azure command line.
package azure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	azureblobs "github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob"
	"gocloud.dev/blob/azureblob"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/internal/gocloud"
	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// Options configure a bucket.
type Options struct {
	Container string // name of the container
	Prefix    string // prefix of all keys, without a trailing slash
	Account   string // empty: AZURE_STORAGE_ACCOUNT
	// Endpoint is the URL of the account on an emulator, such as
	// http://127.0.0.1:10000/devstoreaccount1. If it is empty, the URL follows from the account.
	Endpoint string
}

// Scheme opens azblob://container/prefix.
func Scheme() objstore.Scheme {
	return objstore.Scheme{
		Name:   "azblob",
		Form:   "azblob://container/prefix",
		Params: []string{"account", "endpoint"},
		Open:   openLocation,
	}
}

func openLocation(ctx context.Context, at objstore.Location) (objstore.Bucket, error) {
	b, err := Open(ctx, Options{
		Container: at.Name,
		Prefix:    at.Prefix,
		Account:   at.Params.Get("account"),
		Endpoint:  at.Params.Get("endpoint"),
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Bucket is a container, optionally restricted to a prefix.
type Bucket struct {
	*httpstore.Bucket
	blobs     *blob.Bucket
	container *container.Client
}

// Open returns a bucket. It sends no request.
func Open(ctx context.Context, o Options) (*Bucket, error) {
	failed := func(err error) (*Bucket, error) {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("open Azure container %s: %w", o.Container, err))
	}
	if o.Container == "" {
		return failed(errors.New("the URL has no bucket name; use azblob://container/prefix"))
	}
	at, err := o.service()
	if err != nil {
		return failed(err)
	}
	transport := new(httpstore.Transport)
	client, err := connect(at, o.Container, transport)
	if err != nil {
		return failed(err)
	}
	blobs, err := azureblob.OpenBucket(ctx, client, nil)
	if err != nil {
		return failed(err)
	}
	bucket := httpstore.New(httpstore.Config{
		Name:      "Azure container " + o.Container,
		Address:   "azblob " + string(at) + " " + o.Container,
		Prefix:    o.Prefix,
		Driver:    driver{gocloud.Driver{Store: store{client}, Blobs: blobs}, store{client}.blob},
		Transport: transport,
	})
	return &Bucket{Bucket: bucket, blobs: blobs, container: client}, nil
}

// service returns the URL of the account.
func (o Options) service() (azureblob.ServiceURL, error) {
	env := azureblob.NewDefaultServiceURLOptions()
	// A SAS token or a connection string must not be combined with an account in the URL: a token
	// would be sent to any host that the URL names, and a connection string already names its own.
	byKey := os.Getenv("AZURE_STORAGE_ACCOUNT") != "" && os.Getenv("AZURE_STORAGE_KEY") != ""
	if !byKey && o.Account+o.Endpoint != "" {
		for _, name := range []string{"AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_CONNECTION_STRING",
			"AZURE_STORAGEBLOB_CONNECTIONSTRING"} {
			if os.Getenv(name) != "" {
				return "", fmt.Errorf("%s already selects an account: leave account and endpoint out of the URL, or "+
					"unset it", name)
			}
		}
	}
	if o.Endpoint != "" {
		u, err := url.Parse(o.Endpoint)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") || u.RawQuery != "" {
			return "", fmt.Errorf("endpoint %q: write it as http://host:port/account or https://host", o.Endpoint)
		}
		return azureblob.ServiceURL(strings.TrimSuffix(o.Endpoint, "/")), nil
	}
	env.AccountName = cmp.Or(o.Account, env.AccountName)
	if env.AccountName == "" {
		return "", errors.New(
			"no storage account is set; set AZURE_STORAGE_ACCOUNT, or append ?account=NAME to the URL")
	}
	return azureblob.NewServiceURL(env)
}

// Close implements objstore.Bucket.
func (b *Bucket) Close() error { return b.blobs.Close() }

// Create creates the container, unless it exists.
func (b *Bucket) Create(ctx context.Context) error {
	return httpstore.Do(ctx, b.Bucket, "create the container", func(ctx context.Context) error {
		_, err := b.container.Create(ctx, nil)
		if bloberror.HasCode(err, bloberror.ContainerAlreadyExists) {
			return nil
		}
		return err
	})
}

// store implements gocloud.Store for Azure.
type store struct{ container *container.Client }

// Version implements gocloud.Store. Only the underlying Azure response exposes the ETag.
func (store) Version(r *blob.Reader) objstore.Version {
	var raw azureblobs.DownloadStreamResponse
	if !r.As(&raw) || raw.ETag == nil {
		return objstore.Absent
	}
	return objstore.Version(*raw.ETag)
}

// VersionOf implements gocloud.Store.
func (store) VersionOf(a *blob.Attributes) objstore.Version { return objstore.Version(a.ETag) }

// ReadIf implements gocloud.Store.
func (store) ReadIf(expected objstore.Version) (*blob.ReaderOptions, error) {
	return &blob.ReaderOptions{BeforeRead: func(as func(any) bool) error {
		var o *azureblobs.DownloadStreamOptions
		if !as(&o) {
			return errors.New("gocloud.dev does not expose its options")
		}
		o.AccessConditions = &azureblobs.AccessConditions{ModifiedAccessConditions: conditions(expected)}
		return nil
	}}, nil
}

// Write implements gocloud.Store. It uses the Azure client directly, because the writer of package
// azureblob drops the response with the new ETag. That writer also copies the body into memory that
// it unmaps as soon as a response arrives. If this happens while the body is still being sent, the
// process crashes.
func (s store) Write(
	ctx context.Context, key string, body *io.SectionReader, expected *objstore.Version,
) (objstore.Version, error) {
	kind := gocloud.ContentType
	o := &blockblob.UploadOptions{HTTPHeaders: &azureblobs.HTTPHeaders{BlobContentType: &kind}}
	if expected != nil {
		o.AccessConditions = &azureblobs.AccessConditions{ModifiedAccessConditions: conditions(*expected)}
	}
	r, err := s.blob(key).Upload(ctx, streaming.NopCloser(body), o)
	if err != nil {
		return objstore.Absent, err
	}
	if r.ETag == nil {
		return objstore.Absent, errors.New("the store did not return the version that it wrote")
	}
	return objstore.Version(*r.ETag), nil
}

func (s store) blob(key string) *blockblob.Client {
	return s.container.NewBlockBlobClient(escaped.Replace(key))
}

// escaped mirrors how package azureblob escapes blob names, for the characters that keys may
// contain.
var escaped = strings.NewReplacer(`"`, "__0x22__", "#", "__0x23__", "%", "__0x25__", "?", "__0x3f__")

// conditions returns the conditions for a blob at the expected version.
func conditions(expected objstore.Version) *azureblobs.ModifiedAccessConditions {
	tag := azcore.ETagAny
	if expected == objstore.Absent {
		return &azureblobs.ModifiedAccessConditions{IfNoneMatch: &tag}
	}
	tag = azcore.ETag(expected)
	return &azureblobs.ModifiedAccessConditions{IfMatch: &tag}
}

// ListFrom implements gocloud.Store. Azure cannot begin a listing at a key.
func (store) ListFrom(func(any) bool, string) {}
