package sim

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// group is the share of the job that a worker runs, started from a committed manifest.
type group struct {
	k        *worker
	j        *job
	id       uint32
	manifest *pb.Manifest // newest committed manifest that the group has received
	start    int64        // rows that the group had read in the manifest from which it started
	rows     int64        // rows that it has read since
	shared   bool         // other groups own partitions, so rows go through the bucket
	ledger   *checkpoint.Ledger
	lanes    [2]sourceLane

	pos    map[int]int                           // next row of each split
	splits map[int]*pb.Split                     // each split in the newest manifest that lists it
	silent map[int]silence                       // silence of each split without rows
	parts  map[uint32][]*part                    // partitions by stage
	read   map[uint32]*checkpoint.ExchangeCursor // progress of reading exchanges, by stage
	sent   map[uint32][]row                      // rows for exchanges, by stage
	news   bool                                  // there is something to commit besides rows

	stale            bool              // an object was missing; see behind
	hold             bool              // the coordinator has asked sources to pause
	pending          *pendingSnapshot  // snapshot in progress; nil: none
	lastReport       *pb.Report        // report of the last snapshot
	raw              [2][]row          // rows of each source lane that go to the sink in the source stage
	open             map[place]uint64  // numbers of the open outputs
	written          map[section][]row // output rows that this group wrote, kept in memory until they are published
	done             map[string]bool   // publications and removals already done
	published        []*pb.OutputKey   // publications to report with the next snapshot
	swept, sweptLast bool
	tasks            []*pb.CompactionTask
	results          []*pb.CompactionTask // finished compactions; their outputs are in the last object
}

// part is a partition, with the rows that no pack contains yet.
type part struct {
	stage   uint32
	lo, hi  uint64
	mark    int64 // watermark
	lane    int64 // watermark of its lane; equal to mark unless MixLanes or LowestInput is switched off
	fresh   []row
	out     []row           // rows for the sink
	windows map[window]bool // windows that have rows and have not fired
}

func newGroup(k *worker, manifest *pb.Manifest, id uint32) *group {
	g := &group{
		k:        k,
		j:        k.j,
		id:       id,
		manifest: manifest,
		shared:   checkpoint.Distributed(manifest),
		ledger:   checkpoint.NewLedger(manifest, id),
		pos:      map[int]int{},
		splits:   map[int]*pb.Split{},
		silent:   map[int]silence{},
		parts:    map[uint32][]*part{},
		read:     map[uint32]*checkpoint.ExchangeCursor{},
		sent:     map[uint32][]row{},
		open:     map[place]uint64{},
		written:  map[section][]row{},
		done:     map[string]bool{},
	}
	g.start = checkpoint.RowsOf(manifest)[id]
	for i := range g.lanes {
		g.lanes[i].found = checkpoint.Discoveries(manifest)
	}
	g.join()
	for _, stage := range []uint32{1, 2} {
		g.read[stage] = checkpoint.NewExchangeCursor(manifest, stage, id)
		if g.j.rules[ForgetsRead] {
			for _, p := range g.read[stage].Parts {
				clear(p.Read)
			}
		}
		for _, p := range g.own(manifest, stage) {
			g.parts[stage] = append(g.parts[stage], &part{
				stage:   stage,
				lo:      p.Lo,
				hi:      p.Hi,
				mark:    markOf(p),
				lane:    markOf(p),
				windows: map[window]bool{},
			})
		}
	}
	// The group continues the open outputs of its predecessor.
	for _, o := range manifest.Outputs {
		if !o.Closed && o.Group == id {
			g.open[place{o.Sink, o.Range}] = o.Number
		}
	}
	for _, p := range g.parts[2] {
		g.openWindows(p)
	}
	if !g.shared { // rows in the bucket must be read before newer ones arrive in memory
		stages := []uint32{2, 1} // last stage first; otherwise auditor.overtaken fails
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
	g.adopt()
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

// fetch reads rows of an object that the manifest names. If the object is missing, the group's manifest is
// outdated, and the group restarts.
func (g *group) fetch(object uint32, off, n int64) []row {
	b, err := g.j.bucket.GetRange(g.j.ctx(), g.manifest.Objects[object].Key, off, n)
	if err != nil {
		g.behind()
		return nil
	}
	return decode(b)
}

// behind stops the group because its manifest names an object that has been deleted.
func (g *group) behind() {
	g.stale = true
	g.j.stats["stale reads"]++
	g.k.drop()
	g.k.lost()
}

// owns reports whether the group owns the same splits and partitions in another manifest.
func (g *group) owns(manifest *pb.Manifest) bool {
	n := 0
	for _, stage := range []uint32{1, 2} {
		for _, p := range stageParts(manifest, stage) {
			if p.Group == g.id {
				n++
				if !slices.ContainsFunc(g.parts[stage], func(x *part) bool { return x.lo == p.Lo && x.hi == p.Hi }) {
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

// join brings the group's splits up to date with its manifest. Only those that have been read to their
// end are removed: if the rows of a split are lost, the group restarts.
func (g *group) join() {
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

// low returns the watermark of a split. One that appeared later begins with that of its source.
func (g *group) low(s int) int64 {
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
	g.join()
	g.adopt()
	g.publish()
}

// turn does one step of a group that is connected to its coordinator.
func (g *group) turn() {
	switch x := g.j.intn(10); {
	case x < 3:
		g.readRows()
	case x < 5:
		if !g.readExchange(1) && !g.readExchange(2) {
			g.adopt()
		}
	case x == 5:
		g.progress()
	default:
		g.alone()
	}
}

// alone does one step that needs no coordinator.
func (g *group) alone() {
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
	if g.hold || len(g.pos) == 0 || g.j.plan.rows != nil && !g.j.plan.rows(g.k) {
		return
	}
	mine := make([]int, 0, len(g.pos))
	for s := range g.pos {
		mine = append(mine, s)
	}
	slices.Sort(mine)
	i := g.j.intn(len(mine))
	s, lane := mine[i], &g.raw[i%len(g.raw)]
	if g.j.rests(s) || g.j.vanished(s) || len(g.splits[s].After) > 0 {
		return
	}
	for range 1 + g.j.intn(3) {
		if g.pos[s] == splitRows {
			break
		}
		if g.pos[s] >= g.j.there(s) {
			g.nothing(s)
			break
		}
		delete(g.silent, s)
		r := rowOf(s, g.pos[s])
		g.pos[s]++
		g.rows++
		*lane = append(*lane, r)
		if g.shared {
			g.sent[1] = append(g.sent[1], r)
		} else {
			g.take(1, r)
		}
	}
	if !g.shared {
		g.adopt()
	}
}

// take adds a row to its partition of a stage, which passes it on.
func (g *group) take(stage uint32, r row) {
	i := slices.IndexFunc(g.parts[stage], func(p *part) bool { return within(r.hash(stage), p.lo, p.hi) })
	if i < 0 {
		if !g.j.rules[NoRowClip] {
			g.j.fail("row %d reached a group that does not own its partition of stage %d", r, stage)
			return
		}
		i = 0
	}
	p := g.parts[stage][i]
	p.fresh = append(p.fresh, r)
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
		g.take(2, r)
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
			g.behind()
			return false
		}
		for _, b := range e.Blocks[from:to] {
			block := body[:b.Length]
			body = body[b.Length:]
			if !rd.Wants(e, b) {
				continue
			}
			for _, r := range decode(block) {
				if rd.Takes(e, r.hash(stage)) || g.j.rules[NoRowClip] && len(g.parts[stage]) > 0 {
					g.take(stage, r)
				}
			}
		}
	}
	rd.Done(e.Group, e.Snapshot)
	g.news = true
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
		if slices.ContainsFunc(parts, func(p *part) bool { return p.mark < forever }) || len(g.sent[stage]) > 0 {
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
		Pending:    g.news || len(g.published) > 0 || g.swept || len(g.results) > 0 || g.ledger.NeedsResubmit(),
		Ended:      g.ended(),
		Compacted:  uint32(len(g.results)),
	}}})
}
