package file

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// smallBytes is the size up to which a fingerprint or a schema is taken from a download of the
	// whole object, which its reader then finds in the cache. Of a larger object, only the ends are
	// downloaded.
	smallBytes = 1 << 20
	// firstReadBytes is the size of a reader's first request. It covers all of a smaller object.
	firstReadBytes = 4 << 20
	// footerBytes is the size of the first request for a larger Parquet file.
	footerBytes = 256 << 10
)

// objectInput is one version of an object. All of its requests are conditional.
type objectInput struct {
	io.ReadSeeker
	*remotefile.File
	opened version
}

func (o *objectInput) stamp() version { return o.opened }

func (o *objectInput) changed() error {
	if isMoved(o.Err()) {
		return o.Err()
	}
	return nil
}

func (o *objectInput) Close() error {
	o.File.Close()
	return nil
}

func isMoved(err error) bool { return errors.As(err, new(*movedError)) }

// remoteFileOf returns the file behind an input, or nil if the input is local.
func remoteFileOf(in input) *remotefile.File {
	if o, ok := in.(*objectInput); ok {
		return o.File
	}
	return nil
}

// causeOf returns the error of a failed request for an input, or else err. A decoder would report
// an outage of the bucket as a corrupt file, or as the end of the file.
func causeOf(in input, err error) error {
	if f := remoteFileOf(in); f != nil && f.Err() != nil {
		return f.Err()
	}
	return err
}

// openObject opens the expected version of an object or, if that is gone or unknown, the current
// one. All requests of the input end with ctx.
func (s Source) openObject(ctx context.Context, path string) (input, error) {
	c := s.bucket
	o, ok := c.cached(path, c.expected(path))
	if !ok {
		var err error
		o, err = s.download(ctx, path)
		if errors.Is(err, objstore.ErrNotFound) {
			return nil, sabot.WithKind(sabot.Invalid, &movedError{fmt.Errorf("no such object: %s", c.keyOf(path))})
		} else if err != nil {
			return nil, err
		}
		if o.IsWhole() || !c.reading {
			c.cache.Put(c.cacheKey(path), o)
		}
	}
	file := remotefile.New(ctx, o.Size, c.fetcher(path, o.Version), o.Parts...)
	opened := version{size: o.Size, tag: string(o.Version)}
	return &objectInput{ReadSeeker: io.NewSectionReader(file, 0, o.Size), File: file, opened: opened}, nil
}

// cached returns the cached download of the wanted version of an object.
func (c *bucketCall) cached(path string, want version) (remotefile.Object, bool) {
	o, ok := c.cache.Get(c.cacheKey(path))
	switch {
	case !ok || o.Size != want.size:
		return o, false
	case c.reading && !o.IsWhole():
		// The reader needs further requests, so Open must find out whether the version still
		// exists.
		return o, false
	case want.tag != "":
		return o, string(o.Version) == want.tag
	}
	return o, want.listed != "" && o.Listed == want.listed
}

// download returns the parts of an object that the call needs first.
func (s Source) download(ctx context.Context, path string) (o remotefile.Object, err error) {
	c := s.bucket
	key, want := c.keyOf(path), c.expected(path)
	if want.tag != "" {
		o = remotefile.Object{Size: want.size, Version: objstore.Version(want.tag), Listed: want.listed}
		if o.Parts, err = s.firstParts(ctx, path, o); !isMoved(err) {
			return o, err
		}
		want = version{} // the caller will report how the object has changed
	}
	// The tag in a listing is not a version, so the first request must return one.
	o = remotefile.Object{Listed: want.listed}
	if want.listed != "" && want.size <= smallBytes {
		err = c.request(ctx, path, func() error {
			body, v, err := c.Get(ctx, key)
			o.Size, o.Version, o.Parts = int64(len(body)), v, []remotefile.Part{{Data: body}}
			return err
		})
		return o, err
	}
	err = c.request(ctx, path, func() (err error) {
		o.Size, o.Version, err = c.Stat(ctx, key)
		return err
	})
	if err == nil {
		o.Parts, err = s.firstParts(ctx, path, o)
	}
	return o, err
}

// firstParts downloads the first parts of a known version of an object, in one round trip.
func (s Source) firstParts(ctx context.Context, path string, o remotefile.Object) ([]remotefile.Part, error) {
	c := s.bucket
	spans := []remotefile.Span{{Length: o.Size}}
	if c.reading {
		spans[0] = s.firstSpan(path, o.Size)
		if data, ok := c.upcoming.take(ctx, c.base, path, o.Version); ok {
			return []remotefile.Part{{Offset: spans[0].Offset, Data: data}}, nil
		}
	} else if o.Size > smallBytes {
		spans = []remotefile.Span{{Length: endBytes}, {Offset: o.Size - endBytes, Length: endBytes}}
	}
	parts, fetch := make([]remotefile.Part, len(spans)), c.fetcher(path, o.Version)
	return parts, concurrently(len(spans), func(i int) (err error) {
		parts[i].Offset = spans[i].Offset
		parts[i].Data, err = fetch(ctx, spans[i].Offset, spans[i].Length)
		return err
	})
}

// firstSpan returns the bytes with which the reader of an object begins.
func (s Source) firstSpan(path string, size int64) remotefile.Span {
	f, _ := formatOf(path, s.Format) // the reader reports an unknown format
	if f == Parquet && size > firstReadBytes {
		return remotefile.Span{Offset: size - footerBytes, Length: footerBytes}
	}
	return remotefile.Span{Length: min(size, firstReadBytes)}
}

// fetcher returns the function that reads a version of an object.
func (c *bucketCall) fetcher(path string, v objstore.Version) remotefile.Fetch {
	return func(ctx context.Context, offset, n int64) (data []byte, err error) {
		err = c.request(ctx, path, func() (err error) {
			data, err = c.GetRangeIf(ctx, c.keyOf(path), offset, n, v)
			return err
		})
		return data, err
	}
}

// finished frees the cached download of an object whose rows have all been read. It does nothing if
// c is nil.
func (c *bucketCall) finished(path string) {
	if c != nil {
		c.cache.Remove(c.cacheKey(path))
	}
}
