package clusters

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// stoppedMeters is the bucket of a job that was stopped midway, and the output it had published.
type stoppedMeters struct {
	bucket *mem.Bucket
	ledger *runtest.Ledger
}

// stopMeters runs the meters job until a quarter of its input is committed, and then stops it.
// After a crash, all its state could be in the manifest, which no cache holds.
func stopMeters(t *testing.T) stoppedMeters {
	t.Helper()
	b := stoppedMeters{mem.New(), runtest.NewLedger(t)}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, meterJob(b.ledger),
			run.Options{Store: b.bucket, Checkpoint: 20 * time.Millisecond, Rate: 12_000, Lanes: 2})
		ended <- err
	}()
	store := checkpoint.Store{Bucket: b.bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
	tier.Wait(t, "a quarter of the input", func() bool {
		manifest, _, err := store.Read(t.Context())
		return err == nil && checkpoint.RowsRead(manifest) > runtest.MeterSplits*runtest.MeterRows/4
	})
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatalf("the job ended with %v", err)
	}
	return b
}

// resume runs a copy of the job to its end with a disk cache in dir, checks its output, and returns
// the fetch statistics.
func (b stoppedMeters) resume(t *testing.T, dir string, change func(*run.Options)) fetch.Stats {
	t.Helper()
	bucket := mem.New()
	for o, err := range b.bucket.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		body, _, err := b.bucket.Get(t.Context(), o.Key)
		if err == nil {
			err = bucket.Put(t.Context(), o.Key, body)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	l := runtest.NewLedger(t)
	for id, rows := range b.ledger.Minutes {
		l.Minutes[id] = rows
	}
	for id, rows := range b.ledger.Tens {
		l.Tens[id] = rows
	}
	for id, text := range b.ledger.Ever {
		l.Ever[id] = text
	}
	var st fetch.Stats
	o := run.Options{Store: bucket, Checkpoint: time.Hour, Lanes: 2, CacheDir: dir, CacheSize: 32 << 20,
		Probes: node.Probes{OnFetched: func(s fetch.Stats) { st = s }}}
	if change != nil {
		change(&o)
	}
	if res, err := run.Run(t.Context(), meterJob(l), o); err != nil || !res.Finished {
		t.Fatalf("the resumed job ended with %+v, %v", res, err)
	}
	l.Check()
	return st
}

// refill caches all objects of the stopped job in dir. A run may have evicted some as garbage, but each
// resumed copy of the job needs them again.
func (b stoppedMeters) refill(t *testing.T, dir string) {
	t.Helper()
	c, err := diskcache.Open(dir, diskcache.Options{Bytes: 32 << 20, Bucket: node.CacheIdentity(".sabot")})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f := fetch.New(b.bucket, fetch.Options{Cache: c})
	defer f.Close()
	for o, err := range b.bucket.List(t.Context(), "meters/packs/") {
		if err != nil {
			t.Fatal(err)
		}
		f.Warm(t.Context(), []fetch.Range{{Object: o.Key, N: o.Size, Size: o.Size}})
	}
}

// cached returns the files called name in the caches below dir.
func cached(t *testing.T, dir, name string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*", "*", name))
	if err != nil || len(files) == 0 {
		t.Fatalf("no %s in %s: %v", name, dir, err)
	}
	return files
}

// A resumed job publishes the same output, regardless of the state of its disk cache.
func TestDiskCacheFullCorruptWiped(t *testing.T) {
	b := stopMeters(t)
	plain := b.resume(t, "", nil)
	if plain.Gets == 0 || plain.Hits+plain.Misses != 0 {
		t.Fatalf("without a cache: %+v", plain)
	}
	warm := func(t *testing.T) string {
		dir := t.TempDir()
		if st := b.resume(t, dir, nil); st.Put == 0 || st.Gets == 0 {
			t.Fatalf("the first run with a cache: %+v", st)
		}
		b.refill(t, dir)
		return dir
	}
	t.Run("intact", func(t *testing.T) {
		if st := b.resume(t, warm(t), nil); st.Hits == 0 || st.Corrupt != 0 || st.Gets != 0 {
			t.Errorf("%+v", st)
		}
	})
	t.Run("corrupt", func(t *testing.T) {
		dir := warm(t)
		for _, f := range cached(t, dir, "pages") {
			body, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			for i := 0; i < len(body); i += 100 {
				body[i] ^= 0x10
			}
			if err := os.WriteFile(f, body, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if st := b.resume(t, dir, nil); st.Corrupt == 0 || st.Gets == 0 || st.Put == 0 {
			t.Errorf("%+v", st)
		}
	})
	t.Run("wiped", func(t *testing.T) {
		dir := warm(t)
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if st := b.resume(t, dir, nil); st.Gets == 0 || st.Put == 0 || st.Corrupt != 0 {
			t.Errorf("%+v", st)
		}
	})
	t.Run("full", func(t *testing.T) {
		full := func(o *run.Options) { o.Probes.CacheFile = fullDisk }
		if st := b.resume(t, t.TempDir(), full); st.WriteFailed == 0 || st.Put != 0 || st.Gets == 0 {
			t.Errorf("%+v", st)
		}
	})
	t.Run("unusable folder", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if st := b.resume(t, filepath.Join(file, "cache"), nil); st.Misses != 0 || st.Gets == 0 {
			t.Errorf("%+v", st)
		}
	})
	t.Run("off", func(t *testing.T) {
		if st := b.resume(t, t.TempDir(), func(o *run.Options) { o.CacheSize = -1 }); st.Misses != 0 {
			t.Errorf("%+v", st)
		}
	})
}

// If cached bytes pass the cache's checksum but not the segment's, the group restarts and reads
// from the bucket: the bad page does not stay in the cache.
func TestDiskCacheDropsCorruptPages(t *testing.T) {
	b := stopMeters(t)
	dir := t.TempDir()
	b.refill(t, dir)
	// Store changed bytes with a valid cache checksum, as a bit flipped on the way from the bucket
	// would.
	id := node.CacheIdentity(".sabot")
	c, err := diskcache.Open(dir, diskcache.Options{Bytes: 32 << 20, Bucket: id})
	if err != nil || c.Stats().Found == 0 {
		t.Fatalf("open the cache of the run: %v, %+v", err, c.Stats())
	}
	body, spoiled := make([]byte, c.PageSize()), 0
	for o, err := range b.bucket.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		for page := int64(0); page*int64(len(body)) < o.Size; page++ {
			if n, ok := c.Get(o.Key, page, body); ok {
				c.Drop(o.Key, page)
				body[n/2] ^= 1
				body[n-1] ^= 1
				c.Put(o.Key, page, body[:n])
				spoiled++
			}
		}
	}
	if err := c.Close(); err != nil || spoiled == 0 {
		t.Fatal(err, spoiled)
	}
	if st := b.resume(t, dir, nil); st.Hits == 0 || st.Gets == 0 || st.Corrupt != 0 {
		t.Errorf("%+v", st)
	}
}

// fullDisk opens files to which every write fails for lack of space.
func fullDisk(path string) (diskcache.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	return fullFile{f}, err
}

type fullFile struct{ *os.File }

func (fullFile) WriteAt([]byte, int64) (int, error) { return 0, syscall.ENOSPC }
