package worker

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/objstate"
)

// cacheKeeper makes the disk cache follow the state of a group. It evicts garbage, which is newer than the
// bottom of the LSM tree and would outlive it in the cache, and downloads the segments that the worker has
// not written itself.
type cacheKeeper struct {
	fetcher *fetch.Fetcher
	scan    objstate.Fetch // reads through the fetcher
	group   uint32
	warms   bool

	objects  map[string]int64     // sizes of the objects in the previous manifest
	segments map[segmentPart]bool // the parts that have been downloaded
}

// segmentPart identifies the rows that a reference exposes.
type segmentPart struct {
	object string
	offset int64
	lo, hi uint64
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
	segments, bytes := map[segmentPart]bool{}, 0.0
	var spans []objstate.Span
	var narrowed []objstate.Ref
	for _, r := range k.references(manifest) {
		o := manifest.Objects[r.Object]
		part, share := segmentPart{object: o.Key, offset: r.Offset}, checkpoint.ShareOf(r)
		if share < 1 {
			part.lo, part.hi = r.Lo, r.Hi
		}
		if checkpoint.IsInline(o) || segments[part] {
			continue
		}
		segments[part] = true
		bytes += share * float64(r.Length)
		switch {
		case k.segments[part]:
		case share < 1: // The other rows may belong to other workers. The index shows where ours are.
			ref := compaction.Ref(r, manifest.Objects)
			spans, narrowed = append(spans, ref.TailSpan()), append(narrowed, ref)
		default:
			spans = append(spans, objstate.Span{Object: o.Key, Off: r.Offset, N: r.Length, Size: o.Size})
		}
	}
	if bytes > 0.75*float64(k.fetcher.CacheBytes()) {
		return
	}
	k.fetcher.Warm(ctx, rangesOf(spans))
	spans = nil
	for _, ref := range narrowed {
		if span, err := ref.BlockSpan(k.scan); err == nil && span.N > 0 { // Whoever needs the rows gets the error.
			spans = append(spans, span)
		}
	}
	k.fetcher.Warm(ctx, rangesOf(spans))
	k.segments = segments
}

func (k *cacheKeeper) references(manifest *pb.Manifest) (refs []*pb.Reference) {
	for _, p := range checkpoint.StatePartitions(manifest) {
		if p.Group == k.group {
			refs = append(refs, p.Refs...)
		}
	}
	return refs
}
