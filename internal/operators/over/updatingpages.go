package over

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// spanPages divides one version of a span, and the rows that it depends on, into pages.
type spanPages struct {
	pages
	u        *updating
	slot     uint32
	undo     []change
	next     point // of the first row that is in no page yet
	distinct int   // if positive, so many bytes of its suffix are enough to find that row again
}

// rowBytes counts the values twice, because they are in the suffix and in the columns.
func (u *updating) rowBytes(entry uint32) int { return rowOverhead + 2*len(u.sorted.Suffix(entry)) }

// emitPaged is emitSpan for a span that does not fit into one page. p is the result of resume.
func (u *updating) emitPaged(p *partition, slot uint32, s span, sign int8, out operator.Collector) error {
	x := &spanPages{u: u, slot: slot, undo: u.undo(sign), next: s.context}
	x.pages = pages{e: u.evaluator, table: u.sorted.Ordered, p: p, fill: x.fillPage, out: out}
	// The row before a mark precedes the context, so its page is never released and read again.
	x.all = []*page{{from: p.offset, to: p.end(), rows: slices.Clone(p.rows)}}
	fixed, scratch := slices.Concat(p.head, p.rows), p.rows
	u.hold(fixed)
	p.pages, p.known = &x.pages, p.end()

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
		current := x.load(x.all[i])
		p.rows, p.offset = current.rows, current.from
		if len(p.rows) == 0 { // the context is not a row, and the span has none
			continue
		}
		for !x.next.isEnd() && u.needsMore(p, current.to-1) {
			x.extend(p, s.to)
		}
		if err := u.evaluate(p, slot, current.from, current.to, sign, out); err != nil {
			return err
		}
	}
	if x.err != nil {
		return x.err
	}

	err := u.drain(out)
	u.release(fixed)
	x.releaseAll()
	p.pages, p.rows = nil, scratch
	return err
}

// extend adds the next page. No page has rows on both sides of the point edge.
func (x *spanPages) extend(p *partition, edge point) {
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
	x.add(g)
}

// distinguishingPrefix returns the length of the shortest prefix of b that a lacks, or else of b.
func distinguishingPrefix(a, b []byte) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return min(n+1, len(b))
}

func (x *spanPages) read(at point) reader {
	return x.u.readFrom(x.u.sorted.Scan(x.slot, at.suffix), at, x.undo)
}

// fillPage implements pages.fill.
func (x *spanPages) fillPage(g *page) {
	for r := x.read(g.start); len(g.rows) < g.to-g.from; r.next() {
		g.rows = append(g.rows, r.entry)
		x.table.Hold(r.entry)
	}
}
