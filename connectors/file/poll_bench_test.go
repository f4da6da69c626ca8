package file_test

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// BenchmarkPoll polls a folder of 100,000 known files. It reports the objects listed per poll (S3
// returns 1,000 per request), the archive size, and the heap growth during a poll.
func BenchmarkPoll(b *testing.B) {
	const old = 100_000
	for _, order := range []file.Order{file.ByTime, file.ByName} {
		for _, local := range []bool{true, false} {
			b.Run(fmt.Sprintf("%s/local=%v", order, local), func(b *testing.B) {
				s := &rack{Bucket: mem.New()}
				ctx := bucketurl.With(b.Context(), objstore.Scheme{Name: "shelf",
					Open: func(context.Context, objstore.Location) (objstore.Bucket, error) { return s, nil }})
				dir := "shelf://b/in"
				if local {
					dir = b.TempDir()
				}
				ids := make([]string, old)
				for i := range ids {
					name := fmt.Sprintf("dt=2026-%05d/part-%08x.csv", i/1000, uint32(i*2654435761))
					if order == file.ByName {
						name = fmt.Sprintf("dt=2026-%05d/%09d.csv", i/1000, i)
					}
					ids[i] = dir + "/" + name
					if local {
						place(b, dir, name, nil)
					}
					s.keys = append(s.keys, "in/"+name)
				}
				slices.Sort(ids)
				slices.Sort(s.keys)
				store := checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
				source := file.Source{URL: dir + "/", Watch: time.Second, Order: order}
				root := archived(ctx, b, store, source, ids)
				var shared connectors.SharedClients
				s.listed = 0
				peak := watchHeap()
				b.ResetTimer()
				for range b.N {
					req := knowing(nil, func(yield func(connectors.Split, error) bool) {
						for x, err := range store.Archived(ctx, root, root.Sources[0]) {
							if !yield(connectors.Split{ID: connectors.SplitID(x.GetId()), Version: x.GetVersion(), Ended: true}, err) {
								return
							}
						}
					})
					req.SharedClient = shared.Of("in")
					d, err := source.Discover(ctx, req)
					if err != nil || len(d.Splits) > 0 || len(d.Gone) > 0 {
						b.Fatalf("%d splits, %d gone, %v", len(d.Splits), len(d.Gone), err)
					}
				}
				b.ReportMetric(float64(peak())/(1<<20), "MiB-heap")
				b.ReportMetric(float64(s.listed)/float64(b.N), "objects/look")
				if a := root.Sources[0].Archive; a != nil {
					b.ReportMetric(float64(a.Ids.Length)/1024, "KiB-archive")
				}
			})
		}
	}
}

// rack is a bucket that lists objects without any memory of its own.
type rack struct {
	objstore.Bucket
	keys   []string
	listed int
}

func (r *rack) Close() error { return nil } // it outlives the sources

func (r *rack) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return r.ListFrom(ctx, prefix, "")
}

// ListFrom implements objstore.FromLister.
func (r *rack) ListFrom(_ context.Context, _, from string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		i, _ := slices.BinarySearch(r.keys, from)
		for _, k := range r.keys[i:] {
			r.listed++
			if !yield(objstore.Object{Key: k}, nil) {
				return
			}
		}
	}
}

// archived returns a manifest whose source has read all files.
func archived(ctx context.Context, b *testing.B, store checkpoint.Store, source file.Source, ids []string) *pb.Manifest {
	src := &pb.Source{Name: "in", Live: true}
	root := &pb.Manifest{Job: "job", Run: "r", Term: 1, Sources: []*pb.Source{src}}
	var names []connectors.Split
	for _, id := range ids {
		names = append(names, connectors.Split{ID: connectors.SplitID(id), Ended: true})
	}
	d, err := source.Discover(ctx, knowing(nil, sorted(names))) // adds their versions
	if err != nil {
		b.Fatal(err)
	}
	for _, s := range d.Splits {
		src.Splits = append(src.Splits, &pb.Split{Id: string(s.ID), Version: s.Version, Bounded: true, Ended: true})
	}
	l := checkpoint.ListingOf(root, src)
	l.Archives, l.Now = true, src.Splits
	if l.Archive, err = store.WriteArchive(b.Context(), root, l, 1); err != nil {
		b.Fatal(err)
	}
	checkpoint.Discovered(root, l, func() uint32 { return 0 })
	return root
}

// watchHeap samples the live and dead objects of the heap. The result stops it and returns by how much
// they have grown at most.
func watchHeap() (stop func() uint64) {
	heap := func() uint64 {
		s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	runtime.GC()
	began, most, done := heap(), uint64(0), make(chan struct{})
	var ended atomic.Bool
	go func() {
		defer close(done)
		for sample := time.Tick(time.Millisecond); !ended.Load(); <-sample {
			most = max(most, heap())
		}
	}()
	return func() uint64 {
		ended.Store(true)
		<-done
		return max(most, began) - began
	}
}
