package fetch

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/zeebo/xxh3"
)

const (
	// maxSampled bounds the pages whose reads are counted. Beyond it, the sampling rate halves.
	maxSampled = 4096
	// halfLife is the time after which earlier reads count half.
	halfLife = 10 * time.Minute
	// breakEven is the rate of GETs that costs as much as a small worker: ten a second are $10 a month on S3.
	// Pages are not worth caching if a cache full of them would save fewer.
	breakEven = 10
	// minRepeats is the number of sampled pages that must have been read twice for an extrapolation.
	minRepeats = 5
)

// workingSet estimates how many bytes are read again and again. It counts the reads of a sample of the
// pages, chosen by hash as in SHARDS (Waldspurger et al., FAST 2015). It is safe for concurrent use.
type workingSet struct {
	mu     sync.Mutex
	pages  map[uint64]pageReads // by pageHash
	shift  int                  // one page in 1<<shift is sampled
	since  time.Time            // start of the window that the counts stand for
	halved time.Time
}

type pageReads struct {
	count int32
	last  int64 // Unix time, in seconds
}

func pageHash(object string, page int64) uint64 { return xxh3.HashStringSeed(object, uint64(page)) }

func (w *workingSet) isSampled(hash uint64) bool { return hash <= math.MaxUint64>>w.shift }

func (w *workingSet) reset(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pages, w.shift, w.since, w.halved = map[uint64]pageReads{}, 0, now, now
}

// add counts a read of each page of some ranges. Reads within one second count once, because a scan reads
// the blocks of a page one after the other.
func (w *workingSet) add(ranges []Range, pageBytes int64, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range ranges {
		for page := r.Off / pageBytes; page*pageBytes < r.end(); page++ {
			hash := pageHash(r.Object, page)
			if !w.isSampled(hash) {
				continue
			}
			if p := w.pages[hash]; p.count == 0 || now.Unix() > p.last+1 {
				w.pages[hash] = pageReads{p.count + 1, now.Unix()}
			}
			if len(w.pages) > maxSampled {
				w.shift++
				maps.DeleteFunc(w.pages, func(hash uint64, _ pageReads) bool { return !w.isSampled(hash) })
			}
		}
	}
}

func (w *workingSet) forget(object string, page int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pages, pageHash(object, page))
}

// size returns the number of pages that are worth caching, if a cache holds capacity pages.
func (w *workingSet) size(capacity float64, now time.Time) (pages float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.age(now)
	var once, twice, repeated, repeats float64
	for _, p := range w.pages {
		if p.count == 1 {
			once++
			continue
		}
		repeated++
		repeats += float64(p.count)
		if p.count == 2 {
			twice++
		}
	}
	seconds := max(1, now.Sub(w.since).Seconds())
	isWorthCaching := func(pages, reads float64) bool { return reads/seconds*capacity >= breakEven*pages }
	if isWorthCaching(repeated, repeats) {
		pages += repeated
	}
	// Pages that were read once stand for others that are read as often, but have not come up yet. The
	// estimator is from Chao, "Nonparametric Estimation of the Number of Classes in a Population", 1984.
	if twice >= minRepeats {
		if rare := once + once*once/(2*twice); isWorthCaching(rare, once+2*twice) {
			pages += rare
		}
	}
	return math.Ldexp(pages, w.shift)
}

// age halves the counts and the window, so that pages that are no longer read drop out.
func (w *workingSet) age(now time.Time) {
	if now.Sub(w.halved) < halfLife {
		return
	}
	w.since, w.halved = now.Add(-now.Sub(w.since)/2), now
	for hash, p := range w.pages {
		if p.count /= 2; p.count == 0 {
			delete(w.pages, hash)
		} else {
			w.pages[hash] = p
		}
	}
}

// WorkingSet estimates how many bytes Fetch reads so often that caching them is cheaper than the GETs. The result
// may exceed the size of the disk cache. It is 0 if there is no disk cache.
func (f *Fetcher) WorkingSet() int64 {
	if f.cache == nil {
		return 0
	}
	return int64(f.working.size(float64(f.cache.Bytes()/f.rules.page), f.clock.Now())) * f.rules.page
}

// ResetWorkingSet forgets the reads so far. Call it when the process gets other state to read.
func (f *Fetcher) ResetWorkingSet() { f.working.reset(f.clock.Now()) }
