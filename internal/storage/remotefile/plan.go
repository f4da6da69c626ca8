package remotefile

import (
	"cmp"
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/internal/storage/readahead"
)

// maxGap is the number of unneeded bytes that are downloaded to save a request.
const maxGap = 64 << 10

// Queue requests plans in the order in which they were added. A plan that must not wait for others
// needs another Queue.
type Queue struct {
	file   *File
	reader *readahead.Reader
	plans  []*Plan
}

// NewQueue returns a queue that lasts until the file is closed.
func (f *File) NewQueue() *Queue {
	q := &Queue{file: f, reader: f.newReader()}
	f.queues = append(f.queues, q)
	return q
}

// Plan is a set of spans that a decoder reads side by side, each from its beginning to its end,
// such as the column chunks of a row group. Any other order of reads is correct too, but slower.
type Plan struct {
	queue  *Queue
	pieces []*piece // disjoint, in ascending order
}

// Add plans spans, which may overlap or exceed the file.
//
// A span of up to pieceBytes stays in memory until the plan is released. A longer one is requested
// in pieces of that size, and each of these is freed when the decoder reaches the next.
func (q *Queue) Add(spans []Span, pieceBytes int64) *Plan {
	plan := &Plan{queue: q}
	progress := map[*piece]float64{} // the fraction of its span that precedes a piece
	var short *piece                 // the last piece, if it consists of whole spans
	for _, s := range q.file.missing(spans) {
		switch {
		case s.Length > pieceBytes:
			var previous *piece
			for at := s.Offset; at < s.end(); at += pieceBytes {
				previous = &piece{Span: Span{at, min(pieceBytes, s.end()-at)}, previous: previous}
				plan.pieces = append(plan.pieces, previous)
				progress[previous] = float64(at-s.Offset) / float64(s.Length)
			}
			short = nil
		case short != nil && s.Offset-short.end() <= maxGap && s.end()-short.Offset <= maxPiece:
			short.Length = s.end() - short.Offset
		default:
			short = &piece{Span: s}
			plan.pieces = append(plan.pieces, short)
		}
	}
	// The decoder needs the first tenth of every span before the second tenth of any.
	byNeed := func(a, b *piece) int { return cmp.Compare(progress[a], progress[b]) }
	for _, p := range slices.SortedStableFunc(slices.Values(plan.pieces), byNeed) {
		p.plan(q.reader, q.file.fetch)
	}
	q.plans = append(q.plans, plan)
	return plan
}

// missing returns spans as disjoint spans of the file in ascending order. It omits those that a
// part contains.
func (f *File) missing(spans []Span) (disjoint []Span) {
	spans = slices.SortedFunc(slices.Values(spans), func(a, b Span) int { return cmp.Compare(a.Offset, b.Offset) })
	for i, s := range spans {
		limit := f.size
		if i+1 < len(spans) {
			limit = min(limit, spans[i+1].Offset)
		}
		s.Length = min(s.Length, limit-s.Offset)
		if s.Offset >= 0 && s.Length > 0 && !f.holds(s) {
			disjoint = append(disjoint, s)
		}
	}
	return disjoint
}

func (f *File) holds(s Span) bool {
	for _, part := range f.parts {
		if part.Offset <= s.Offset && s.end() <= part.span().end() {
			return true
		}
	}
	return false
}

// pieceAt returns the piece that contains an offset, or nil if there is none or it has been freed.
func (q *Queue) pieceAt(offset int64) *piece {
	for _, plan := range q.plans {
		i := sort.Search(len(plan.pieces), func(i int) bool { return plan.pieces[i].end() > offset })
		if i < len(plan.pieces) && plan.pieces[i].contains(offset) && !plan.pieces[i].isFreed() {
			return plan.pieces[i]
		}
	}
	return nil
}

// nextPlanned returns the beginning of the first piece after an offset that has not been freed, or
// the size of the file.
func (q *Queue) nextPlanned(offset int64) int64 {
	next := q.file.size
	for _, plan := range q.plans {
		for _, p := range plan.pieces {
			if p.Offset > offset && !p.isFreed() {
				next = min(next, p.Offset)
				break
			}
		}
	}
	return next
}

// Release cancels the plan's requests and frees its content.
func (p *Plan) Release() {
	// Backwards, because each dropped request makes room for the next one in the queue.
	for _, piece := range slices.Backward(p.pieces) {
		piece.free()
	}
	p.queue.plans = slices.DeleteFunc(p.queue.plans, func(other *Plan) bool { return other == p })
}
