package objstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Expiry states that all segments of a table whose period ends at or before a time have
// expired.
type Expiry struct {
	Table  string
	Before base.Time
}

// Frozen holds the changes of a lane's state between two barriers.
type Frozen struct {
	s         *Store
	watermark base.Time
	dead      []base.Time // by part: end of the last period that has expired, or NoTime
	frames    []*Frame    // by part; nil: no changes
}

// Freeze notes the rows that have changed since the last barrier. The lane calls it at the barrier of a snapshot,
// with its watermark, and afterwards Copy.
func (s *Store) Freeze(w base.Time, snapshot uint64) *Frozen { return s.freeze(w, snapshot, true) }

// FreezeEarly is Freeze ahead of the barrier of a snapshot. Nothing expires, since only the barrier knows
// the watermark that will be committed.
func (s *Store) FreezeEarly(w base.Time, snapshot uint64) *Frozen {
	return s.freeze(w, snapshot, false)
}

func (s *Store) freeze(w base.Time, snapshot uint64, expire bool) *Frozen {
	for _, add := range s.before {
		add()
	}
	f := &Frozen{s: s, watermark: w, dead: make([]base.Time, len(s.parts)), frames: make([]*Frame, len(s.parts))}
	committed := s.committed(snapshot)
	for _, k := range s.keys {
		k.tidy()
	}
	for i, p := range s.parts {
		if f.dead[i] = base.NoTime; expire {
			f.dead[i] = p.deadAt(w)
		}
		if !p.touched {
			continue // nothing has changed
		}
		fr := s.spare.take(p)
		fr.snapshot, fr.committed = snapshot, committed
		if p.Freeze(fr); !fr.empty() {
			f.frames[i] = fr
		}
		for _, t := range fr.copying {
			for c := range t.Cols { // objects are copied several times on their way into a segment
				s.ReserveCopies(&t.Cols[c], t.copying.slots, 3)
			}
		}
	}
	// Keys whose entries have changed must stay in memory until the snapshot is committed, even if they
	// have no values to write.
	for _, k := range s.keys {
		k.Table.settle(committed)
		k.markInFlight(snapshot)
	}
	return f
}

// deadAt returns the time up to which the part's periods have expired, at a barrier with
// watermark w.
func (p *part) deadAt(w base.Time) base.Time {
	switch {
	case p.Earliest != nil && p.touched:
		return p.Earliest()
	case p.ExpiredBefore != nil && w != base.NoTime:
		return p.ExpiredBefore(w)
	}
	return base.NoTime
}

// committed returns the number of the last committed snapshot, at the barrier of the given snapshot.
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
		if f.dead[i] != base.NoTime {
			out = append(out, Expiry{p.Name, f.dead[i]})
		}
	}
	return out
}

// Meta describes an encoded segment.
type Meta struct {
	Table  string
	Period Period
	Ranges []rowkey.Range // those of the lane's partitions that have rows in the segment
	Info   segment.Info
}

// Encode sorts and encodes the frozen rows, one segment for each table and period, and passes
// each segment to add. It must be called once. It may run in any goroutine after Copy has returned true, but
// the snapshots of a store must be encoded one at a time, in the order of their barriers.
func (f *Frozen) Encode(add func(seg []byte, m Meta) error) error {
	for !f.Copy(copyChunk) { // only if the lane waits for the snapshot, as tests do
	}
	for i, fr := range f.frames {
		if fr == nil {
			continue
		}
		fr.addLoose()
		if err := f.encodePart(f.s.parts[i], f.dead[i], fr, add); err != nil {
			return fmt.Errorf("encode table %q: %w", f.s.parts[i].Name, err)
		}
		f.frames[i] = nil
		f.s.spare.give(f.s.parts[i], fr)
	}
	return nil
}

// encodePart encodes the rows of one part.
func (f *Frozen) encodePart(p *part, dead base.Time, fr *Frame, add func([]byte, Meta) error) error {
	deletes := fr.addDeletes()
	if fr.rows.Len() == 0 { // all loose rows have expired since they were listed
		return nil
	}
	order := segment.Sort(&fr.rows)
	if deletes {
		order = withoutReplaced(&fr.rows, order)
	}
	if p.PeriodWidth == 0 {
		return f.encode(p, Period{}, &fr.rows, order, add)
	}
	// Forget expired periods: deletes in them need not be written, and new periods may
	// overlap them.
	for k := range p.live {
		p.live[k] = slices.DeleteFunc(p.live[k], func(i Period) bool { return i.Hi <= dead })
	}
	groups := f.byPeriod(p, dead, fr, &order)
	slices.SortFunc(groups, func(a, b periodRows) int { return cmp.Compare(a.Lo, b.Lo) })
	for _, g := range groups {
		rows := order
		if len(g.places) < len(order.Rows) {
			rows = order.Pick(g.places)
		}
		if err := f.encode(p, g.Period, &fr.rows, rows, add); err != nil {
			return err
		}
	}
	return nil
}

// periodRows is the rows of a period, by their places in an order.
type periodRows struct {
	Period
	places []uint32
}

// byPeriod divides rows by their periods, of which there are few.
func (f *Frozen) byPeriod(p *part, dead base.Time, fr *Frame, order *segment.Order) (groups []periodRows) {
	in := 0 // the range of the row's hash
	for i, row := range order.Rows {
		for uint64(order.Hashes[i]) >= f.s.o.Ranges[in].Hi {
			in++
		}
		b, ok := f.period(p, in, dead, fr, int(row))
		if !ok {
			continue
		}
		g := slices.IndexFunc(groups, func(g periodRows) bool { return g.Period == b })
		if g < 0 {
			g, groups = len(groups), append(groups, periodRows{Period: b})
		}
		groups[g].places = append(groups[g].places, uint32(i))
	}
	return groups
}

// withoutReplaced returns an order in which each key has one row: a put if there is any, because the key was
// added again after its deletion.
func withoutReplaced(rows *segment.Rows, order segment.Order) segment.Order {
	repeats := func(k int) bool {
		return order.Hashes[k] == order.Hashes[k-1] && string(order.Key(k)) == string(order.Key(k-1))
	}
	first := 1
	for first < len(order.Rows) && !repeats(first) {
		first++
	}
	if first >= len(order.Rows) { // mostly, so there is nothing to copy
		return order
	}
	out := order.Empty()
	for k, row := range order.Rows {
		last := len(out.Rows) - 1
		if last < 0 || k < first || !repeats(k) {
			out.Append(&order, k)
		} else if rows.Ops[row] == segment.Put {
			out.Rows[last] = row
		}
	}
	return *out
}

// period returns the live period of row i, which is in the k-th range, and opens one for a put that has none. Ok is false
// for a delete that has none: the period with the row's earlier version has expired, so there is
// nothing left to delete.
func (f *Frozen) period(p *part, k int, dead base.Time, fr *Frame, i int) (b Period, ok bool) {
	t := base.Time(fr.times[i])
	for _, l := range p.live[k] {
		if l.Contains(t) {
			return l, true
		}
	}
	if fr.rows.Ops[i] == segment.Delete {
		return Period{}, false
	}
	// The farther a row is from expiring, the wider its period may be. The distance is measured by
	// the clock by which the table expires.
	reference := f.watermark
	if p.Earliest != nil {
		reference = dead
	}
	if reference == base.NoTime || reference == base.EndOfTime {
		reference = base.Time(slices.Min(fr.times))
	}
	b = periodOf(t, reference, p.PeriodWidth, p.live[k])
	p.live[k] = append(p.live[k], b)
	return b, true
}

// snapshotBlockBytes is the block size of segments written by snapshots. They are compacted soon, and larger
// blocks are cheaper to write.
const snapshotBlockBytes = 32 << 10

// encode encodes one segment, and notes which of the lane's ranges have rows in it.
func (f *Frozen) encode(p *part, b Period, rows *segment.Rows, order segment.Order, add func([]byte, Meta) error) error {
	var bounds []uint32
	for _, r := range f.s.o.Ranges[1:] {
		bounds = append(bounds, uint32(r.Lo))
	}
	// Blocks end at the partitions' boundaries, so that a later owner of one partition reads only
	// its own.
	seg, info, err := segment.Encode(nil, p.Schema, rows, order, segment.Options{
		Codec:      segment.LZ4,
		Bounds:     bounds,
		BlockBytes: snapshotBlockBytes,
		ShortLived: true,
	})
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
