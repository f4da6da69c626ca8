package fetch

import (
	"context"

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
		r = f.rules.rounded(r)
		for off := r.Off; off < r.end(); off += f.rules.page {
			n := min(f.rules.page, r.end()-off)
			if !f.cache.Has(r.Object, off/f.rules.page, int(n)) {
				missing = append(missing, Range{Object: r.Object, Off: off, N: n, Size: r.Size})
			}
		}
	}
	rules := planner{page: f.rules.page, maxBytes: max(1, warmBytes/f.rules.page) * f.rules.page}
	var requests errgroup.Group
	requests.SetLimit(warmRequests)
	for _, get := range rules.plan(missing) {
		requests.Go(func() error {
			// Fetch would drop pages if the disk fell behind.
			if body, err := f.Scan(ctx, []Range{get}); err == nil {
				f.putPieces(get.Object, get.Off/f.rules.page, body)
			}
			return nil
		})
	}
	_ = requests.Wait() // none fails
}
