package worker

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
)

// cacheKeeper makes the disk cache follow the state of a group. It evicts garbage, which is newer than the
// bottom of the LSM tree and would outlive it in the cache, and downloads the segments that the worker has
// not written itself.
type cacheKeeper struct {
	fetcher *fetch.Fetcher
	group   uint32
	warms   bool

	objects  map[string]int64     // sizes of the objects in the previous manifest
	segments map[fetch.Range]bool // segments that have been downloaded
}

// serve follows the committed manifests until the context ends.
func (k *cacheKeeper) serve(ctx context.Context, manifests <-chan *pb.Manifest) {
	for k.fetcher.CacheBytes() > 0 {
		select {
		case manifest := <-manifests:
			k.evictGarbage(manifest)
			if k.warms {
				k.warm(ctx, manifest)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (k *cacheKeeper) evictGarbage(manifest *pb.Manifest) {
	live := make(map[string]int64, len(manifest.Objects))
	for _, o := range manifest.Objects {
		live[o.Key] = o.Size
	}
	for key, size := range k.objects {
		if _, ok := live[key]; !ok {
			k.fetcher.Forget(fetch.Range{Object: key, N: size})
		}
	}
	k.objects = live
}

// warm downloads new segments, unless the state would leave no room in the cache for compactions.
func (k *cacheKeeper) warm(ctx context.Context, manifest *pb.Manifest) {
	segments, bytes := map[fetch.Range]bool{}, int64(0)
	var added []fetch.Range
	for _, r := range k.references(manifest) {
		o := manifest.Objects[r.Object]
		segment := fetch.Range{Object: o.Key, Off: r.Offset, N: r.Length, Size: o.Size}
		if checkpoint.IsInline(o) || segments[segment] {
			continue
		}
		segments[segment] = true
		bytes += r.Length
		if !k.segments[segment] {
			added = append(added, segment)
		}
	}
	if bytes <= k.fetcher.CacheBytes()/4*3 {
		k.fetcher.Warm(ctx, added)
		k.segments = segments
	}
}

func (k *cacheKeeper) references(manifest *pb.Manifest) (refs []*pb.Reference) {
	for _, p := range checkpoint.StatePartitions(manifest) {
		if p.Group == k.group {
			refs = append(refs, p.Refs...)
		}
	}
	return refs
}
