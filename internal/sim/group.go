package sim

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// group runs a worker's assignment, starting from a committed manifest.
type group struct {
	k        *worker
	j        *job
	id       uint32
	manifest *pb.Manifest // newest committed manifest that the group has received
	start    int64        // rows read according to the starting manifest
	rows     int64        // rows that it has read since
	shared   bool         // other groups own partitions, so rows go through the bucket
	ledger   *checkpoint.Ledger
	lanes    [2]sourceLane

	pos        map[int]int                           // next row of each split
	splits     map[int]*pb.Split                     // each split in the newest manifest that lists it
	idleSplits map[int]idleState                     // splits whose last read was empty
	parts      map[uint32][]*partition               // partitions by stage
	read       map[uint32]*checkpoint.ExchangeCursor // progress of reading exchanges, by stage
	sent       map[uint32][]row                      // rows for exchanges, by stage
	dirty      bool                                  // there is something to commit besides rows

	stale            bool                   // an object was missing; see abortStale
	hold             bool                   // the coordinator has asked sources to pause
	pending          *pendingSnapshot       // snapshot in progress; nil: none
	lastReport       *pb.Report             // report of the last snapshot
	raw              [2][]row               // rows of each source lane that go to the sink in the source stage
	open             map[destination]uint64 // numbers of the open outputs
	written          map[section][]row      // cache of unpublished output rows
	done             map[string]bool        // publications and removals already done
	published        []*pb.OutputKey        // publications to report with the next snapshot
	swept, sweptLast bool
	tasks            []*pb.CompactionTask
	results          []*pb.CompactionTask // finished compactions; their outputs are in the last object
}

// partition is a hash range of a keyed stage, with its rows since the last snapshot.
type partition struct {
	stage     uint32
	lo, hi    uint64
	watermark int64
	lane      int64 // its lane's watermark; differs only under MixLanes and LowestInput
	unflushed []row
	out       []row           // rows for the sink
	windows   map[window]bool // windows that have rows and have not fired
}

func newGroup(k *worker, manifest *pb.Manifest, id uint32) *group {
	g := &group{
		k:          k,
		j:          k.j,
		id:         id,
		manifest:   manifest,
		shared:     checkpoint.Distributed(manifest),
		ledger:     checkpoint.NewLedger(manifest, id),
		pos:        map[int]int{},
		splits:     map[int]*pb.Split{},
		idleSplits: map[int]idleState{},
		parts:      map[uint32][]*partition{},
		read:       map[uint32]*checkpoint.ExchangeCursor{},
		sent:       map[uint32][]row{},
		open:       map[destination]uint64{},
		written:    map[section][]row{},
		done:       map[string]bool{},
	}
	g.start = checkpoint.RowsOf(manifest)[id]
	for i := range g.lanes {
		g.lanes[i].found = checkpoint.Discoveries(manifest)
	}
	g.syncSplits()
	for _, stage := range []uint32{1, 2} {
		g.read[stage] = checkpoint.NewExchangeCursor(manifest, stage, id)
		if g.j.rules[ForgetsRead] {
			for _, p := range g.read[stage].Parts {
				clear(p.Read)
			}
		}
		for _, p := range g.own(manifest, stage) {
			g.parts[stage] = append(g.parts[stage], &partition{
				stage:     stage,
				lo:        p.Lo,
				hi:        p.Hi,
				watermark: watermarkOf(p),
				lane:      watermarkOf(p),
				windows:   map[window]bool{},
			})
		}
	}
	// The group continues the open outputs of its predecessor.
	for _, o := range manifest.Outputs {
		if !o.Closed && o.Group == id {
			g.open[destination{o.Sink, o.Range}] = o.Number
		}
	}
	for _, p := range g.parts[2] {
		g.openWindows(p)
	}
	if !g.shared { // rows in the bucket must be read before newer rows arrive in memory
		stages := []uint32{2, 1} // last stage first, to preserve per-key order
		if g.j.rules[StagesForward] {
			stages = []uint32{1, 2}
		}
		for _, stage := range stages {
			for g.readExchange(stage) {
			}
		}
	}
	if g.stale {
		return nil
	}
	g.advanceWatermarks()
	g.publish()
	return g
}

// own returns the group's partitions of a stage in manifest.
func (g *group) own(manifest *pb.Manifest, stage uint32) (parts []*pb.Partition) {
	for _, p := range stageParts(manifest, stage) {
		if p.Group == g.id {
			parts = append(parts, p)
		}
	}
	return parts
}

// fetch reads rows from a referenced object. A missing object means that the group's manifest is
// stale, so the group restarts.
func (g *group) fetch(object uint32, off, n int64) []row {
	b, err := g.j.bucket.GetRange(g.j.ctx(), g.manifest.Objects[object].Key, off, n)
	if err != nil {
		g.abortStale()
		return nil
	}
	return decode(b)
}

// abortStale stops a group whose manifest references a deleted object.
func (g *group) abortStale() {
	g.stale = true
	g.j.stats["stale reads"]++
	g.k.drop()
	g.k.disconnect()
}

// owns reports whether the group owns the same splits and partitions in another manifest.
func (g *group) owns(manifest *pb.Manifest) bool {
	n := 0
	for _, stage := range []uint32{1, 2} {
		for _, p := range stageParts(manifest, stage) {
			if p.Group == g.id {
				n++
				if !slices.ContainsFunc(g.parts[stage],
					func(x *partition) bool { return x.lo == p.Lo && x.hi == p.Hi }) {
					return false
				}
			}
		}
	}
	own := 0
	for _, s := range checkpoint.SplitsOf(manifest, g.id) {
		if _, mine := g.pos[splitNumber(s)]; !mine {
			return false
		}
		own++
	}
	return own == len(g.pos) && n == len(g.parts[1])+len(g.parts[2])
}

// syncSplits updates the group's splits from its manifest. It removes only fully read splits,
// because the loss of unread rows restarts the group.
func (g *group) syncSplits() {
	listed := map[int]bool{}
	for _, sp := range checkpoint.SplitsOf(g.manifest, g.id) {
		s := splitNumber(sp)
		if _, known := g.pos[s]; !known {
			g.pos[s] = int(sp.Rows)
		}
		g.splits[s], listed[s] = sp, true
	}
	for s, at := range g.pos {
		if !listed[s] && at == splitRows && g.manifest.Sources[0].Live {
			delete(g.pos, s)
			delete(g.splits, s)
		}
	}
}

// watermark returns a split's watermark. A newly discovered split inherits the source's watermark.
func (g *group) watermark(s int) int64 {
	if g.pos[s] == 0 {
		return g.splits[s].WatermarkUs
	}
	return max(g.splits[s].WatermarkUs, origin(s)+int64(g.pos[s]))
}

// committed handles a newly committed manifest.
func (g *group) committed(manifest *pb.Manifest) {
	if manifest.Epoch < g.manifest.Epoch && manifest.Term <= g.manifest.Term {
		return
	}
	g.manifest = manifest
	g.syncSplits()
	g.advanceWatermarks()
	g.publish()
}

// runStep does one step of a group that is connected to its coordinator.
func (g *group) runStep() {
	switch x := g.j.intn(10); {
	case x < 3:
		g.readRows()
	case x < 5:
		if !g.readExchange(1) && !g.readExchange(2) {
			g.advanceWatermarks()
		}
	case x == 5:
		g.progress()
	default:
		g.stepOffline()
	}
}

// stepOffline does one step that needs no coordinator.
func (g *group) stepOffline() {
	switch g.j.intn(4) {
	case 0:
		g.publish()
	case 1:
		g.compact()
	default:
		g.upload()
	}
}

// readRows reads some rows of a random split.
func (g *group) readRows() {
	if g.hold || len(g.pos) == 0 || g.j.overrides.rows != nil && !g.j.overrides.rows(g.k) {
		return
	}
	// Sort the splits, because map order would keep a seed from replaying the same history.
	mine := slices.Sorted(maps.Keys(g.pos))
	i := g.j.intn(len(mine))
	s, lane := mine[i], &g.raw[i%len(g.raw)]
	if g.j.paused(s) || g.j.vanished(s) || len(g.splits[s].After) > 0 {
		return
	}
	for range 1 + g.j.intn(3) {
		if g.pos[s] == splitRows {
			break
		}
		if g.pos[s] >= g.j.available(s) {
			g.recordEmptyRead(s)
			break
		}
		delete(g.idleSplits, s)
		r := rowOf(s, g.pos[s])
		g.pos[s]++
		g.rows++
		*lane = append(*lane, r)
		if g.shared {
			g.sent[1] = append(g.sent[1], r)
		} else {
			g.process(1, r)
		}
	}
	// Without exchanges, the rows have already reached their partitions, so the watermark can
	// follow them at once.
	if !g.shared {
		g.advanceWatermarks()
	}
}

// process adds a row to its partition in a stage, and forwards it downstream.
func (g *group) process(stage uint32, r row) {
	i := slices.IndexFunc(g.parts[stage], func(p *partition) bool { return within(r.hash(stage), p.lo, p.hi) })
	if i < 0 {
		if !g.j.rules[NoRowBounds] {
			g.j.fail("row %d reached a group that does not own its partition of stage %d", r, stage)
			return
		}
		i = 0
	}
	p := g.parts[stage][i]
	p.unflushed = append(p.unflushed, r)
	switch {
	case stage == 2:
		p.out = append(p.out, r)
		if r.end() > p.lane {
			p.windows[r.window()] = true
		} else {
			g.j.stats["late rows"]++
		}
	case g.shared:
		g.sent[2] = append(g.sent[2], r)
	default:
		g.process(2, r)
	}
}

// readExchange reads the next exchange for a stage. It returns false if there is none.
func (g *group) readExchange(stage uint32) bool {
	rd := g.read[stage]
	e := rd.Next(g.manifest)
	if e == nil {
		return false
	}
	from, to, off, n := rd.Span(e)
	if from < to {
		body, err := g.j.bucket.GetRange(g.j.ctx(), g.manifest.Objects[e.Object].Key, off, n)
		if err != nil {
			g.abortStale()
			return false
		}
		for _, b := range e.Blocks[from:to] {
			block := body[:b.Length]
			body = body[b.Length:]
			if !rd.Wants(e, b) {
				continue
			}
			for _, r := range decode(block) {
				if rd.Takes(e, r.hash(stage)) || g.j.rules[NoRowBounds] && len(g.parts[stage]) > 0 {
					g.process(stage, r)
				}
			}
		}
	}
	// The read position must be committed even if no row was taken, or the exchange is never
	// dropped.
	rd.Done(e.Group, e.Snapshot)
	g.dirty = true
	return true
}

// ended reports whether the group has read all input, passed it on, and fired all windows.
func (g *group) ended() bool {
	for _, at := range g.pos {
		if at < splitRows {
			return false
		}
	}
	for stage, parts := range g.parts {
		if slices.ContainsFunc(parts, func(p *partition) bool { return p.watermark < forever }) ||
			len(g.sent[stage]) > 0 {
			return false
		}
	}
	return true
}

func (g *group) progress() {
	_, generation := g.ledger.Fence()
	g.k.conn.send(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{
		Generation: generation,
		Rows:       g.rows,
		Pending:    g.dirty || len(g.published) > 0 || g.swept || len(g.results) > 0 || g.ledger.NeedsResubmit(),
		Ended:      g.ended(),
		Compacted:  uint32(len(g.results)),
	}}})
}
