package over

import (
	"bytes"
	"math"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// span is a range of a key's rows whose results may differ between the old and the new version.
type span struct {
	from, to point
	context  point // the results depend on the rows from here on, and on the mark before it
}

// findSpans sets u.spans to the rows that u.changes affect, and brings the key's marks up to date.
// No result may depend on all later rows.
//
// Distances are measured in the new version alone. That is enough: if no change is within the reach
// of a row there, then both versions have the same rows within its reach.
func (u *updating) findSpans(slot uint32, out operator.Collector) (err error) {
	u.spans = u.spans[:0]
	var r reader
	for rest := u.changes; len(rest) > 0; {
		// If the span continues, the reader has stopped at the first row from this change on. Seeking
		// that row again would step over a run of deleted rows once for each of them.
		continues := len(u.spans) > 0 && !u.spans[len(u.spans)-1].to.before(rest[0].point)
		if !continues {
			if err := u.shedBetweenSpans(out); err != nil {
				return err
			}
			if err := u.startSpan(slot, rest[0], out); err != nil {
				return err
			}
		}
		// From this point on, a row is affected only if it looks back to the given entry.
		settled, entry, covered := point{rest[0].suffix, math.MaxInt64}, rest[0].entry, 1
		if u.marks != nil {
			if settled, entry, covered, err = u.marks.refresh(slot, rest, out); err != nil {
				return err
			}
		} else if u.fromStart || u.numbered {
			settled = endPoint()
		}
		s := &u.spans[len(u.spans)-1]
		s.to = endPoint()
		switch {
		case settled.isEnd():
			return nil
		case !continues || u.marks != nil:
			r = u.read(slot, settled, nil)
		case r.entry == entry:
			r.nextEntry()
		}
		rest = rest[covered:]
		if len(rest) > 0 {
			s.to = rest[0].point
		}
		for n := 0; r.point().before(s.to); n++ {
			if n >= u.behind && !u.looksBack(r.entry, entry) {
				s.to = u.retain(r.point())
				break
			}
			r.next()
			if err := u.shedBehind(&r.cursor, out, entry); err != nil {
				return err
			}
		}
		if err := u.shedBehind(&r.cursor, out); err != nil {
			return err
		}
	}
	return nil
}

// looksBack reports whether the RANGE frame of a row may depend on the rows up to an earlier entry.
// A running frame does not if it includes the entry, because a mark then stands for these rows.
func (u *updating) looksBack(row, entry uint32) bool {
	switch {
	case !u.ranged:
		return false
	case u.fromStart:
		return u.compareBound(entry, row, &u.end) > 0
	}
	return u.compareBound(entry, row, &u.start) >= 0
}

// startSpan appends a span that starts at the first row that a change affects, unless that row or
// its context is in the previous span. That span then continues instead.
func (u *updating) startSpan(slot uint32, c change, out operator.Collector) error {
	floor := point{}
	if len(u.spans) > 0 {
		floor = u.spans[len(u.spans)-1].to
	}
	s, err := u.reachBack(slot, c, floor, out)
	if len(u.spans) == 0 || floor.before(s.context) {
		u.spans = append(u.spans, s)
	}
	return err
}

// reachBack returns the start of the span of a change. If its context reaches the point floor, it
// stops there, and the context is the start of the partition.
func (u *updating) reachBack(slot uint32, c change, floor point, out operator.Collector) (span, error) {
	first, s := c.entry, span{from: c.point}
	r := u.readBackward(slot, c.point)
	aboveFloor := func() bool { return r.valid() && !r.point().before(floor) }
	looksAhead := func() bool { return u.ranged && u.compareBound(c.entry, r.entry, &u.end) <= 0 }
	for n := 0; aboveFloor() && (n < u.ahead || looksAhead()); n++ {
		first, s.from.copy = r.entry, r.copy
		r.prev()
		if err := u.shedBehind(&r.cursor, out, first); err != nil {
			return s, err
		}
	}
	s.from = u.retain(point{u.sorted.Suffix(first), s.from.copy})
	if u.marks == nil && (u.fromStart || u.numbered) {
		return s, nil
	}
	earliest, copy := first, s.from.copy
	for n := 0; aboveFloor(); n++ {
		if n >= u.behind && !u.looksBack(first, r.entry) {
			s.context = u.retain(point{u.sorted.Suffix(earliest), copy})
			break
		}
		earliest, copy = r.entry, r.copy
		r.prev()
		if err := u.shedBehind(&r.cursor, out, first, earliest); err != nil {
			return s, err
		}
	}
	return s, nil
}

// longSuffix is the length above which a point gets its own allocation. Most points are soon
// garbage, and their suffixes contain whole rows.
const longSuffix = 64

// retain returns a copy of a point that is valid until the next key is emitted.
func (u *updating) retain(p point) point {
	if len(p.suffix) > longSuffix {
		return point{bytes.Clone(p.suffix), p.copy}
	}
	from := len(u.suffixes)
	u.suffixes = append(u.suffixes, p.suffix...)
	return point{u.suffixes[from:], p.copy}
}
