package calendar

// Length is the size or slide of windows. Exactly one field is positive.
type Length struct{ Months, Micros int64 }

// Nominal returns the length in microseconds, with months of 30 days.
func (l Length) Nominal() int64 { return l.Months*30*Day + l.Micros }

// Monday is a local time at which a week starts: 2000-01-03.
const Monday = 10_959 * Day

// grid divides time into cells. Its marks are the local times origin + k * step, where months count
// from January 2000. A cell starts when the clock shows a mark or jumps forward over one. If the
// clock is set back and shows a mark again, that starts a cell only if the step is less than a day.
type grid struct {
	step   Length
	origin int64
	zone   *Zone // nil for UTC
}

// marks returns the last mark at or before a local time, and the following mark.
func (g *grid) marks(local int64) (at, next int64) {
	if g.step.Months == 0 {
		at = FloorTo(local-g.origin, g.step.Micros) + g.origin
		return at, at + g.step.Micros
	}
	month := FloorTo(monthOf(local-g.origin), g.step.Months)
	return monthStart(month) + g.origin, monthStart(month+g.step.Months) + g.origin
}

// cell returns the cell [from, to) that contains the instant t.
func (g *grid) cell(t int64) (from, to int64) {
	switch {
	case g.zone == nil:
		return g.marks(t)
	case g.step.Nominal() < Day:
		s := g.zone.spanAt(t)
		return g.startOfShort(t, s), g.endOfShort(t, s)
	}
	at, next := g.marks(g.zone.Local(t))
	from, to = g.zone.Reaches(at), g.zone.Reaches(next)
	for to <= t { // the clock has passed the next mark, and was then set back across it
		_, next = g.marks(next)
		from, to = to, g.zone.Reaches(next)
	}
	return from, to
}

// startOfShort returns the start of t's cell for a step of less than a day. s is the span of t.
func (g *grid) startOfShort(t int64, s span) int64 {
	for {
		if at, _ := g.marks(t + s.offset); at-s.offset >= s.from {
			return at - s.offset
		}
		before := g.zone.spanAt(s.from - 1)
		if g.splits(before, s) {
			return s.from
		}
		t, s = s.from-1, before
	}
}

// endOfShort is like startOfShort for the end of the cell.
func (g *grid) endOfShort(t int64, s span) int64 {
	for {
		if _, next := g.marks(t + s.offset); next-s.offset < s.until {
			return next - s.offset
		}
		after := g.zone.spanAt(s.until)
		if g.splits(s, after) {
			return s.until
		}
		t, s = s.until, after
	}
}

// splits reports whether the transition between two spans lands on a mark or skips one.
func (g *grid) splits(before, after span) bool {
	at, _ := g.marks(after.from + after.offset)
	return at >= after.from+min(before.offset, after.offset)
}

// uniform reports whether the cell bounds in [from, to] are known to be one step apart.
func (g *grid) uniform(from, to int64) bool {
	return g.step.Months == 0 && (g.zone == nil || g.zone.spanAt(to).from < from-maxShift)
}

// advance returns the bound n cells after the given bound. n may be negative.
func (g *grid) advance(bound, n int64) int64 {
	if to := bound + n*g.step.Micros; g.uniform(min(bound, to), max(bound, to)) {
		return to
	}
	for ; n > 0; n-- {
		_, bound = g.cell(bound)
	}
	for ; n < 0; n++ {
		bound, _ = g.cell(bound - 1)
	}
	return bound
}
