package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// join is a symmetric hash join. Each batch probes the other side's table and is then inserted into
// its own. The package comment describes the algorithm.
type join struct {
	*joinPlan
	keys      *objstate.Keys
	state     [2]*joinState
	timed     bool // the rows have an event time
	watermark base.Time
	// the columns that condition reads
	conditionColumns pairColumns
	condition        *kernel.Program // the residual predicate; nil for a pure equi-join
	emitter          *pairEmitter
	closed           base.Time // see Lane.Closed
	latest           base.Time // see operator.Finalizer

	limit kernel.Limit
	ttl   *ttlClock // nil unless a side has a TTL

	// the probe side: 0 or 1
	in int
	b  *batch.Batch
	// key slots of the selected rows
	slots      []uint32
	probes     []probeRow
	probeSlots []uint32 // scratch
	candidates []pair   // equal keys; not yet checked by condition
	ready      []pair   // not yet emitted
	obsolete   []uint32 // build-side entries to delete after the batch
	flipped    bool     // the last update of a degree changed it between zero and one
	presence   []keyPresence
	finder     rangeFinder
	late       []int32
	replaying  bool     // the batch is replayed from the log, so its late rows are already counted
	isJoining  bool     // Batch is running
	logs       bool     // new rows go to the log instead of the table
	logged     []int32  // the rows for the log
	serial     uint32   // number of the batch
	seen       []uint32 // by key slot: the last batch with that key, to detect duplicates

	rows, passed []int32 // scratch
	stored       []uint32

	sliceStart int64   // in a window join, the slice of the previous row
	windowEnds []int64 // the windows of that slice
}

func newJoin(n *operator.Node, lane operator.Lane) (*join, error) {
	p, err := planJoin(n.Spec, n.In)
	if err != nil {
		return nil, err
	}
	j := &join{joinPlan: p, keys: lane.Store.Keys(), watermark: lane.Store.Watermark(), timed: n.Out.Timed}
	j.closed, j.latest, j.limit = lane.ClosedAt(), base.NoTime, lane.Limit
	j.ttl = newTTLClock(p, lane)
	for i, t := range p.tables(n) {
		if j.state[i], err = j.open(t, i, n); err != nil {
			return nil, err
		}
	}
	for i, s := range j.state {
		if n.Enabled.Has(operator.IndexLazily) && p.canLog(i) {
			s.log = newBatchLog(s, j.watermark)
			j.keys.AddSidecar(s.log)
			lane.Store.BeforeFreeze(func() { j.promoteAll(s.log) })
		}
		if s.filter, err = newSideFilter(p, i, lane.Limit); err != nil {
			return nil, err
		}
		if p.ranges != nil {
			if s.operands, err = newOperands(p, i, lane.Limit); err != nil {
				return nil, err
			}
		}
	}
	if p.spec.Where != nil {
		j.conditionColumns = p.columnsFor(p.where)
		if j.condition, err = kernel.CompileWithin(lane.Limit, p.where, j.conditionColumns.schema); err != nil {
			return nil, err
		}
	}
	j.emitter, err = newPairEmitter(p, n, lane)
	return j, err
}

// Batch implements Operator.
func (j *join) Batch(in int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	j.forget()
	j.isJoining = true
	defer func() { j.isJoining = false }()
	mine, others := j.state[in].log, j.state[1-in].log
	// Logged rows are invisible to the probe, so index any that this batch may match.
	if others != nil {
		others.promoteMatches(b)
	}
	if err := j.process(in, b, out); err != nil {
		return err
	}
	if j.logs {
		mine.add(b, j.logged)
	}
	// Rows that wait for a unique partner stayed in the log. They now probe the rows just inserted.
	if others != nil && others.replays {
		if err := others.replay(j, out); err != nil {
			return err
		}
	}
	return nil
}

// promoteAll empties a log for a snapshot. A spill in the middle of a batch need not have its rows, and
// would disturb the batch.
func (j *join) promoteAll(l *batchLog) {
	if j.isJoining {
		return
	}
	for _, x := range l.batches {
		l.promote(x, x.rows)
	}
	l.drop(func(*loggedBatch) bool { return true })
}

// process joins one batch: it probes, emits, and inserts the rows or lists them in j.logged.
func (j *join) process(in int, b *batch.Batch, out operator.Collector) error {
	j.in, j.b, j.logged = in, b, j.logged[:0]
	j.serial++
	if err := j.state[in].operands.bind(b); err != nil {
		return err
	}
	if j.spec.Current {
		return j.processCurrent(out)
	}
	if j.build == 1-in {
		j.slots = j.keys.Find(b.Hashes, b.Keys, b.Sel, j.slots)
		return j.probeOnly(out)
	}
	// The log cannot be paged out, so it takes rows only while memory is plentiful.
	j.logs = j.state[in].log != nil && j.state[in].ordered.IsResident()
	if j.logs {
		j.slots = j.state[1-in].ordered.Find(b.Hashes, b.Keys, b.Sel, j.slots)
	} else {
		j.slots = j.keys.Slots(b.Hashes, b.Keys, b.Sel, j.slots)
	}
	j.prefetch()
	if err := j.prepareProbes(out); err != nil {
		return err
	}
	me := j.state[in]
	me.bind(b)
	if me.retracts && b.Signs != nil {
		j.dropUnchanged(me)
	}
	if j.watchesPresence() {
		j.notePresence()
	}
	if f := me.filter; f != nil {
		if err := f.apply(b, j.probes); err != nil {
			return err
		}
	}
	// Degrees must be complete before lateness is judged and outer rows are emitted.
	if err := j.probe(out); err != nil {
		return err
	}
	if err := j.handleMissedPartners(out); err != nil {
		return err
	}
	if err := j.emitAndStore(out); err != nil || len(j.late) == 0 {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, j.late))
}

// prefetch loads what the batch will read, in one round of requests for each side. A batch reads its own
// side only to learn whether a key has rows.
func (j *join) prefetch() {
	me, other := j.state[j.in], j.state[1-j.in]
	if me.ordered != nil && (me.unique || (me.existenceOnly && !me.expiry.window) || j.watchesPresence()) {
		me.prefetchFirst(j.slots)
	}
	switch {
	case other.ordered == nil:
		// Its entries were loaded with their keys.
	case other.expires != nil:
		// See probeByTime.
	case j.readsRanges():
		j.prefetchRanges()
	case j.needsNoPairs():
		other.ordered.Prefetch(j.slots, nil)
	default:
		other.ordered.PrefetchAll(j.slots)
	}
}

// watchesPresence reports whether rows of the build side change when a key gains its first probe row or
// loses its last.
func (j *join) watchesPresence() bool { return j.matchesByKey && j.sides[1-j.in].dependsOnMatch }

// needsNoPairs reports whether a probe only has to find out if the build side has the key.
func (j *join) needsNoPairs() bool { return j.matchesByKey && j.isExistence() }

// nullKeys returns a predicate for rows whose key contains a null, or nil if there are none.
// Grouping treats nulls as equal, but a join must not.
func nullKeys(b *batch.Batch, key []int) func(row int32) bool {
	var nullable []arrow.Array
	for _, c := range key {
		if b.Cols[c].NullN() > 0 {
			nullable = append(nullable, b.Cols[c])
		}
	}
	if nullable == nil {
		return nil
	}
	return func(row int32) bool {
		return slices.ContainsFunc(nullable, func(c arrow.Array) bool { return c.IsNull(int(row)) })
	}
}

func (j *join) sign(row int32) int8 {
	if j.b.Signs == nil {
		return 1
	}
	return j.b.Signs[row]
}

// prepareProbes fills j.probes with the selected rows and their expiry times. Rows that have
// already expired go to j.late; for other late rows, see handleMissedPartners.
func (j *join) prepareProbes(out operator.Collector) error {
	j.probes, j.late = j.probes[:0], nil
	me, b := j.state[j.in], j.b
	var until []int64
	if me.expiry.until != "" {
		until = batch.Int64s(b.Cols[me.until])
	}
	isNull, gone, e := nullKeys(b, me.key), objstate.ExpiredAt(j.watermark, 0), &me.expiry
	horizon := j.horizon()
	for k, slot := range j.slots {
		row := int32(k)
		if b.Sel != nil {
			row = b.Sel[k]
		}
		null := isNull != nil && isNull(row)
		// Retention relies on uniqueness, so a duplicate would silently miss matches.
		if me.unique && !null && j.isDuplicate(me, slot) {
			reason := sqlstate.UniqueViolation.Errorf("another row has the same key, although the column is declared as unique")
			if err := out.Dead(b, int(row), reason); err != nil {
				return err
			}
			continue
		}
		at := base.Time(0)
		switch {
		case e.window:
			if err := j.addWindowProbes(row, slot, null, horizon, out); err != nil {
				return err
			}
			continue
		case e.ttl > 0:
			j.addProbe(row, slot, j.ttl.expiryOf(b, row, e.ttl), null)
			continue
		case e.timed:
			at = base.Time(b.Times[row]) + e.after + 1
		case e.until != "":
			// A row that expires before its own event time is not late: it just has no match.
			at = max(base.Time(until[row]), base.Time(b.Times[row])) + 1
		}
		if me.expires != nil && at <= gone {
			j.late = append(j.late, row)
			continue
		}
		j.addProbe(row, slot, at, null)
	}
	return nil
}

// addProbe appends to j.probes. It fills the element in place, because copying a freshly built
// struct causes a store-forwarding stall that dominates the loop.
func (j *join) addProbe(row int32, slot uint32, at base.Time, null bool) {
	j.probes = append(j.probes, probeRow{})
	x := &j.probes[len(j.probes)-1]
	x.row, x.slot, x.at, x.null = row, slot, at, null
}

// addWindowProbes adds a probe for each of the row's windows that ends after the horizon.
func (j *join) addWindowProbes(row int32, slot uint32, null bool, horizon base.Time, out operator.Collector) error {
	n, t := len(j.probes), j.b.Times[row]
	if !calendar.InRange(t) { // the bounds of its windows could overflow
		j.late = append(j.late, row)
		return nil
	}
	// Consecutive rows usually share a slice, and therefore their windows.
	if len(j.windowEnds) == 0 || t < j.sliceStart || t >= j.windowEnds[0] {
		start, end := j.windows.Slice(t)
		j.sliceStart, j.windowEnds = start, j.windowEnds[:0]
		for last := j.windows.LastEnd(t); end <= last; end = j.windows.Next(end) {
			j.windowEnds = append(j.windowEnds, end)
		}
	}
	for _, end := range j.windowEnds {
		if base.Time(end) > horizon {
			j.addProbe(row, slot, base.Time(end), null)
		}
	}
	if len(j.probes) == n {
		j.late = append(j.late, row)
	} else if base.Time(j.windowEnds[0]) <= horizon {
		return out.Missed(j.b, int(row), true)
	}
	return nil
}

// isDuplicate reports whether a unique side has seen the key before, in this batch or in its table.
func (j *join) isDuplicate(me *joinState, slot uint32) bool {
	for int(slot) >= len(j.seen) {
		j.seen = append(j.seen, make([]uint32, len(j.seen)+16)...)
	}
	again := j.seen[slot] == j.serial || me.hasRows(slot)
	j.seen[slot] = j.serial
	return again
}

// inInterval reports whether a probe row and build entry e satisfy the interval of a bounded join.
func (j *join) inInterval(x *probeRow, e uint32) bool {
	after := j.state[1-j.in].timeOf(e) - base.Time(j.b.Times[x.row]) // from the probe row to the entry
	if j.in == 1 {
		after = -after
	}
	return after >= -j.reach[1] && after <= j.reach[0]
}

// replay probes with all logged rows again, and keeps the rows that still have no partner.
func (l *batchLog) replay(j *join, out operator.Collector) error {
	in := slices.Index(j.state[:], l.s)
	j.replaying = true
	defer func() { j.replaying = false }()
	for _, x := range l.batches {
		x.Retain()
		b := batch.Select(x.Batch, l.live(x, l.watermark))
		err := j.process(in, b, out)
		b.Release()
		if err != nil {
			return err
		}
		x.rows = slices.Clone(j.logged)
	}
	l.drop(func(x *loggedBatch) bool { return len(x.rows) == 0 })
	return nil
}

// open opens the table of side i.
func (j *join) open(t joinTable, i int, n *operator.Node) (*joinState, error) {
	s := &joinState{joinSide: &j.sides[i], rows: t.rows, time: t.time, degree: t.degree}
	stored, err := operator.NewStoredTable(t.Table)
	if err != nil {
		return nil, err
	}
	for _, f := range s.fields {
		s.input = append(s.input, n.In[i].Columns.FieldIndices(f.Name)[0])
	}
	s.key = operator.ColumnsAt(n.In[i].Columns, n.In[i].Key)
	if s.expiry.until != "" {
		s.until = n.In[i].Columns.FieldIndices(s.expiry.until)[0]
	}
	spec := objstate.Spec{Name: t.Name, Schema: stored.Schema}
	switch {
	case s.expiry.ends():
		s.expires = j.keys.Expiring(spec, j.periodWidth(s.expiry))
		s.ordered, s.cols, s.unmatched = s.expires.Ordered, s.expires.Cols, newUnmatchedRows(t.rows)
		if s.expiry.ttl > 0 {
			s.expires.UseOwnClock()
		}
	case s.isOrdered:
		s.ordered = j.keys.Ordered(spec)
		s.cols = s.ordered.Cols
	default:
		s.table = j.keys.Entries(spec)
		s.cols = s.table.Cols
	}
	// The other sides read their own table while they store a batch.
	s.isBlind = s.ordered != nil && !s.existenceOnly && !(s.retracts && s.degree >= 0)
	s.written = s.cols
	if s.isBlind {
		s.written = s.ordered.Written
	}
	return s, nil
}

// periodWidth returns the granularity at which expired state is dropped from the bucket.
func (j *join) periodWidth(e expiry) base.Time {
	switch {
	case e.window:
		return base.Time(j.windows.Slide())
	case e.timed && e.after > 0:
		return max(1, e.after/8)
	case e.ttl > 0:
		return max(1, e.ttl/8)
	}
	return base.Time(1_000_000)
}
