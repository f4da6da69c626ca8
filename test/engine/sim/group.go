package sim

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/timers"
)

// group runs a worker's assignment, starting from a committed manifest.
type group struct {
	k        *worker
	j        *job
	id       uint32
	manifest *pb.Manifest // newest committed manifest that the group has received
	rows     int64        // rows that it has read
	shared   bool         // there are other groups, so rows go through inboxes and outboxes
	lanes    [2]sourceLane

	pos        map[int]int           // next row of each split
	splits     map[int]*pb.Split     // each split in the newest manifest that lists it
	idleSplits map[int]*timers.Trail // splits whose last read was empty
	followed   map[int]int64         // the watermarks to which such splits have followed the others
	parts      [3][]*partition       // by stage
	inboxes    [3]*inbox             // by stage; nil unless the group is shared and runs the stage
	outboxes   [3]*outbox            // likewise
	dirty      bool                  // there is something to commit besides rows
	rounds     rounds
	backfill   *backfill // nil unless the history is of the kind Edited

	failed           bool              // see abort
	hold             bool              // the coordinator has asked sources to pause
	taking           *pendingSnapshot  // snapshot for which some stage has not frozen yet; nil: none
	pending          *pendingSnapshot  // snapshot that is being uploaded; nil: none
	raw              [2][]row          // rows of each source lane that go to the sink in the source stage
	written          map[section][]row // cache of unpublished output rows
	done             map[string]bool   // publications and removals already done
	published        []*pb.OutputKey   // publications to report with the next snapshot
	swept, sweptLast bool
	tasks            []*pb.CompactionTask
	results          []*pb.CompactionTask // finished compactions; their outputs are in the last object
}

// partition is a hash range of a keyed stage, with its rows since the last snapshot.
type partition struct {
	stage     uint32
	lo, hi    uint64
	watermark int64
	lane      int64 // its lane's watermark; differs only under LowestInput
	unflushed []row
	viewRows  []row           // rows for the edited view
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
		pos:        map[int]int{},
		rounds:     rounds{passed: manifest.Epoch},
		splits:     map[int]*pb.Split{},
		idleSplits: map[int]*timers.Trail{},
		followed:   map[int]int64{},
		written:    map[section][]row{},
		done:       map[string]bool{},
	}
	g.syncSplits()
	for i := range g.lanes {
		g.lanes[i].manifest = manifest
	}
	for _, stage := range []uint32{1, 2} {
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
	for _, p := range g.parts[2] {
		g.openWindows(p)
	}
	if g.j.edited {
		g.openBackfill()
	}
	if g.shared {
		g.connectStages()
	}
	if g.failed {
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
	b, err := checkpoint.GetRange(g.j.ctx(), g.j.bucket, g.manifest.Objects[object], off, n)
	if err != nil {
		g.abort("stale reads")
		return nil
	}
	return decode(b)
}

// abort stops a group that cannot continue, and notifies the coordinator. The cause names the event.
func (g *group) abort(cause string) {
	if !g.failed {
		g.failed = true
		g.j.stats[cause]++
		g.j.tracef("group %d of %s fails: %s", g.id, g.k.name, cause)
		g.k.drop()
		g.k.register(g.manifest.Generation)
	}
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
func (g *group) watermark(split *pb.Split) int64 {
	s := splitNumber(split)
	if trail := g.idleSplits[s]; trail != nil && g.j.rules[UnaskedIdle] && g.j.now.Sub(trail.Polled.UTC()) >= idleAfter {
		g.followed[s] = max(g.followed[s], int64(checkpoint.Front(g.manifest, g.manifest.Sources[0])))
	}
	if g.pos[s] == 0 {
		return max(split.WatermarkUs, g.followed[s])
	}
	return max(split.WatermarkUs, g.followed[s], origin(s)+int64(g.pos[s]))
}

// committed handles a newly committed manifest.
func (g *group) committed(manifest *pb.Manifest) {
	if g.taking != nil && checkpoint.Discoveries(manifest) != checkpoint.Discoveries(g.manifest) {
		g.j.fail("new splits were committed while checkpoint %d was open", g.taking.report.Snapshot)
	}
	g.manifest = manifest
	g.syncSplits()
	g.advanceWatermarks()
	g.publish()
}

// runStep does one step. It needs no coordinator, but its messages are lost without one.
func (g *group) runStep() {
	switch x := g.j.intn(10); {
	case x < 2 && g.backfill != nil && g.j.oneIn(2):
		g.replaySome()
	case x < 2:
		g.readRows()
	case x == 2:
		g.advanceWatermarks()
		g.progress()
	case x == 3:
		g.publish()
		g.compact()
	case g.pending != nil && x < 8:
		g.upload()
	default:
		for stage := range uint32(2) {
			g.flush(stage)
			g.announce(stage)
			for n := g.j.intn(6); n > 0 && !g.failed && g.take(stage+1); n-- {
			}
		}
	}
}

// readRows reads some rows of a random split.
func (g *group) readRows() {
	if g.hold || len(g.pos) == 0 || (g.j.overrides.rows != nil && !g.j.overrides.rows(g.k)) || !g.flush(0) {
		return
	}
	// Sort the splits, because map order would keep a seed from replaying the same history.
	mine := slices.Sorted(maps.Keys(g.pos))
	i := g.j.intn(len(mine))
	s, lane := mine[i], &g.raw[i%len(g.raw)]
	if g.j.paused(s) || g.j.vanished(s) || len(g.splits[s].After) > 0 || !g.adopt(s%len(g.lanes)) {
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
		g.rounds.hasRows = true
		*lane = append(*lane, r)
		g.emit(0, r)
	}
	g.advanceWatermarks()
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
	if r&viewBit != 0 {
		p.viewRows = append(p.viewRows, r&^viewBit)
		return
	}
	if r.time() <= p.watermark && !g.j.mayBeLate(r) {
		g.j.fail("time runs backwards: row %d of time %d reaches stage %d, whose watermark is %d", r, r.time(), stage,
			p.watermark)
	}
	p.unflushed = append(p.unflushed, r)
	if stage == 1 {
		g.emit(1, r)
		if g.backfill != nil {
			g.passChange(r)
		}
		return
	}
	p.out = append(p.out, r)
	if r.end() > p.lane {
		p.windows[r.window()] = true
	} else {
		g.j.stats["late rows"]++
	}
}

// sourcesEnded reports whether the group has read all its input.
func (g *group) sourcesEnded() bool {
	for _, at := range g.pos {
		if at < splitRows {
			return false
		}
	}
	return !g.manifest.Sources[0].Live
}

func (g *group) progress() {
	p := &pb.Progress{
		Generation: g.manifest.Generation,
		Rows:       g.rows,
		Pending:    g.dirty || len(g.published) > 0 || g.swept || len(g.results) > 0,
		Ended:      g.sourcesEnded(),
		Compacted:  uint32(len(g.results)),
	}
	if g.j.synced {
		g.probe()
		p.Building = g.backfill != nil && g.behind()
		p.CaughtUp, p.Discoveries, p.CoveredBy = g.rounds.caughtUp, g.rounds.discoveries, g.rounds.coveredBy
	} else if g.backfill != nil && !g.behind() { // only builds wait for round 1
		p.CaughtUp, p.Discoveries = 1, checkpoint.Discoveries(g.manifest)
	}
	g.k.send(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: p}})
}
