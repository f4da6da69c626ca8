package sim

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// openFor is how long a coordinator waits for a snapshot or a compaction before it gives up.
const openFor = 8 * time.Second

// garbage checks that a coordinator deletes the objects that its manifests no longer name.
//
// It may keep such an object while a snapshot or compaction is open that began before the object became
// garbage, because a late report may name the object again. A tick gives up those that have been
// open for too long. The next manifest must then release all objects that had become garbage by that
// time.
type garbage struct {
	since map[string]time.Time // time at which a manifest stopped naming the object
	due   []string             // objects that the next manifest must release
}

func (g *garbage) add(key string, now time.Time) {
	if g.since == nil {
		g.since = map[string]time.Time{}
	}
	g.since[key] = now
}

func (g *garbage) released(keys []string) {
	for _, k := range keys {
		delete(g.since, k)
	}
}

// ticked records that the coordinator has given up everything that was open for too long. It must
// be called only if no commit is in flight.
func (g *garbage) ticked(now time.Time) {
	for k, at := range g.since {
		if now.Sub(at) >= openFor {
			g.due = append(g.due, k)
		}
	}
}

// kept returns an object that the coordinator should have released with manifest, its last commit, or
// "" if there is none.
func (g *garbage) kept(manifest *pb.Manifest) string {
	due := g.due
	g.due = nil
	for _, o := range manifest.Objects {
		delete(g.since, o.Key) // named again by a late report
	}
	for _, k := range slices.Sorted(slices.Values(due)) {
		if _, ok := g.since[k]; ok {
			return k
		}
	}
	return ""
}
