package lane

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstate"
)

// operatorState is the keyed state of one operator in one lane. Each operator has its own store, so
// that its state can be evicted while an operator upstream is in the middle of a batch.
type operatorState struct {
	*objstate.Store
	lane *lane
	node *node
	fed  bool // the operator has had rows since the last call of relieve

	prefetcher prefetcher

	// The store reads spilled segments on top of the committed state, until their snapshot is
	// committed.
	spilled    []segmentBytes
	spilledFor exchange.Snapshot
}

// attach connects the state to its operator. Buffered changes point into the state, so an operator
// that has them can spill only if it can flush early.
func (s *operatorState) attach(n *node) {
	s.node, n.state = n, s
	s.lane.states = append(s.lane.states, s)
	if n.imported != nil { // it has no changes of its own
		return
	}
	_, holds := n.op.(operator.Flusher)
	if _, early := n.op.(operator.EarlyFlusher); early || !holds {
		s.SpillWith(s.spill)
	}
}

// relieve evicts or spills state if memory is short. The operator must not be running.
func (s *operatorState) relieve() error {
	s.fed = false
	return s.Reclaim()
}

// feed passes b to the operator, and takes ownership of one reference. If the state for all its
// rows may not fit into memory, the operator gets them in several steps.
func (s *operatorState) feed(in int, b *batch.Batch) error {
	if s.fed { // an operator upstream is emitting many batches for one event
		if err := s.relieve(); err != nil {
			b.Release()
			return err
		}
	}
	s.fed = true
	if s.prefetcher.begin(s.node, in, b) {
		return s.feedPaged(in, b)
	}
	n := s.Admit(b.Len())
	if n == b.Len() {
		return s.node.process(in, b)
	}
	defer b.Release()
	return s.feedSteps(in, b, selectedRows(b, s.LoadsEntries()), n)
}

// feedPaged is feed for rows whose state is read from segments. These are sorted by hash, so in that
// order the steps make a single pass over them, however little of them the cache holds.
//
// No operator depends on the order of rows with different keys, since these may be in different
// lanes.
func (s *operatorState) feedPaged(in int, b *batch.Batch) error {
	rows := selectedRows(b, true)
	// The reader of an index or an ordered table divides its batch into steps again, so the batch
	// itself must be in that order. The results of such an operator often are already.
	if !s.prefetcher.tables.LoadsOnlyKeys() && !slices.IsSorted(rows) {
		b = batch.Permute(b, rows)
		rows = selectedRows(b, false)
	}
	defer b.Release()
	s.lane.isPaged = true
	for len(rows) > 0 {
		fetched, missed := s.prefetcher.load(b, rows)
		var err error
		if n := s.Admit(fetched); n == b.Len() {
			b.Retain()
			err = s.node.process(in, b)
		} else {
			err = s.feedSteps(in, b, rows[:fetched], n)
		}
		// An operator that buffers its changes reads ordered tables and windows only when it flushes.
		// By the barrier, later fetches may have evicted their blocks from the cache.
		if err == nil && missed && !s.prefetcher.tables.LoadsOnlyKeys() {
			err = s.node.flushEarly()
		}
		if err != nil {
			return err
		}
		rows = rows[fetched:]
	}
	return nil
}

// selectedRows returns a copy of the selection of b. If it is ordered by hash32, the rows of each key
// keep their order.
func selectedRows(b *batch.Batch, byHash bool) []int32 {
	rows := operator.Selected(b, make([]int32, b.Len()))
	if !byHash {
		return rows
	}
	order := make([]uint64, len(rows))
	for i, row := range rows {
		order[i] = uint64(rowkey.Hash32(b.Hashes[row]))<<32 | uint64(row)
	}
	slices.Sort(order)
	for i, x := range order {
		rows[i] = int32(uint32(x))
	}
	return rows
}

// feedSteps passes rows of b to the operator in steps. Admit has allowed n rows for the first.
func (s *operatorState) feedSteps(in int, b *batch.Batch, rows []int32, n int) error {
	// If a key may be expensive to load, all its rows go into the same step.
	byKey := s.LoadsEntries()
	for ; len(rows) > 0; n = s.Admit(len(rows)) {
		for byKey && n < len(rows) && rowkey.Hash32(b.Hashes[rows[n]]) == rowkey.Hash32(b.Hashes[rows[n-1]]) {
			n++
		}
		slices.Sort(rows[:n])
		b.Retain()
		if err := s.node.process(in, batch.Select(b, rows[:n:n])); err != nil {
			return err
		}
		if err := s.relieve(); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// spill uploads the operator's changed state as part of the lane's next snapshot.
func (s *operatorState) spill() error {
	l := s.lane
	// The pack needs the number of an open snapshot, which protects it from garbage collection.
	n, err := l.openSnapshot()
	if err != nil {
		return err
	}
	// Pause the sources until the snapshot is written, since more input would force more spills.
	l.spiller.backpressure.spilled.Store(true)
	// Buffered changes point into the state, so they must be emitted before it can be evicted.
	if err := s.node.flushEarly(); err != nil {
		return err
	}
	p := pack.NewSpill()
	var segments []segmentBytes
	err = s.FreezeEarly(s.node.watermark, uint64(n)).Encode(func(seg []byte, m objstate.Meta) error {
		segments = append(segments, segmentBytes{meta: m, spilled: p.Add(seg)})
		return nil
	})
	if err == nil {
		err = l.spiller.upload(n, p)
	}
	if err != nil {
		return err
	}
	// Earlier spills are committed by now and are read through the manifest. The new segments are
	// recorded twice: for refs, which serves evicted rows, and for the lane's next report.
	if s.spilledFor != n {
		s.spilled, s.spilledFor = nil, n
	}
	s.spilled, l.spilled.segments = append(s.spilled, segments...), append(l.spilled.segments, segments...)
	return nil
}

// refs returns the committed references of the lane, followed by its spilled segments.
func (s *operatorState) refs() objstate.Version {
	manifest, spilled := s.lane.spiller.manifest.Load(), s.spilled
	committed := version(manifest, s.lane.stage, s.lane.ranges)
	if len(spilled) == 0 || manifest.Epoch >= uint64(s.spilledFor) {
		return committed
	}
	return objstate.Version{ID: spilledVersion{manifest, len(spilled)}, Of: func(table string) []objstate.Ref {
		return append(committed.Of(table), spilledRefs(spilled, table)...)
	}}
}

// spilledVersion identifies a manifest together with a number of spilled segments.
type spilledVersion struct {
	manifest *pb.Manifest
	spilled  int
}

// spilledRefs returns the references to those of some spilled segments that belong to a table.
func spilledRefs(spilled []segmentBytes, table string) (refs []objstate.Ref) {
	for _, seg := range spilled {
		if seg.meta.Table != table {
			continue
		}
		objects := []*pb.Object{seg.spilled.Object}
		for _, rng := range seg.meta.Ranges {
			refs = append(refs, compaction.Ref(seg.reference(rng, 0, seg.spilled.Offset), objects))
		}
	}
	return refs
}
