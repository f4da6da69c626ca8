package objstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Expiry marks the segments of a table as expired if their period ends at or before Before.
type Expiry struct {
	Table  string
	Before base.Time
}

// Frozen holds the changes of a lane's state between two barriers.
type Frozen struct {
	s         *Store
	watermark base.Time
	expiry    []base.Time // by part: periods that end by this time have expired; may be NoTime
	frames    []*Frame    // by part; nil if the part is unchanged
}

// Freeze captures the rows modified since the last barrier, without copying them. The lane calls it
// at a snapshot's barrier with its watermark w, and then calls Frozen.Copy.
func (s *Store) Freeze(w base.Time, snapshot uint64) *Frozen { return s.freeze(w, snapshot, true) }

// FreezeEarly is like Freeze, for a spill ahead of the barrier. It expires nothing, because the
// watermark to be committed is known only at the barrier.
func (s *Store) FreezeEarly(w base.Time, snapshot uint64) *Frozen {
	return s.freeze(w, snapshot, false)
}

func (s *Store) freeze(w base.Time, snapshot uint64, expire bool) *Frozen {
	for _, add := range s.before {
		add()
	}
	f := &Frozen{s: s, watermark: w, expiry: make([]base.Time, len(s.parts)), frames: make([]*Frame, len(s.parts))}
	committed := s.committed(snapshot)
	// Free empty keys first, so that their tombstones are part of this snapshot.
	for _, k := range s.keys {
		k.seal()
		k.freeEmpty()
	}
	for i, p := range s.parts {
		f.expiry[i] = base.NoTime
		if expire {
			f.expiry[i] = p.expiredAt(w)
		}
		if !p.active {
			continue // nothing has changed
		}
		fr := newFrame(p)
		fr.snapshot, fr.committed = snapshot, committed
		p.Freeze(fr)
		if !fr.empty() {
			f.frames[i] = fr
		}
		for _, t := range fr.pending {
			for c := range t.Cols { // encoding an object takes about three copies of it
				s.ReserveCopies(&t.Cols[c], t.pending.slots, 3)
			}
		}
	}
	// A key with modified entries must stay in memory until the snapshot commits, even if the key
	// has no values to write.
	for _, k := range s.keys {
		k.Table.onCommit(committed)
		k.markInFlight(snapshot)
	}
	return f
}

// expiredAt returns the time up to which the part's periods have expired at watermark w.
func (p *part) expiredAt(w base.Time) base.Time {
	switch {
	case p.Earliest != nil && p.active:
		return p.Earliest()
	case p.ExpiredBefore != nil && w != base.NoTime:
		return p.ExpiredBefore(w)
	}
	return base.NoTime
}

// committed returns the number of the last committed snapshot, at the barrier of the given
// snapshot.
func (s *Store) committed(snapshot uint64) uint64 {
	if s.o.Committed == nil {
		return snapshot - 1
	}
	return s.o.Committed()
}

// Expired returns the periods that had expired at the barrier.
func (f *Frozen) Expired() []Expiry {
	var out []Expiry
	for i, p := range f.s.parts {
		if f.expiry[i] != base.NoTime {
			out = append(out, Expiry{p.Name, f.expiry[i]})
		}
	}
	return out
}

// Meta describes an encoded segment.
type Meta struct {
	Table  string
	Period Period
	Ranges []rowkey.Range // the lane's partitions that have rows in the segment
	Info   segment.Info
}

// Encode flushes the frozen rows: it sorts them, encodes one segment per table and period, and
// passes each segment to add. It must be called exactly once. After Copy has returned true, it may
// run on any goroutine, but a store's snapshots must be encoded serially in barrier order.
func (f *Frozen) Encode(add func(seg []byte, m Meta) error) error {
	for !f.Copy(copyChunk) { // a no-op unless the lane itself calls Encode
	}
	for i, fr := range f.frames {
		if fr == nil {
			continue
		}
		if err := f.encodePart(f.s.parts[i], f.expiry[i], fr, add); err != nil {
			return fmt.Errorf("encode table %q: %w", f.s.parts[i].Name, err)
		}
		f.frames[i] = nil
	}
	return nil
}

type addSegment = func([]byte, Meta) error

func (f *Frozen) encodePart(p *part, expiry base.Time, fr *Frame, add addSegment) error {
	// Forget expired periods. They need no tombstones, and new periods may overlap them.
	for k := range p.live {
		p.live[k] = slices.DeleteFunc(p.live[k], func(i Period) bool { return i.Hi <= expiry })
	}
	if fr.runs != nil {
		return f.encodeRuns(p, expiry, fr.runs, add)
	}
	order := fr.sort()
	if len(order.Rows) == 0 {
		return nil
	}
	if p.PeriodWidth == 0 {
		return f.encode(p, Period{}, &fr.rows, order, add)
	}
	groups := f.byPeriod(p, expiry, fr, &order)
	slices.SortFunc(groups, func(a, b periodRows) int { return cmp.Compare(a.Lo, b.Lo) })
	for _, g := range groups {
		rows := order
		if len(g.positions) < len(order.Rows) {
			rows = order.Pick(g.positions)
		}
		if err := f.encode(p, g.Period, &fr.rows, rows, add); err != nil {
			return err
		}
	}
	return nil
}

// periodRows lists the rows of one period by their positions in the sort order.
type periodRows struct {
	Period
	positions []uint32
}

// byPeriod groups the sorted rows by period. Periods are few, so a linear search suffices.
func (f *Frozen) byPeriod(p *part, expiry base.Time, fr *Frame, order *segment.Order) (groups []periodRows) {
	in := 0 // index of the hash range that contains the row
	earliest := func() base.Time { return base.Time(slices.Min(fr.times)) }
	for i, row := range order.Rows {
		for uint64(order.Hashes[i]) >= f.s.o.Ranges[in].Hi {
			in++
		}
		b, ok := f.period(p, in, expiry, base.Time(fr.times[row]), fr.rows.Ops[row], earliest)
		if !ok {
			continue
		}
		g := slices.IndexFunc(groups, func(g periodRows) bool { return g.Period == b })
		if g < 0 {
			g, groups = len(groups), append(groups, periodRows{Period: b})
		}
		groups[g].positions = append(groups[g].positions, uint32(i))
	}
	return groups
}

// period returns the live period for a row of hash range k with time t, and creates one if necessary.
// For a tombstone without a live period, ok is false: the row that it would delete has already
// expired. earliest returns the least time among the rows of the snapshot.
//
// The width of a new period depends on the clock, and not on the live periods of a partition.
// Otherwise the partitions of a lane would choose different periods, and need a segment each.
func (f *Frozen) period(p *part, k int, expiry, t base.Time, op segment.Op, earliest func() base.Time) (
	b Period, ok bool) {
	for _, l := range p.live[k] {
		if l.Contains(t) {
			return l, true
		}
	}
	if op == segment.Delete {
		return Period{}, false
	}
	// The further a row is from expiry, the wider its period may be. The distance is measured on
	// the clock that expires the table.
	reference := f.watermark
	if p.Earliest != nil {
		reference = expiry
	}
	if reference == base.NoTime || reference == base.EndOfTime {
		reference = earliest()
	}
	b = periodOf(t, reference, p.PeriodWidth, p.live[k])
	p.live[k] = append(p.live[k], b)
	return b, true
}

// snapshotOptions apply to the segments that snapshots write. They are compacted soon, and larger
// blocks are cheaper to write.
var snapshotOptions = segment.Options{Codec: segment.LZ4, BlockBytes: 32 << 10, ShortLived: true}

// minSplitBytes is the size of the rows up to which the segment of a snapshot has a single block.
const minSplitBytes = 8 << 10

// encode encodes one segment and records which of the lane's hash ranges have rows in it.
func (f *Frozen) encode(p *part, b Period, rows *segment.Rows, order segment.Order, add addSegment) error {
	// Split blocks at partition boundaries, so that after rescaling each owner reads only its
	// blocks. With few rows, the metadata of the blocks would be larger than their data.
	options := snapshotOptions
	if rows.Bytes() > minSplitBytes {
		for _, r := range f.s.o.Ranges[1:] {
			options.Bounds = append(options.Bounds, uint32(r.Lo))
		}
	}
	seg, info, err := segment.Encode(nil, p.Schema, rows, order, options)
	if err != nil {
		return err
	}
	m := Meta{Table: p.Name, Period: b, Info: info}
	for _, r := range f.s.o.Ranges {
		k, _ := slices.BinarySearch(order.Hashes, uint32(r.Lo))
		if k < len(order.Hashes) && uint64(order.Hashes[k]) < r.Hi {
			m.Ranges = append(m.Ranges, r)
		}
	}
	return add(seg, m)
}
