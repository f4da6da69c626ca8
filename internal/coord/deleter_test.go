package coord

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestDeleterSparesPacksForReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, manifest := &recording{Bucket: mem.New()}, firstManifest()
		store := &checkpoint.Store{Bucket: b, Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
		if _, err := store.Commit(t.Context(), manifest, objstore.Absent); err != nil {
			t.Fatal(err)
		}
		b.requests()
		d := newDeleter(store, clock.Real(), slog.New(slog.DiscardHandler), func() *pb.Manifest { return manifest })
		go d.run(t.Context())
		pack := store.Paths.Pack(1, 1, clock.Real().Random(8))
		const deletion = "DELETE job/packs/0000000000000001-0000000000000001"

		d.add([]string{pack})
		synctest.Wait()
		wantRequests(t, "without views", b, deletion)

		manifest.Tables = append(manifest.Tables, &pb.Table{Kind: checkpoint.ViewKind})
		d.add([]string{pack})
		time.Sleep(readerGrace - time.Second)
		wantRequests(t, "during the grace period", b)
		time.Sleep(2 * time.Second)
		wantRequests(t, "after it", b, deletion, "GET job/CURRENT")

		d.add([]string{pack})
		d.drain(t.Context())
		wantRequests(t, "at the exit", b, deletion)
	})
}

// More lanes leave more garbage at each commit, which must not take longer to delete.
func TestDeleterKeepsUpWithMoreGarbage(t *testing.T) {
	for _, objects := range []int{128, 1024} {
		synctest.Test(t, func(t *testing.T) {
			const trip = 50 * time.Millisecond
			bucket := fault.NewNetwork(fault.Fixed(trip)).Bucket(mem.New())
			store := &checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
			d := newDeleter(store, clock.Real(), slog.New(slog.DiscardHandler), firstManifest)
			go d.run(t.Context())
			began := time.Now()
			d.add(slices.Repeat([]string{store.Paths.Pack(1, 1, "x")}, objects))
			d.drain(t.Context())
			if trips := int(time.Since(began) / trip); trips != 8 {
				t.Errorf("deleting %d objects took %d round trips, want 8", objects, trips)
			}
		})
	}
}
