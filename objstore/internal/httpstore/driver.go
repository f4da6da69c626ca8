package httpstore

import (
	"context"
	"io"
	"net/http"

	"github.com/sabot-stream/sabot/objstore"
)

// Driver speaks the protocol of one store. It sends its requests through the bucket's Transport, with the
// context of the call, and never retries. Keys include the prefix, and a non-nil expected version is a
// precondition. All methods may be called concurrently.
type Driver interface {
	// Read returns up to n bytes at off, or the whole object if n is negative.
	Read(ctx context.Context, key string, off, n int64, expected *objstore.Version) ([]byte, objstore.Version, error)
	Stat(ctx context.Context, key string) (size int64, v objstore.Version, err error)
	// Write writes a whole object with one request.
	Write(ctx context.Context, key string, body *io.SectionReader, expected *objstore.Version) (objstore.Version, error)
	Delete(ctx context.Context, key string) error
	// List returns a page of the objects with a prefix. It may skip keys that are less than from. token
	// is empty for the first page.
	List(ctx context.Context, prefix, from, token string) (Page, error)
	// Classify extracts the store's response from an error, which may be nil.
	Classify(err error) Response
}

// PageSize is the number of objects that a Driver requests for one page.
const PageSize = 1000

// Page is a part of a listing.
type Page struct {
	Objects []objstore.Object
	Next    string // token of the next page; empty after the last
}

// PartWriter is a Driver that can upload an object in parts. The object appears when the upload is
// completed. Parts are numbered from 0, and all but the last have the same size.
type PartWriter interface {
	BeginUpload(ctx context.Context, key string) (upload string, err error)
	WritePart(ctx context.Context, key, upload string, part int, body *io.SectionReader) (receipt string, err error)
	CompleteUpload(ctx context.Context, key, upload string, receipts []string) error
	// AbortUpload frees the parts of an upload that will not be completed.
	AbortUpload(ctx context.Context, key, upload string) error
}

// Response describes a failed request.
type Response struct {
	Status int    // HTTP status, or 0 if there was no response
	Text   string // if set, replaces a verbose client error
	Advice string // how the user can fix a permanent failure; empty if a retry may help
}

// isTransient reports whether a retry may succeed.
func (r Response) isTransient() bool {
	const clientClosed = 499 // sent by nginx
	switch r.Status {
	case 0, http.StatusRequestTimeout, http.StatusTooManyRequests, clientClosed:
		return r.Advice == ""
	}
	return r.Advice == "" && r.Status >= http.StatusInternalServerError
}

// isThrottling reports whether an HTTP status asks the client to slow down.
func isThrottling(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
}
