package sim

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// taskTimeout is the coordinator's timeout for snapshots and compactions.
const taskTimeout = 8 * time.Second

// garbage checks that a coordinator eventually deletes unreferenced objects.
//
// An object may outlive its last reference while an older snapshot or compaction is in flight,
// because a late report could reference it again. Once a tick has timed these tasks out, the next
// manifest must release the object.
type garbage struct {
	since     map[string]time.Time // when each object became unreferenced
	due       []string             // objects that the next manifest must release
	announced []string             // shuffle objects of which the coordinator has had a notice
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

// ticked records that the coordinator has expired overdue tasks. No commit may be in flight.
func (g *garbage) ticked(now time.Time) {
	for k, at := range g.since {
		if now.Sub(at) >= taskTimeout {
			g.due = append(g.due, k)
		}
	}
}

// leaked returns an object that the commit of manifest should have released, or "".
func (g *garbage) leaked(manifest *pb.Manifest) string {
	due := g.due
	g.due = nil
	for _, o := range manifest.Objects {
		delete(g.since, o.Key) // referenced again by a late report
	}
	for _, k := range slices.Sorted(slices.Values(due)) {
		if _, ok := g.since[k]; ok {
			return k
		}
	}
	return ""
}

// shuffleObject is the auditor's record of a shuffle object.
type shuffleObject struct {
	generation uint64
	after      uint64 // the last barrier before its rows
	spoiled    bool   // a fault has deleted or damaged it
	released   bool   // a coordinator has decided to delete it
}

// leakedShuffle returns an announced shuffle object that has not been released, although manifest
// has committed or abandoned its checkpoint. It returns "" if there is none.
func (g *garbage) leakedShuffle(manifest *pb.Manifest, objects map[string]*shuffleObject) string {
	g.announced = slices.DeleteFunc(g.announced, func(key string) bool { return objects[key].released })
	for _, key := range g.announced {
		if o := objects[key]; o.generation < manifest.Generation || o.after < manifest.Epoch {
			return key
		}
	}
	return ""
}
