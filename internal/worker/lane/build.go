package lane

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/exchange"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/planner"
)

// inboxDepth and inboxBytes bound the messages of one producer in an inbox, and their size.
const (
	inboxDepth = 8
	inboxBytes = 2 * batch.MaxBytes
)

// New returns the lanes of a group as of manifest. They must run under ctx, or be closed. If the job has
// read all input, there are none.
func New(ctx context.Context, opt Options, manifest *pb.Manifest, group uint32) (*Set, error) {
	s := &Set{
		group:     group,
		stages:    len(opt.Graph.Stages),
		snapshots: newSnapshotter(opt.Hold),
		progress:  newProgress(opt.Notify),
	}
	s.backpressure.memory, s.backpressure.limit = opt.Memory, cmp.Or(opt.Unread, defaultUnread)
	s.backpressure.held.limit = backlogOf(opt.Memory)
	s.manifest.Store(manifest)
	if manifest.Ended {
		return s, nil
	}
	b := &builder{
		opt:      opt,
		set:      s,
		manifest: manifest,
		shared:   slices.ContainsFunc(checkpoint.Owners(manifest), func(owner uint32) bool { return owner != group }),
		stages:   make([]*stageLanes, len(opt.Graph.Stages)),
	}
	// Inboxes come first, because the lanes of a stage send to those of the next one.
	for _, st := range opt.Graph.Stages {
		b.stages[st.ID] = b.plan(st)
	}
	for _, st := range opt.Graph.Stages {
		for i := range b.stages[st.ID].n {
			if err := b.lane(ctx, st, i); err != nil {
				return nil, err
			}
		}
	}
	for _, st := range opt.Graph.Stages {
		if err := b.reader(ctx, st); err != nil {
			return nil, err
		}
	}
	s.splitAssigner = newSplitAssigner(manifest, group, s.sources)
	return s, nil
}

// builder creates the lanes of a group from a manifest.
type builder struct {
	opt      Options
	set      *Set
	manifest *pb.Manifest
	// shared is whether other groups have a share of the job: stages then exchange rows through the bucket. It is
	// true for a group that stands by as well, which has no lanes that could take rows in memory.
	shared bool
	stages []*stageLanes
	limit  *limiter
	align  *aligner
	peers  map[string]*sourcePeers // by source
}

// latest implements operators.Lane.Latest. Of several sources, it goes by the one that ends first, because an operator may
// read only that one.
func (b *builder) latest() base.Time {
	if b.shared {
		return base.NoTime
	}
	first := base.EndOfTime
	for _, src := range b.opt.Graph.Stages[0].Sources {
		top := b.peers[src.Spec.Name].highest()
		if top != base.NoTime { // a watermark, which is behind the latest row
			top += base.Time(src.Spec.Source.MaxDelay.Microseconds())
		}
		first = min(first, top)
	}
	return first
}

// stageLanes describes the lanes of one stage. It is known before they are created.
type stageLanes struct {
	n       int // number of lanes
	inboxes []*exchange.Inbox
	ranges  [][]rowkey.Range // by lane
	first   []int            // by input: number of its first producer in each inbox
	all     []rowkey.Range   // partitions of all groups
	parts   []*pb.Partition  // partitions of this group
}

// plan decides how many lanes a stage has, and which of them owns which partitions.
func (b *builder) plan(st *planner.Stage) *stageLanes {
	s := &stageLanes{}
	if !st.Keyed() {
		splits := 0
		for range checkpoint.SplitsOf(b.manifest, b.set.group) {
			splits++
		}
		for _, src := range b.manifest.Sources {
			if src.Live {
				splits = b.opt.Lanes // as many as may come
			}
		}
		s.n = max(1, min(b.opt.Lanes, splits))
		b.limit = newLimiter(b.opt.Rate, b.opt.Clock)
		b.align = newAligner(s.n)
		b.peers = map[string]*sourcePeers{}
		for _, src := range st.Sources {
			b.peers[src.Spec.Name] = newSourcePeers(s.n)
		}
		return s
	}
	for _, p := range checkpoint.StageOf(b.manifest, uint32(st.ID)).GetPartitions() {
		s.all = append(s.all, rowkey.Range{Lo: p.Lo, Hi: p.Hi})
		if p.Group == b.set.group {
			s.parts = append(s.parts, p)
		}
	}
	s.ranges = laneRanges(s.parts, b.opt.Lanes)
	s.n = len(s.ranges)
	producers := make([]int, len(st.Inputs))
	first := 0
	for i, e := range st.Inputs {
		producers[i] = 1 // the exchangeReader
		if !b.shared {
			producers[i] = b.stages[e.From.Stage].n
		}
		s.first = append(s.first, first)
		first += producers[i]
	}
	bytes := int64(inboxBytes)
	if m := b.opt.Memory; m != nil { // all queues together get a quarter as much as the state
		bytes = max(1, min(bytes, m.Limit()/int64(4*len(b.stages)*max(1, s.n*first))))
	}
	for range s.n {
		in := exchange.NewInbox(producers, inboxDepth, bytes)
		s.inboxes = append(s.inboxes, in)
		b.set.inboxes = append(b.set.inboxes, in)
	}
	return s
}

// laneRanges divides partitions among about n lanes. Each lane gets neighbouring partitions with
// the same watermark. With the lowest watermark of a mixed lane, a partition would accept a row as
// in time for a window that it has already fired.
func laneRanges(parts []*pb.Partition, n int) [][]rowkey.Range {
	size := (len(parts) + n - 1) / max(1, n)
	var lanes [][]rowkey.Range
	for i, p := range parts {
		if i == 0 || len(lanes[len(lanes)-1]) >= size || !checkpoint.SameWatermarks(p, parts[i-1]) {
			lanes = append(lanes, nil)
		}
		lanes[len(lanes)-1] = append(lanes[len(lanes)-1], rowkey.Range{Lo: p.Lo, Hi: p.Hi})
	}
	return lanes
}

// reader creates the exchangeReader of a stage if it needs one: always if the job has several
// groups, and otherwise if rows for the stage are left in the bucket.
func (b *builder) reader(ctx context.Context, st *planner.Stage) error {
	s := b.stages[st.ID]
	waiting := slices.ContainsFunc(b.manifest.Exchanges, func(e *pb.Exchange) bool { return int(e.Stage) == st.ID })
	if !st.Keyed() || s.n == 0 || !b.shared && !waiting {
		return nil
	}
	r := &exchangeReader{
		stage:        st.ID,
		inboxes:      s.inboxes,
		storage:      b.opt.Storage,
		progress:     b.set.progress,
		snapshots:    b.set.snapshots,
		wake:         make(chan struct{}, 1),
		backpressure: &b.set.backpressure,
		manifests:    make(chan *pb.Manifest, 1),
		drain:        !b.shared,
		done:         ctx.Done(),
		read:         checkpoint.NewExchangeCursor(b.manifest, uint32(st.ID), b.set.group),
	}
	r.manifests <- b.manifest
	lane, used := 0, 0
	var bounds []uint32 // where the next lanes begin; no rows arrive for gaps between the group's partitions
	for _, p := range s.parts {
		if used == len(s.ranges[lane]) {
			lane, used = lane+1, 0
			bounds = append(bounds, uint32(p.Lo))
		}
		used++
	}
	for i, e := range st.Inputs {
		k, err := newKeyer(e.From)
		if err != nil {
			return err
		}
		in := readerInput{
			rows:     e.From.Out.Columns,
			keys:     k,
			scatter:  batch.NewScatter(bounds),
			producer: s.first[i],
			sent:     base.NoTime,
		}
		if p := e.From.NewPreAggregator(); p != nil {
			in.sums = p.Schema()
		}
		in.feed = feedOf(b.opt.Graph, e)
		r.inputs = append(r.inputs, in)
	}
	b.set.readers = append(b.set.readers, r)
	return nil
}

// FlowOf returns the inputs of the keyed stages of a job.
func FlowOf(g *planner.Graph) checkpoint.Flow {
	flow := checkpoint.Flow{}
	for _, st := range g.Stages {
		for _, in := range st.Inputs {
			flow[uint32(st.ID)] = append(flow[uint32(st.ID)], feedOf(g, in))
		}
	}
	return flow
}

func feedOf(g *planner.Graph, in *planner.Input) checkpoint.Feed {
	if in.From.Stage != 0 {
		return checkpoint.Feed{Stage: uint32(in.From.Stage), Inputs: in.From.Inputs}
	}
	return checkpoint.Feed{Sources: sourcesOf(g, in.From)}
}

// sourcesOf returns the sources whose rows reach a node of stage 0.
func sourcesOf(g *planner.Graph, n *planner.Node) (names []string) {
	if n.Spec.Source != nil {
		return []string{n.Spec.Name}
	}
	for _, in := range n.Spec.Inputs {
		names = append(names, sourcesOf(g, g.Nodes[in])...)
	}
	return names
}

// env returns the environment of connectors.
func (b *builder) env() connectors.Env {
	env := connectors.Env{Job: b.manifest.Job, Run: b.manifest.Run, Log: b.opt.Log, Now: b.opt.Clock.Now}
	if b.opt.Memory != nil {
		env.BufferBytes = max(1<<20, b.opt.Memory.Limit()*2/5/int64(max(1, len(b.manifest.Sources))))
	}
	return env
}

// lane creates lane i of a stage with its operators.
func (b *builder) lane(ctx context.Context, st *planner.Stage, i int) error {
	base := lane{
		scope:     scope{stage: st.ID, meter: newMeter(b.opt.Clock, base.NoTime)},
		index:     i,
		watermark: base.NoTime,
		dirty:     new(atomic.Bool),
		held:      &b.set.backpressure.held,
		spiller:   b.spiller(ctx),
		copyState: func() bool { return false },
	}
	base.dead = &deadLetters{fail: b.opt.FailOnBad, held: base.held}
	if !st.Keyed() {
		l := &sourceLane{
			lane:         base,
			clock:        b.opt.Clock,
			limit:        b.limit,
			align:        b.align,
			progress:     b.set.progress,
			snapshots:    b.set.snapshots,
			backpressure: &b.set.backpressure,
			scheduler:    newSplitScheduler(b.stages[st.ID].n, b.opt.Memory),
			wake:         make(chan struct{}, 1),
			found:        checkpoint.Discoveries(b.manifest),
			env:          b.env(),
		}
		l.env.MaxRows = chunkRows(b.opt.Rate)
		b.set.sources = append(b.set.sources, l)
		heads, err := b.wire(ctx, st, &l.lane)
		if err != nil {
			return err
		}
		return b.splits(st, l, heads)
	}
	s := b.stages[st.ID]
	l := &keyedLane{
		lane:         base,
		inbox:        s.inboxes[i],
		clock:        b.opt.Clock,
		progress:     b.set.progress,
		snapshots:    b.set.snapshots,
		backpressure: &b.set.backpressure,
		wake:         make(chan struct{}, 1),
	}
	b.set.keyed = append(b.set.keyed, l)
	l.ranges = s.ranges[i]
	l.watermarks = checkpoint.InputWatermarks(partitionsIn(b.manifest, st.ID, l.ranges)[0], len(st.Inputs))
	l.watermark = slices.Min(l.watermarks)
	l.copyState = l.copySome
	l.meter.watermark.Store(int64(l.watermark))
	dec, err := rowkey.NewDecoder(st.KeyFields)
	if err != nil {
		return err
	}
	l.keyDecoder, l.dead.keys = dec, l.keyValues
	heads, err := b.wire(ctx, st, &l.lane)
	if err != nil {
		return err
	}
	for _, e := range st.Inputs {
		l.entry = append(l.entry, heads[e.From.Spec.ID])
	}
	return nil
}

// splits gives a source lane its share of the group's splits. Open splits are dealt out in turn.
// Ended ones belong to a lane too, because every report must cover them.
func (b *builder) splits(st *planner.Stage, l *sourceLane, heads map[int][]target) error {
	k := 0
	for _, src := range st.Sources {
		impl, ok := src.Spec.Impl.(connectors.Source)
		if !ok {
			return fmt.Errorf("source %q: %T does not implement connectors.Source",
				src.Spec.Name, src.Spec.Impl)
		}
		in := &sourceInput{
			name:         src.Spec.Name,
			spec:         src.Spec.Source,
			impl:         impl,
			sharedClient: b.set.clients.Of(src.Spec.Name),
			schema:       src.Out.Columns,
			where:        src.Where,
			dictionaries: src.Enabled.Has(operator.EmitDictionaries) && !(b.shared && src.ShufflesDictionaries),
			flow:         b.opt.Flows[src.Spec.Name],
			to:           heads[src.Spec.ID],
			sent:         base.NoTime,
			peers:        b.peers[src.Spec.Name],
		}
		var err error
		if in.time, err = stateless.EventTime(src.Spec.Source, src.Out.Columns); err != nil {
			return fmt.Errorf("source %q: %w", src.Spec.Name, err)
		}
		committed := checkpoint.SourceOf(b.manifest, src.Spec.Name)
		in.live, in.high = committed.GetLive(), checkpoint.WatermarkOf(committed)
		in.sequential = committed.GetSequential()
		if err := in.setColumns(committed.GetSchema()); err != nil {
			return err
		}
		l.inputs = append(l.inputs, in)
		for _, s := range committed.GetSplits() {
			if s.Group != b.set.group {
				continue
			}
			owner := k % b.stages[st.ID].n
			if _, captures := impl.(connectors.CaptureSource); in.sequential || captures { // tables may share a reader
				owner = sequentialLane
			}
			if !s.Ended {
				k++
			}
			if owner == l.index {
				l.splits = append(l.splits, resumed(in, s))
			}
		}
	}
	l.showSplits()
	return nil
}

// rangeName returns the range in the ids of the lane's outputs: the start of its hash range or, in
// stage 0, its group and number. No two lanes of a job have the same one: a sink may remember only
// the last number of each range.
func (l *lane) rangeName(group uint32) string {
	if len(l.ranges) == 0 {
		return fmt.Sprintf("s%d.%03d", group, l.index)
	}
	return fmt.Sprintf("%d.%08x", l.stage, uint32(l.ranges[0].Lo))
}
