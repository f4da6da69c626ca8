package sim

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// pack is an object under construction.
type pack struct {
	object *pb.Object
	body   []byte
}

// packLimit is the size in bytes at which a new pack is started.
const packLimit = 24

func (g *group) newPack(n uint64) *pack {
	return &pack{object: &pb.Object{Key: g.j.paths.Pack(g.manifest.Term, n, g.random())}}
}

// pack writes a partition's rows since the last snapshot to the packs of the current one.
func (g *group) pack(p *partition) (refs []*pb.Reference) {
	f, n, unflushed := g.taking, g.taking.report.Snapshot, p.unflushed
	if len(f.packs[len(f.packs)-1].body) >= packLimit {
		f.packs = append(f.packs, g.newPack(n))
	}
	x := f.packs[len(f.packs)-1]
	p.unflushed = nil
	add := func(table string, lo, hi int64, rows []row) {
		if len(rows) == 0 {
			return
		}
		b := encode(rows)
		refs = append(refs, &pb.Reference{
			Object:   uint32(len(f.packs) - 1),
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
	add("all", 0, 0, unflushed)
	if p.stage == 1 {
		add("last", 0, 0, unflushed)
		return refs
	}
	if g.backfill != nil {
		add(g.backfill.definition.name(), 0, 0, p.viewRows)
		p.viewRows = nil
	}
	// Windows get one segment per period, so that a period can expire as a whole.
	periods := map[int64][]row{}
	for _, r := range unflushed {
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
		return refs
	}
	for _, end := range ends {
		add("open", end-width, end, periods[end])
	}
	return refs
}

// put writes an object, and reports whether that succeeded.
func (g *group) put(key string, body []byte) bool {
	return (faultyBucket{g.j.bucket, g.j}).Put(g.j.ctx(), key, body) == nil
}
