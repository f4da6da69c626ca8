package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// pack is an object under construction, with the references of each partition to it.
type pack struct {
	object *pb.Object
	body   []byte
	refs   map[*partition][]*pb.Reference
}

// packLimit is the size in bytes at which a new pack is started.
const packLimit = 24

func (g *group) newPack(n uint64) *pack {
	return &pack{object: &pb.Object{Key: g.ledger.Pack(n, g.random())}, refs: map[*partition][]*pb.Reference{}}
}

// pack writes all rows since the last snapshot to the packs of snapshot n.
func (g *group) pack(n uint64) []*pack {
	x := g.newPack(n)
	packs := []*pack{x}
	for _, stage := range []uint32{1, 2} {
		for _, p := range g.parts[stage] {
			if len(x.body) >= packLimit {
				x = g.newPack(n)
				packs = append(packs, x)
			}
			g.packPart(x, p, n)
			p.unflushed = nil
		}
	}
	if len(packs) > 1 {
		g.j.stats["snapshots of several objects"]++
	}
	return packs
}

func (g *group) packPart(x *pack, p *partition, n uint64) {
	add := func(table string, lo, hi int64, rows []row) {
		if len(rows) == 0 {
			return
		}
		b := encode(rows)
		x.refs[p] = append(x.refs[p], &pb.Reference{
			Table:    table,
			Offset:   int64(len(x.body)),
			Length:   int64(len(b)),
			PeriodLo: lo,
			PeriodHi: hi,
			Lo:       p.lo,
			Hi:       p.hi,
			Rows:     int64(len(rows)),
			Snapshot: n,
		})
		x.body = append(x.body, b...)
	}
	// Table "all" keeps every row, which exposes losses and duplicates. Table "last" overwrites by
	// key, which exposes segments in the wrong order.
	add("all", 0, 0, p.unflushed)
	if p.stage == 1 {
		add("last", 0, 0, p.unflushed)
		return
	}
	// Windows get one segment per period, so that a period can expire as a whole.
	periods := map[int64][]row{}
	for _, r := range p.unflushed {
		if r.end() > p.watermark {
			periods[r.end()] = append(periods[r.end()], r)
		}
	}
	ends := slices.Sorted(maps.Keys(periods))
	if g.j.rules[MixPeriods] && len(ends) > 1 {
		var all []row
		for _, end := range ends {
			all = append(all, periods[end]...)
		}
		add("open", ends[0]-width, ends[0], all)
		return
	}
	for _, end := range ends {
		add("open", end-width, end, periods[end])
	}
}

// put writes an object, and reports whether that succeeded.
func (g *group) put(key string, body []byte) bool {
	return (faultyBucket{g.j.bucket, g.j}).Put(g.j.ctx(), key, body) == nil
}

// tooLarge adds objects to a snapshot until it exceeds the size that a Ledger keeps.
func tooLarge(bodies map[string]objstore.Pieces) map[string]objstore.Pieces {
	more, nothing := maps.Clone(bodies), objstore.Pieces{make([]byte, 1<<20)}
	for i := range 257 {
		more[fmt.Sprint(i)] = nothing
	}
	return more
}
