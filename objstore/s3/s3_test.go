package s3_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/s3"
	"github.com/sabot-stream/sabot/objstore/storetest"
)

func TestConformance(t *testing.T) {
	m := miniotest.Start(t)
	m.Bucket("sabot")
	var n atomic.Int64
	storetest.Run(t, func(t *testing.T) objstore.Bucket {
		b, err := s3.Open(s3.Options{
			Bucket:      "sabot",
			Prefix:      fmt.Sprintf("part/%d", n.Add(1)),
			Endpoint:    m.Endpoint,
			PathStyle:   true,
			Credentials: credentials.NewStaticV4(miniotest.User, miniotest.Password, ""),
		})
		if err != nil {
			t.Fatal(err)
		}
		return b
	})
}

func TestPermanentErrorsGiveAdvice(t *testing.T) {
	m := miniotest.Start(t)
	m.Bucket("there")
	for name, c := range map[string]struct {
		bucket, password, says string
	}{
		"no such bucket": {"missing", miniotest.Password, "create the bucket first"},
		"wrong secret":   {"there", "wrong", "the credentials are not valid"},
	} {
		t.Run(name, func(t *testing.T) {
			b, err := s3.Open(s3.Options{
				Bucket:      c.bucket,
				Endpoint:    m.Endpoint,
				PathStyle:   true,
				Credentials: credentials.NewStaticV4(miniotest.User, c.password, ""),
			})
			if err != nil {
				t.Fatal(err)
			}
			_, putIf := b.PutIf(t.Context(), "k", nil, objstore.Absent)
			for what, err := range map[string]error{"put": b.Put(t.Context(), "k", nil), "put if": putIf} {
				if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: %v of kind %s, want %q, kind invalid", what, err, base.KindOf(err), c.says)
				}
				if err != nil && strings.Contains(err.Error(), c.password) {
					t.Errorf("%s: the error shows the secret", what)
				}
			}
		})
	}
	for _, o := range []s3.Options{{Bucket: "bucket", Endpoint: "localhost:9000"},
		{Bucket: "bucket", Endpoint: "ftp://x"}, {Endpoint: "http://x"}, {Bucket: "b"},
		{Bucket: "bucket", Endpoint: "http://x/path"}} {
		if _, err := s3.Open(o); base.KindOf(err) != base.Invalid {
			t.Errorf("%+v: %v, want an Invalid error", o, err)
		}
	}
}

// store returns a server that answers requests with the given statuses in order, and repeats the
// last one.
func store(t *testing.T, answers ...int) (b *s3.Bucket, requests *atomic.Int64) {
	t.Helper()
	requests = new(atomic.Int64)
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		n := int(requests.Add(1))
		status := answers[min(n, len(answers))-1]
		if status == 0 { // the answer is lost
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("ETag", `"tag"`)
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		if r.Method == http.MethodDelete && status == http.StatusOK {
			status = http.StatusNoContent
		}
		w.WriteHeader(status)
	}), requests
}

// serve returns a bucket on a server with the given handler.
func serve(t *testing.T, handler http.HandlerFunc) *s3.Bucket {
	t.Helper()
	srv := httptest.NewServer(handler)
	t.Cleanup(srv.Close)
	b, err := s3.Open(s3.Options{
		Bucket:      "bucket",
		Endpoint:    srv.URL,
		PathStyle:   true,
		Credentials: credentials.NewStaticV4("id", "secret", ""),
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A conditional write is sent once, unless the store throttles. A blind retry could fail because of
// its own first attempt and mistake it for a conflict.
func TestConditionalWritesAreSentOnce(t *testing.T) {
	for _, c := range []struct {
		status int
		want   error
	}{{500, objstore.ErrAmbiguous},
		{0, objstore.ErrAmbiguous}, {409, objstore.ErrConflict},
		{412, objstore.ErrPrecondition}, {404, objstore.ErrPrecondition}, {200, nil}} {
		b, requests := store(t, c.status)
		if _, err := b.PutIf(t.Context(), "k", []byte("x"), "tag"); !errors.Is(err, c.want) {
			t.Errorf("status %d: %v, want %v", c.status, err, c.want)
		}
		if n := requests.Load(); n != 1 {
			t.Errorf("status %d: %d requests were sent, want 1", c.status, n)
		}
	}
}

func TestThrottledConditionalWritesAreRepeated(t *testing.T) {
	for status, want := range map[int]error{200: nil, 412: objstore.ErrAmbiguous, 500: objstore.ErrAmbiguous} {
		b, requests := store(t, 503, 429, status)
		if _, err := b.PutIf(t.Context(), "k", []byte("x"), "tag"); !errors.Is(err, want) || requests.Load() != 3 {
			t.Errorf("status %d: %v after %d requests, want %v after 3", status, err, requests.Load(), want)
		}
	}
}

func TestAnotherDocumentIsNotAnEmptyListing(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<Error><Code>InternalError</Code></Error>")
	})
	var err error
	for _, err = range b.List(t.Context(), "") {
	}
	if !objstore.IsTransient(err) {
		t.Errorf("the listing ended with %v, want a transient error", err)
	}
}

func TestAnIgnoredRangeIsNamed(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		fmt.Fprint(w, "all of the object")
	})
	if _, err := b.GetRange(t.Context(), "k", 1, 2); !strings.Contains(fmt.Sprint(err), "ignores the Range header") {
		t.Errorf("got the error %v", err)
	}
}

func TestATricklingResponseIsAbandoned(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	const size = 100_000
	b := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		w.Header().Set("Content-Length", fmt.Sprint(size))
		if requests.Add(1) > 1 {
			_, _ = w.Write(make([]byte, size))
			return
		}
		for clock.Real().Sleep(r.Context(), 100*time.Millisecond) == nil {
			fmt.Fprint(w, "x")
			w.(http.Flusher).Flush()
		}
	})
	if body, _, err := b.Get(t.Context(), "k"); err != nil || len(body) != size {
		t.Errorf("got %d bytes, %v", len(body), err)
	}
}

func TestOtherRequestsAreRepeated(t *testing.T) {
	for name, do := range map[string]func(context.Context, *s3.Bucket) error{
		"put":    func(ctx context.Context, b *s3.Bucket) error { return b.Put(ctx, "k", []byte("x")) },
		"get":    func(ctx context.Context, b *s3.Bucket) error { _, _, err := b.Get(ctx, "k"); return err },
		"delete": func(ctx context.Context, b *s3.Bucket) error { return b.Delete(ctx, "k") },
	} {
		b, requests := store(t, 503, 503, 200)
		if err := do(t.Context(), b); err != nil || requests.Load() != 3 {
			t.Errorf("%s: %v after %d requests, want success at the third", name, err, requests.Load())
		}
	}
}

// A decoder would take io.EOF for the end of the object.
func TestAClosedConnectionIsNoEndOfFile(t *testing.T) {
	b, _ := store(t, 0)
	if _, err := b.GetRange(t.Context(), "key", 0, 1); !objstore.IsTransient(err) || errors.Is(err, io.EOF) {
		t.Errorf("got the error %v, want a transient one that does not match io.EOF", err)
	}
}
