package sim

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// The limits of package exchange, scaled down to a job with a few dozen rows.
const (
	credits    = 2 // unread shuffle objects at which a stage waits
	fullRows   = 2 // rows at which a shuffle object is full
	inlineRows = 1 // rows up to which it travels inside its notice
)

// newFlow returns the stage graph of the job.
func newFlow() checkpoint.Flow {
	return checkpoint.Flow{1: {{Sources: []string{"src"}}}, 2: {{Stage: 1, Inputs: []uint32{rowInput}}}}
}

// outbox holds the rows that a stage sends to other groups.
type outbox struct {
	rows     []row
	sealed   []*sealed // in order
	unread   []string  // keys of the objects that hold a credit
	sequence uint64
	barrier  uint64 // the last barrier that the stage has passed
}

// sealed is a notice that has not been sent yet.
type sealed struct {
	notice *pb.Notice
	body   []byte // of the shuffle object; nil once it is uploaded
}

// inbox holds the input of a keyed stage. Like exchange.Inbox, it aligns barriers.
type inbox struct {
	queues   []*queue
	progress map[uint32]timers.Source // by sender: the summary of its barrier, once that is queued
}

// queue holds the notices of one sender. The group's own rows arrive as inline notices.
type queue struct {
	sender   uint32
	notices  []*pb.Notice
	sequence uint64 // of the last notice
	aligning bool
}

func (g *group) connectStages() {
	for stage := range uint32(2) {
		senders := checkpoint.GroupsIn(g.manifest, stage)
		if slices.Contains(senders, g.id) {
			g.outboxes[stage] = &outbox{barrier: g.manifest.Epoch}
		}
		if len(g.parts[stage+1]) == 0 {
			continue
		}
		in := &inbox{progress: map[uint32]timers.Source{}}
		for _, id := range senders {
			in.queues = append(in.queues, &queue{sender: id})
		}
		g.inboxes[stage+1] = in
	}
}

// owner returns the group that processes a row in a keyed stage.
func (g *group) owner(stage uint32, r row) uint32 {
	parts := stageParts(g.manifest, stage)
	return parts[slices.IndexFunc(parts, func(p *pb.Partition) bool { return within(r.hash(stage), p.Lo, p.Hi) })].Group
}

// emit passes a row from a stage to the next one.
func (g *group) emit(stage uint32, r row) {
	switch {
	case g.shared && g.owner(stage+1, r) != g.id:
		g.outboxes[stage].rows = append(g.outboxes[stage].rows, r)
	case g.shared && !g.j.rules[OwnRowsFirst]:
		g.enqueue(&pb.Notice{Stage: stage, Sender: g.id, Blocks: []*pb.ShuffleBlock{{Inline: encode([]row{r})}}})
	default:
		g.process(stage+1, r)
	}
}

func (g *group) hasCredit(stage uint32) bool {
	unread := len(g.outboxes[stage].unread)
	if other := g.outboxes[1-stage]; g.j.rules[SharedCredits] && other != nil {
		unread += len(other.unread)
	}
	return unread < credits
}

// flush seals the rows of a stage if they fill an object. It returns false if the stage must wait
// for a credit.
func (g *group) flush(stage uint32) bool {
	if o := g.outboxes[stage]; o == nil || len(o.rows) < fullRows {
		return true
	}
	if !g.hasCredit(stage) {
		g.j.stats["waits for a credit"]++
		return false
	}
	g.seal(stage, &pb.Notice{})
	return true
}

// sendBarrier sends a barrier to all readers of a stage, behind its remaining rows.
func (g *group) sendBarrier(stage uint32, n uint64, progress timers.Source) {
	live, open, lowest, highest := progress.Fields()
	inputs := []*pb.InputProgress{{Stage: stage + 1, Summaries: []*pb.TimeSummary{{
		Version:   progress.Version,
		Live:      live,
		Open:      open,
		LowestUs:  int64(lowest),
		HighestUs: int64(highest),
	}}}}
	if !g.j.rules[SkipEmptyBarriers] || len(g.outboxes[stage].rows) > 0 {
		g.seal(stage, &pb.Notice{Barrier: n, Progress: inputs})
	}
	g.outboxes[stage].barrier = n
	if g.inboxes[stage+1] != nil {
		g.enqueue(&pb.Notice{Stage: stage, Sender: g.id, Barrier: n, Progress: inputs})
	}
}

// seal completes a notice with the rows of a stage, in one block for each reader, and queues it.
func (g *group) seal(stage uint32, n *pb.Notice) {
	o, blocks := g.outboxes[stage], map[uint32][]row{}
	o.sequence++
	n.Term, n.Generation = g.manifest.Term, g.manifest.Generation
	n.Stage, n.Sender, n.Sequence = stage, g.id, o.sequence
	for _, r := range o.rows {
		reader := g.owner(stage+1, r)
		blocks[reader] = append(blocks[reader], r)
	}
	var body []byte
	for _, reader := range slices.Sorted(maps.Keys(blocks)) {
		rows := encode(blocks[reader])
		b := &pb.ShuffleBlock{Reader: reader, Length: int64(len(rows)), Crc: crc32.ChecksumIEEE(rows)}
		if len(o.rows) <= inlineRows {
			b.Inline = rows
			g.j.stats["inline notices"]++
		} else {
			b.Offset, body = int64(len(body)), append(body, rows...)
		}
		n.Blocks = append(n.Blocks, b)
	}
	if body != nil {
		n.Object = g.j.paths.Shuffle(n.Term, n.Generation, fmt.Sprintf("%016x", g.random()))
		o.unread = append(o.unread, n.Object)
		g.j.shuffles[n.Object] = &shuffleObject{generation: n.Generation, after: o.barrier}
		g.j.stats["shuffle objects"]++
	}
	o.rows, o.sealed = nil, append(o.sealed, &sealed{n, body})
}

// announce uploads the next shuffle object of a stage, or sends the next notice.
func (g *group) announce(stage uint32) {
	o := g.outboxes[stage]
	if o == nil || len(o.sealed) == 0 {
		return
	}
	switch x := o.sealed[0]; {
	case x.body != nil:
		if g.j.rules[EarlyNotice] {
			g.k.send(&pb.FromWorker{Message: &pb.FromWorker_Notice{Notice: x.notice}})
		}
		if g.put(x.notice.Object, x.body) {
			x.body = nil
		}
	case g.j.rules[BarrierCredit] && x.notice.Barrier != 0 && !g.hasCredit(stage):
	default:
		o.sealed = o.sealed[1:]
		g.k.send(&pb.FromWorker{Message: &pb.FromWorker_Notice{Notice: x.notice}})
	}
}

// released returns the credit of a shuffle object.
func (g *group) released(key string) {
	for stage, o := range g.outboxes {
		if o != nil && !(stage == 0 && g.j.overrides.holdCredits) {
			o.unread = slices.DeleteFunc(o.unread, func(k string) bool { return k == key })
		}
	}
}

// notice queues a notice from another group.
func (g *group) notice(n *pb.Notice) {
	if n.Term != g.manifest.Term || n.Generation != g.manifest.Generation {
		return
	}
	q := g.queueOf(n)
	if q == nil {
		g.j.fail("group %d got a notice from stage %d of group %d, which it does not read", g.id, n.Stage, n.Sender)
		return
	}
	if n.Sequence != q.sequence+1 {
		g.abort("notices out of sequence")
		return
	}
	q.sequence++
	g.enqueue(n)
}

func (g *group) queueOf(n *pb.Notice) *queue {
	if in := g.inboxes[n.Stage+1]; in != nil {
		if i := slices.IndexFunc(in.queues, func(q *queue) bool { return q.sender == n.Sender }); i >= 0 {
			return in.queues[i]
		}
	}
	return nil
}

func (g *group) enqueue(n *pb.Notice) {
	in, q := g.inboxes[n.Stage+1], g.queueOf(n)
	q.notices = append(q.notices, n)
	if n.Barrier == 0 {
		return
	}
	s := n.Progress[0].Summaries[0]
	in.progress[n.Sender] = timers.SourceOf(s.Version, s.Live, s.Open, base.Time(s.LowestUs), base.Time(s.HighestUs))
	if g.j.rules[EagerWatermark] && len(in.progress) == len(in.queues) {
		g.raise(n.Stage+1, g.merged(in))
	}
}

// take lets a keyed stage process the next notice of a random sender. It reports whether there was
// one.
func (g *group) take(stage uint32) bool {
	in := g.inboxes[stage]
	if in == nil || !g.flush(stage) {
		return false
	}
	var ready []*queue
	for _, q := range in.queues {
		unblocked := !q.aligning || g.j.rules[BehindBarrier]
		released := q.sender == g.id || !g.j.overrides.holdInput
		if len(q.notices) > 0 && unblocked && released {
			ready = append(ready, q)
		}
	}
	if len(ready) == 0 {
		return false
	}
	q := ready[g.j.intn(len(ready))]
	if g.j.rules[AnyOrder] && len(q.notices) > 1 && q.notices[0].Barrier == 0 && q.notices[1].Barrier == 0 {
		q.notices[0], q.notices[1] = q.notices[1], q.notices[0]
	}
	n := q.notices[0]
	q.notices = q.notices[1:]
	for _, r := range g.block(n) {
		g.process(stage, r)
	}
	if g.failed {
		return false
	}
	if n.Object != "" && len(n.Blocks) > 0 {
		g.k.send(&pb.FromWorker{Message: &pb.FromWorker_Consumed{Consumed: &pb.Consumed{Object: n.Object}}})
	}
	if n.Barrier != 0 {
		q.aligning = true
		g.align(stage, n.Barrier)
	}
	return true
}

// block returns the group's rows of a notice. If they are missing or damaged, the group fails.
func (g *group) block(n *pb.Notice) []row {
	if len(n.Blocks) == 0 {
		return nil
	}
	b, j := n.Blocks[0], g.j
	if n.Object == "" {
		return decode(b.Inline)
	}
	if j.fault(25) {
		j.spoil(n.Object, j.intn(2) == 0)
	}
	object, _, err := j.bucket.Get(j.ctx(), n.Object)
	if err != nil {
		if n.Generation == j.current.Generation && j.current.FinishedUs == 0 && !j.shuffles[n.Object].spoiled {
			j.fail("shuffle object %s is missing, although group %d still needs it", n.Object, g.id)
		}
		g.abort("missing shuffle objects")
		return nil
	}
	body := object[b.Offset : b.Offset+b.Length]
	switch {
	case crc32.ChecksumIEEE(body) != b.Crc && !j.rules[NoChecksum]:
		g.abort("damaged shuffle objects")
		return nil
	case j.rules[NoRowBounds]:
		return decode(object)
	}
	return decode(body)
}

// align freezes a stage once it has taken barrier n from every sender.
func (g *group) align(stage uint32, n uint64) {
	in, missing := g.inboxes[stage], 0
	for _, q := range in.queues {
		if !q.aligning {
			missing++
		}
	}
	switch early := g.j.rules[FreezeEarly]; {
	case g.taking != nil && g.taking.report.Snapshot == n:
		if missing == 0 || (missing == 1 && early) {
			g.raise(stage, g.merged(in))
			g.freeze(stage)
		}
	case !early:
		g.j.fail("stage %d of group %d got barrier %d outside of that checkpoint", stage, g.id, n)
	}
	if missing == 0 {
		clear(in.progress)
		for _, q := range in.queues {
			q.aligning = false
		}
	}
}

// merged returns the watermark that the barriers in an inbox announce together.
func (g *group) merged(in *inbox) int64 {
	if own, ok := in.progress[g.id]; ok && g.j.rules[OwnSummary] {
		return int64(own.Watermark())
	}
	var all []timers.Source
	for _, sender := range slices.Sorted(maps.Keys(in.progress)) {
		all = append(all, in.progress[sender])
	}
	return int64(g.merge(all...).Watermark())
}

func (g *group) merge(summaries ...timers.Source) timers.Source {
	all := summaries[0]
	for _, s := range summaries[1:] {
		if s.Version != all.Version {
			g.j.stats["summaries of different versions"]++
		}
		if g.j.rules[AnyVersion] {
			s.Version = all.Version
		}
		all.Merge(s)
	}
	return all
}
