package fetch

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/objstore"
)

// CacheBytes returns the capacity of the disk cache, or 0 if there is none.
func (f *Fetcher) CacheBytes() int64 {
	if f.cache == nil {
		return 0
	}
	return f.cache.Bytes()
}

// PageBytes returns the size of a page of the disk cache, or 0 if there is none.
func (f *Fetcher) PageBytes() int64 { return f.rules.page }

// Keep writes an object that this process uploads to the disk cache, so that reading it takes no request.
// It skips an object that would displace more than half of the cache, and does not retain body.
func (f *Fetcher) Keep(object string, body objstore.Pieces) {
	if int64(body.Len()) <= f.CacheBytes()/2 && f.cache != nil {
		f.putPieces(object, 0, body)
	}
}

// putPieces caches bytes that begin with a page.
func (f *Fetcher) putPieces(object string, page int64, body objstore.Pieces) {
	scratch := f.scratch.Get().(*[]byte)
	defer f.scratch.Put(scratch)
	size, filled := len(*scratch), 0
	for _, piece := range body {
		for len(piece) > 0 {
			if filled == 0 && len(piece) >= size { // a whole page needs no copy
				f.cache.Put(object, page, piece[:size])
				piece, page = piece[size:], page+1
				continue
			}
			n := copy((*scratch)[filled:], piece)
			piece, filled = piece[n:], filled+n
			if filled == size {
				f.cache.Put(object, page, *scratch)
				filled, page = 0, page+1
			}
		}
	}
	if filled > 0 {
		f.cache.Put(object, page, (*scratch)[:filled])
	}
}

// Warm uses large requests, but few enough that the reads of waiting rows find room beside them.
const warmBytes, warmRequests = 4 << 20, 4

// Warm downloads the pages of ranges that the disk cache lacks. It skips ranges that cannot be read, because
// whoever needs them will get the error. The ranges must have a Size.
func (f *Fetcher) Warm(ctx context.Context, ranges []Range) {
	if f.cache == nil {
		return
	}
	var missing []Range
	for _, r := range ranges {
		for page := range f.pagesOf(r) {
			if !f.cache.Has(r.Object, page.Off/f.rules.page, int(page.N)) {
				missing = append(missing, page)
			}
		}
	}
	rules := planner{page: f.rules.page, maxBytes: max(1, warmBytes/f.rules.page) * f.rules.page}
	f.download(ctx, rules.plan(missing), warmRequests, false)
}

// prefetchBytes limits a request of Prefetch. All its requests in flight are in memory.
const prefetchBytes = 512 << 10

// Prefetch is like Warm for ranges that the caller is waiting to read. It sends as many requests at
// once as the fetcher allows, and protects the pages from the next round of eviction. It ignores
// the ranges that follow once it has found limit bytes missing, and reports whether any were.
func (f *Fetcher) Prefetch(ctx context.Context, ranges []Range, limit int64) (missed bool) {
	if f.cache == nil {
		return false
	}
	missing, left := map[Range]bool{}, limit
	for _, r := range ranges {
		for page := range f.pagesOf(r) {
			if left > 0 && !missing[page] && !f.retain(page) {
				missing[page] = true
				left -= page.N
			}
		}
	}
	if len(missing) == 0 {
		return false
	}
	rules := f.rules
	rules.freeBytes = max(1, min(tripBytes, limit/8))
	rules.maxBytes = max(1, prefetchBytes/rules.page) * rules.page
	// Further requests are free until they need another round, whereas gaps take room in the cache.
	rules.gap = min(rules.gap, rules.maxBytes/2)
	if len(missing) <= f.maxGets {
		rules.gap = 0
	}
	f.mu.Lock()
	gets := rules.plan(slices.Collect(maps.Keys(missing)))
	f.mu.Unlock()
	f.download(ctx, gets, f.maxGets, true)
	return true
}

func (f *Fetcher) retain(page Range) bool {
	return f.cache.Retain(page.Object, page.Off/f.rules.page, int(page.N))
}

// pagesOf yields the pages that contain a range.
func (f *Fetcher) pagesOf(r Range) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		r := f.rules.rounded(r)
		for off := r.Off; off < r.end(); off += f.rules.page {
			if !yield(Range{Object: r.Object, Off: off, N: min(f.rules.page, r.end()-off), Size: r.Size}) {
				return
			}
		}
	}
}

// download writes ranges that begin with a page to the disk cache. It gives up once a whole round
// of requests has failed, since an outage would otherwise delay it once for each round.
func (f *Fetcher) download(ctx context.Context, gets []Range, atOnce int, retain bool) {
	var requests errgroup.Group
	var failures atomic.Int64 // since the last success
	requests.SetLimit(atOnce)
	for _, get := range gets {
		requests.Go(func() error {
			if failures.Load() >= int64(atOnce) {
				return nil
			}
			// The write-behind queue would drop pages if the disk fell behind.
			_, err := f.fetch(ctx, []Range{get}, false, func(body [][]byte) {
				f.putPieces(get.Object, get.Off/f.rules.page, body)
				if retain { // at once, or else the rest of the download might evict these pages
					for page := range f.pagesOf(get) {
						f.retain(page)
					}
				}
			})
			switch {
			case err == nil:
				failures.Store(0)
			case !errors.Is(err, objstore.ErrNotFound): // a compaction may have replaced one object
				failures.Add(1)
			}
			return nil
		})
	}
	_ = requests.Wait() // none fails
}
