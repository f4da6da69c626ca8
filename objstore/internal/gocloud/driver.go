// Package gocloud implements httpstore.Driver on gocloud.dev/blob, for the gcs and azure drivers. A
// driver supplies the connection, error classification and conditional requests.
//
// The retries of the store's client must be disabled, so that it never repeats a conditional write.
// Google's client still resumes interrupted reads, which is harmless.
package gocloud

import (
	"context"
	"errors"
	"fmt"
	"io"

	"gocloud.dev/blob"

	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// ContentType is the content type of every object. The store need not know the format.
const ContentType = "application/octet-stream"

// Store is the part of a driver that differs between stores.
type Store interface {
	// Version returns the version of the object that is being read.
	Version(*blob.Reader) objstore.Version
	// VersionOf returns the version in an object's attributes.
	VersionOf(*blob.Attributes) objstore.Version
	// ReadIf returns options that make a read fail with status 412 unless the object is at the
	// expected version.
	ReadIf(expected objstore.Version) (*blob.ReaderOptions, error)
	// Write writes a whole object with one request and returns its new version. If expected is not
	// nil, the object must be at that version.
	Write(ctx context.Context, key string, body *io.SectionReader, expected *objstore.Version) (objstore.Version, error)
	// Classify extracts the store's response from an error.
	Classify(err error) httpstore.Response
	// ListFrom sets a listing's start key, if supported. as exposes the client's own request type.
	ListFrom(as func(any) bool, key string)
}

// Driver implements httpstore.Driver.
type Driver struct {
	Store
	Blobs *blob.Bucket
}

// Read implements httpstore.Driver.
func (d Driver) Read(
	ctx context.Context, key string, off, n int64, expected *objstore.Version,
) (_ []byte, _ objstore.Version, err error) {
	var opt *blob.ReaderOptions
	if expected != nil {
		if opt, err = d.ReadIf(*expected); err != nil {
			return nil, "", err
		}
	}
	r, err := d.Blobs.NewRangeReader(ctx, key, off, n, opt)
	if err != nil {
		return nil, "", err
	}
	if r.Size() < 0 { // the store decompresses it on the fly
		return nil, "", errors.Join(errors.New("the object has a content encoding, so its size is not known"), r.Close())
	}
	want := max(r.Size()-off, 0) // Size covers the whole object
	if n >= 0 {
		want = min(want, n)
	}
	body, v := make([]byte, want), d.Version(r)
	_, err = io.ReadFull(r, body)
	return body, v, errors.Join(err, r.Close())
}

// Stat implements httpstore.Driver.
func (d Driver) Stat(ctx context.Context, key string) (int64, objstore.Version, error) {
	a, err := d.Blobs.Attributes(ctx, key)
	if err != nil {
		return 0, "", err
	}
	return a.Size, d.VersionOf(a), nil
}

// Delete implements httpstore.Driver.
func (d Driver) Delete(ctx context.Context, key string) error { return d.Blobs.Delete(ctx, key) }

// List implements httpstore.Driver.
func (d Driver) List(ctx context.Context, prefix, from, token string) (httpstore.Page, error) {
	opt := &blob.ListOptions{Prefix: prefix}
	if from != "" {
		opt.BeforeList = func(as func(any) bool) error {
			d.ListFrom(as, from)
			return nil
		}
	}
	at := []byte(token)
	if token == "" {
		at = blob.FirstPageToken
	}
	objects, next, err := d.Blobs.ListPage(ctx, at, httpstore.PageSize, opt)
	page := httpstore.Page{Next: string(next)}
	for _, o := range objects {
		tag := fmt.Sprintf("%x", o.MD5)
		page.Objects = append(page.Objects, objstore.Object{Key: o.Key, Size: o.Size, Modified: o.ModTime, Tag: tag})
	}
	return page, err
}
