package over

import (
	"bytes"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// pages gives access by position to more rows than may be in memory, by demand paging. It remembers
// the point at which each page starts, and holds the rows of the most recently used pages. All
// cursors of an evaluation only move forward, so each of them reads a page once.
//
// Reading a page invalidates all rows that are not held. Only relax releases pages.
type pages struct {
	u    *updating
	slot uint32
	undo []change
	out  operator.Collector
	err  error // of the first drain that relax could not complete

	all      []*page
	resident []*page // least recently used first
	current  *page   // the page that is being evaluated; it stays resident
	next     point   // of the first row that is in no page yet
	distinct int     // if positive, so many bytes of its suffix are enough to find that row again
}

// page is the rows at the positions [from, to).
type page struct {
	from, to int
	start    point
	inside   bool     // the rows precede the edge that was passed to extend
	rows     []uint32 // nil unless resident
}

const (
	// frameCursors is the number of pages that the bounds of a frame and of its hole may be in.
	frameCursors = 4
	// A row takes about rowOverhead bytes, plus its values in the suffix and in the columns.
	rowOverhead = 128
	// maxPageBudget replaces the row budget if the memory has no limit.
	maxPageBudget = 1 << 20
)

// pageBytes returns the size of the rows that are evaluated at once.
func (u *updating) pageBytes() int {
	if u.chunk > 0 {
		return u.chunk * rowOverhead
	}
	return int(min(u.store.RowBudget(), maxPageBudget)) * rowOverhead / 2
}

func (u *updating) rowBytes(entry uint32) int { return rowOverhead + 2*len(u.sorted.Suffix(entry)) }

// emitPaged is emitSpan for a span that does not fit into one page. p is the result of resume.
func (u *updating) emitPaged(p *partition, slot uint32, s span, sign int8, out operator.Collector) error {
	x := &pages{u: u, slot: slot, undo: u.undo(sign), out: out, next: s.context}
	// The row before a mark precedes the context, so its page is never released and read again.
	x.all = []*page{{from: p.offset, to: p.end(), rows: slices.Clone(p.rows)}}
	fixed, scratch := slices.Concat(p.head, p.rows), p.rows
	u.hold(fixed)
	p.pages, p.known = x, p.end()

	for x.next.before(s.from) {
		x.extend(p, s.from)
	}
	for i := len(x.all); x.err == nil; i++ {
		if i == len(x.all) && x.next.before(s.to) {
			x.extend(p, s.to)
		}
		if i == len(x.all) || !x.all[i].inside {
			break
		}
		x.current = x.load(x.all[i])
		p.rows, p.offset = x.current.rows, x.current.from
		if len(p.rows) == 0 { // the context is not a row, and the span has none
			continue
		}
		for !x.next.isEnd() && u.needsMore(p, x.current.to-1) {
			x.extend(p, s.to)
		}
		if err := u.evaluate(p, slot, x.current.from, x.current.to, sign, out); err != nil {
			return err
		}
	}
	if x.err != nil {
		return x.err
	}

	err := u.drain(out)
	u.release(fixed)
	for _, g := range x.resident {
		u.release(g.rows)
	}
	p.pages, p.rows = nil, scratch
	return err
}

// extend adds the next page. No page has rows on both sides of the point edge.
func (x *pages) extend(p *partition, edge point) {
	x.relax()
	g, r := &page{from: p.known, start: x.next, inside: x.next.before(edge)}, x.read(x.next)
	if x.distinct > 0 {
		g.start.suffix = bytes.Clone(g.start.suffix[:x.distinct])
	}
	if !g.inside {
		edge = endPoint()
	}
	for left := x.u.pageBytes(); left > 0 && r.point().before(edge); r.next() {
		g.rows = append(g.rows, r.entry)
		x.u.sorted.Hold(r.entry)
		left -= x.u.rowBytes(r.entry)
	}
	x.next = r.point()
	x.next.suffix = bytes.Clone(x.next.suffix)
	x.distinct = 0
	if len(g.rows) > 0 {
		x.distinct = distinguishingPrefix(x.u.sorted.Suffix(g.rows[len(g.rows)-1]), x.next.suffix)
	}
	g.to = g.from + len(g.rows)
	p.known = g.to
	x.all, x.resident = append(x.all, g), append(x.resident, g)
}

// distinguishingPrefix returns the length of the shortest prefix of b that a lacks, or else of b.
func distinguishingPrefix(a, b []byte) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return min(n+1, len(b))
}

func (x *pages) read(at point) reader {
	return x.u.readFrom(x.u.sorted.Scan(x.slot, at.suffix), at, x.undo)
}

// load makes a page resident, and the most recently used.
func (x *pages) load(g *page) *page {
	if i := slices.Index(x.resident, g); i >= 0 {
		x.resident = append(slices.Delete(x.resident, i, i+1), g)
	} else if g.rows == nil {
		g.rows = make([]uint32, 0, g.to-g.from)
		for r := x.read(g.start); len(g.rows) < cap(g.rows); r.next() {
			g.rows = append(g.rows, r.entry)
			x.u.sorted.Hold(r.entry)
		}
		x.resident = append(x.resident, g)
	}
	return g
}

// from returns the rows from a position to the end of its page.
func (x *pages) from(position int) []uint32 {
	g := x.load(x.all[sort.Search(len(x.all), func(i int) bool { return x.all[i].to > position })])
	return g.rows[position-g.from:]
}

// relax releases the least recently used pages if there are too many. It first emits the queued
// rows, so the evaluator must not have queued a part of a row's results.
func (x *pages) relax() {
	for len(x.resident) > 1+frameCursors+len(x.u.functions) {
		if x.err == nil {
			x.err = x.u.drain(x.out)
		}
		i := slices.IndexFunc(x.resident, func(g *page) bool { return g != x.current })
		x.u.release(x.resident[i].rows)
		x.resident[i].rows = nil
		x.resident = slices.Delete(x.resident, i, i+1)
	}
}

// seek implements partition.seek. It searches page by page, and may call relax.
func (x *pages) seek(from, to int, reached func(entry uint32) bool) int {
	for from < to {
		rows := x.from(from)
		rows = rows[:min(len(rows), to-from)]
		if n := gallop(rows, reached); n < len(rows) {
			return from + n
		}
		from += len(rows)
		x.relax()
	}
	return from
}

// move is aggregates.move for all aggregates, if rows of other pages enter or leave the frame. It
// queues a partial step for each page, so that relax can execute the steps so far.
func (x *pages) move(p *partition, next frameRows) (full bool) {
	for _, g := range x.u.aggregates {
		previous := p.frameRows
		if g.restarts(p, next.lo) {
			previous = frameRows{}
			g.steps = append(g.steps, step{reset: true, partial: true})
		}
		previous.diff(next, func(from, to int, sign int8) {
			for from < to && x.err == nil {
				rows := x.from(from)
				rows = rows[:min(len(rows), to-from)]
				g.steps = append(g.steps, step{partial: true, from: len(g.members), to: len(g.members) + len(rows)})
				g.add(rows, sign)
				from += len(rows)
				x.relax()
			}
		})
	}
	for _, g := range x.u.aggregates {
		g.beginRun()
		g.steps = append(g.steps, step{})
		full = full || len(g.members) >= operator.EmitRows
	}
	return full
}
