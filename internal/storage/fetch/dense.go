package fetch

import (
	"maps"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// An object is fetched whole if more than half of its pages miss within denseWindow.
	denseWindow = 10 * time.Second
	// maxTracked limits the number of tracked objects.
	maxTracked = 1024
	// minPages is the size below which fetching a whole object saves nothing.
	minPages = 4
)

// density finds objects that are worth fetching whole. It is protected by the fetcher's lock.
type density struct {
	clock   clock.Clock
	objects map[string]*misses
}

// misses records which pages of an object were not on the disk.
type misses struct {
	since time.Time
	pages []uint64 // bitmap
	n     int64
	whole bool // the object has already been found dense in this window
}

// miss records a missing page of an object with the given number of pages. It reports whether this
// makes the object dense, at most once per window.
func (d *density) miss(object string, page, pages int64) bool {
	if pages < minPages || page >= pages {
		return false
	}
	now := d.clock.Now()
	m := d.objects[object]
	if m != nil && now.Sub(m.since) > denseWindow {
		delete(d.objects, object)
		m = nil
	}
	if m == nil {
		if len(d.objects) >= maxTracked && !d.sweep(now) {
			return false
		}
		m = &misses{since: now, pages: make([]uint64, (pages+63)/64)}
		d.objects[object] = m
	}
	if page/64 >= int64(len(m.pages)) || m.pages[page/64]>>(page%64)&1 == 1 {
		return false
	}
	m.pages[page/64] |= 1 << (page % 64)
	m.n++
	if m.whole || 2*m.n <= pages {
		return false
	}
	m.whole = true
	return true
}

// sweep drops objects whose window has passed and reports whether there were any.
func (d *density) sweep(now time.Time) bool {
	before := len(d.objects)
	maps.DeleteFunc(d.objects, func(_ string, m *misses) bool { return now.Sub(m.since) > denseWindow })
	return len(d.objects) < before
}
