package worker

import (
	"errors"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// State is read through the fetcher, errors name the object, and only corrupt state is removed from
// the cache.
func TestStateIsFetched(t *testing.T) {
	bucket, paths := mem.New(), checkpoint.NewPaths("job")
	key := paths.Pack(1, 1, "0123456789abcdef")
	if err := bucket.Put(t.Context(), key, make([]byte, 300_000)); err != nil {
		t.Fatal(err)
	}
	cache, err := diskcache.Open(t.TempDir(), diskcache.Options{Bytes: 1 << 20, Bucket: "b"})
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	f := fetch.New(bucket, fetch.Options{Cache: cache})
	s := &storage{bucket: bucket, fetcher: f}
	read := s.State(t.Context())
	span := objstate.Span{Object: key, Off: 10, N: 100_000, Size: 300_000}
	if b, err := read.One(span); err != nil || len(b) != 100_000 {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	var gone *missingError
	lost := paths.Pack(1, 2, "0123456789abcdef")
	_, err = read([]objstate.Span{{Object: key, N: 10}, {Object: lost, N: 10}})
	if !errors.As(err, &gone) || gone.key != lost {
		t.Errorf("read of a missing object: %v, want an error that names it", err)
	}
	f.Close() // writes the fetched pages to disk
	if n := cache.Stats().Pages; n != 2 {
		t.Fatalf("%d pages are cached, want 2", n)
	}
	refs := []objstate.Ref{{Object: key, Offset: 10, Length: 100_000}}
	s.forget(errors.New("no connection"), refs)
	if n := cache.Stats().Pages; n != 2 {
		t.Errorf("%d pages are cached after an error that is not about corruption, want 2", n)
	}
	s.forget(base.WithKind(base.Corrupt, errors.New("checksum")), refs)
	if n := cache.Stats().Pages; n != 0 {
		t.Errorf("%d pages of corrupt state are still cached", n)
	}
}
