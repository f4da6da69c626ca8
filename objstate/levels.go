package objstate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore"
)

// Span is a byte range of an object.
type Span struct {
	Object string
	Off, N int64
	Size   int64 // size of the object, or 0 if unknown
	Inline Inline
}

// span returns a byte range of the segment. The offset is relative to the segment.
func (r Ref) span(off, n int64) Span { return Span{r.Object, r.Offset + off, n, r.Size, r.Inline} }

// checkRange returns an error if n bytes at off lie outside the segment, as a corrupt footer may
// claim.
func (r Ref) checkRange(off, n int64) error {
	if off < 0 || n < 0 || off > r.Length-n {
		err := fmt.Errorf("bytes %d to %d are outside of the segment, which has %d", off, off+n, r.Length)
		return base.Damaged(err)
	}
	return nil
}

// Fetch reads spans from the bucket and returns one slice per span. The slices may share memory and
// must not be modified.
type Fetch func([]Span) ([][]byte, error)

// One reads a single span.
func (f Fetch) One(s Span) ([]byte, error) {
	b, err := f([]Span{s})
	if err != nil {
		return nil, err
	}
	return b[0], nil
}

// segmentID identifies a segment by its location in the bucket.
type segmentID struct {
	object string
	off    int64
}

// level is one sorted run in a lookup or merge: a reference from the current version, and its
// segment. Several levels may share a segment.
type level struct {
	Ref
	seg *openSegment
}

// openSegment is a segment whose block index is in memory.
type openSegment struct {
	*segment.Reader
	filter segment.Filter        // nil if the segment has none, or it exceeds the memory budget
	file   objstore.ObjectReader // nil if the object is not open
}

// levels returns the part's levels in the current version, oldest first within each partition. If
// the version has changed, it opens all new segments in one round of requests.
func (s *Store) levels(p *part) ([]level, error) {
	now := s.o.Refs()
	if p.levels != nil && p.version == now.ID {
		return p.levels, nil
	}
	now, committed := s.consistentVersion(now)
	// Reuse the open segments of the previous version.
	refs := now.Of(p.Name)
	segs := map[segmentID]*openSegment{}
	var fresh []Ref
	for _, l := range p.levels {
		segs[segmentID{l.Object, l.Offset}] = l.seg
	}
	for _, r := range refs {
		at := segmentID{r.Object, r.Offset}
		if segs[at] == nil {
			segs[at] = s.o.Cache.segment(r, r.source(s.o.Fetch))
		}
		if segs[at] == nil {
			segs[at] = &openSegment{}
			fresh = append(fresh, r)
		}
	}
	if len(fresh) > 0 {
		if err := s.openAll(p, fresh, segs); err != nil {
			return nil, err
		}
	}
	// Install the new version and close the files of obsolete segments.
	old := p.levels
	p.levels = make([]level, len(refs))
	kept := map[*openSegment]bool{}
	for i, r := range refs {
		p.levels[i] = level{r, segs[segmentID{r.Object, r.Offset}]}
		kept[p.levels[i].seg] = true
	}
	for _, l := range old {
		if !kept[l.seg] {
			s.closeFile(l.seg)
		}
	}
	p.version, p.committed = now.ID, committed
	err := s.loadFilters(p)
	p.indexes, p.storedBytes = p.openBytes()
	return p.levels, err
}

// consistentVersion returns the given version or a later one, and the last snapshot that it includes.
// A commit may happen between the two calls, and a merge operand must be counted exactly once.
func (s *Store) consistentVersion(v Version) (_ Version, committed uint64) {
	for s.o.Committed != nil {
		committed = s.o.Committed()
		again := s.o.Refs()
		if again.ID == v.ID {
			break
		}
		v = again
	}
	return v, committed
}

// openAll opens segments by fetching their tails together. A tail normally holds the bloom filter,
// index and footer, so no further request is needed.
func (s *Store) openAll(p *part, refs []Ref, segs map[segmentID]*openSegment) error {
	spans := make([]Span, len(refs))
	for i, r := range refs {
		spans[i] = r.TailSpan()
	}
	tails, err := s.o.Fetch(spans)
	if err != nil {
		return err
	}
	for i, r := range refs {
		seg, err := r.openTail(tails[i], s.o.Fetch)
		if err == nil {
			open := segs[segmentID{r.Object, r.Offset}]
			open.Reader = seg
			err = s.o.Cache.addSegment(r, open)
		}
		if err != nil {
			return fmt.Errorf("segment at offset %d of %s: %w", r.Offset, r.Object, err)
		}
	}
	return nil
}

// TailSpan returns the span of the segment's filter, index and footer.
func (r Ref) TailSpan() Span { return r.span(r.Length-r.tail(), r.tail()) }

// BlockSpan returns the span of the blocks that may have rows within the bounds of r. It reads TailSpan.
func (r Ref) BlockSpan(fetch Fetch) (Span, error) {
	tail, err := fetch.One(r.TailSpan())
	if err != nil {
		return Span{}, err
	}
	seg, err := r.openTail(tail, fetch)
	if err != nil {
		return Span{}, err
	}
	requests := seg.Requests(r.Bounds.Lo, r.Bounds.Hi, r.Length)
	if requests.Done() {
		return r.span(0, 0), nil
	}
	return r.span(requests.Next()), nil
}

// openTail opens a segment from its last bytes, and fetches the index if they lack it.
func (r Ref) openTail(tail []byte, fetch Fetch) (*segment.Reader, error) {
	from, source := r.Length-int64(len(tail)), r.source(fetch)
	seg, err := segment.Open(func(off, n int64) ([]byte, error) {
		if off >= from && r.checkRange(off, n) == nil {
			return tail[off-from : off-from+n : off-from+n], nil
		}
		return source(off, n)
	}, r.Length, int64(len(tail)))
	if err != nil {
		return nil, err
	}
	// The new source drops the tail, which may alias a much larger coalesced read.
	return seg.WithSource(source), seg.Identify(r.IndexCRC)
}

// source returns a function that reads bytes of a segment from the bucket.
func (r Ref) source(fetch Fetch) func(off, n int64) ([]byte, error) {
	return func(off, n int64) ([]byte, error) {
		if err := r.checkRange(off, n); err != nil {
			return nil, err
		}
		return fetch.One(r.span(off, n))
	}
}

// loadFilters loads bloom filters, smallest first, until the memory budget is spent. The large
// bottommost segment holds most keys anyway, so its filter would save the fewest reads. Before any
// segment goes without a filter, the double filters of wide rows are halved.
func (s *Store) loadFilters(p *part) error {
	var segs []*openSegment
	seen := map[*openSegment]bool{}
	total := int64(0)
	for _, l := range p.levels {
		if !seen[l.seg] {
			seen[l.seg] = true
			segs = append(segs, l.seg)
			total += l.seg.FilterBytes()
		}
	}
	slices.SortStableFunc(segs, func(a, b *openSegment) int {
		return cmp.Compare(a.SmallFilterBytes(), b.SmallFilterBytes())
	})
	left := s.o.filterBytes()
	isShort := total > left
	for _, o := range segs {
		if left -= o.SmallFilterBytes(); left < 0 {
			o.Reader, o.filter = o.WithoutFilter(), nil
			continue
		}
		if o.filter == nil {
			var err error
			if o.filter, err = o.Filter(); err != nil {
				return err
			}
		}
		if isShort {
			o.Reader, o.filter = o.WithoutFilter(), o.SmallFilter(o.filter)
		}
	}
	return nil
}

// openBytes returns the memory used by the block indexes and bloom filters of open segments, and the size
// of these segments.
func (p *part) openBytes() (indexes, stored int64) {
	seen := map[*openSegment]bool{}
	for _, l := range p.levels {
		if !seen[l.seg] {
			seen[l.seg] = true
			indexes += l.seg.IndexBytes() + int64(len(l.seg.filter))
			stored += l.Length
		}
	}
	return indexes, stored
}

// retryRead calls f, which reads the segments of the current version. If an object has disappeared
// and there is a newer version, it calls f again. On any other error it panics with a
// *StorageError.
func (h handle) retryRead(f func() error) {
	for {
		v := h.s.o.Refs().ID
		err := f()
		if err == nil {
			return
		}
		if h.s.o.Refs().ID != v && errors.Is(err, objstore.ErrNotFound) {
			h.p.levels = nil // the segments were compacted and garbage collected meanwhile
			continue
		}
		if errors.Is(err, objstore.ErrNotFound) { // the current version refers to a missing object
			err = base.Damaged(err)
		}
		panic(&StorageError{h.p.Name, err})
	}
}

// readOnce is like retryRead for an f that is not idempotent. Instead of calling f again, it panics
// with a retryable error, which restarts the group.
func (h handle) readOnce(f func() error) {
	v := h.s.o.Refs().ID
	err := f()
	switch {
	case err == nil:
		return
	case !errors.Is(err, objstore.ErrNotFound):
	case h.s.o.Refs().ID != v:
		err = base.WithKind(base.Retry, err)
	default:
		err = base.Damaged(err)
	}
	panic(&StorageError{h.p.Name, err})
}

// project converts the rows of a segment to the part's current schema.
func project(rows *segment.Rows, have, want segment.Schema) (*segment.Rows, error) {
	rows, err := segment.Project(rows, have, want)
	if err != nil {
		err = base.WithKind(base.Invalid, err)
	}
	return rows, err
}

// maxOpenFiles limits the open files of one store.
const maxOpenFiles = 256

// openFile returns a reader for the level's object. At maxOpenFiles it closes all other files
// first.
func (s *Store) openFile(l *level) (objstore.ObjectReader, error) {
	if l.seg.file != nil {
		return l.seg.file, nil
	}
	if l.Inline != nil {
		return inlineFile{bytes.NewReader(*l.Inline)}, nil
	}
	if s.files >= maxOpenFiles {
		for _, p := range s.parts {
			for _, other := range p.levels {
				s.closeFile(other.seg)
			}
		}
	}
	f, err := s.o.Open(l.Object)
	if err == nil {
		l.seg.file = f
		s.files++
	}
	return f, err
}

func (s *Store) closeFile(o *openSegment) {
	if o.file != nil {
		_ = o.file.Close() // read-only, so no data can be lost
		o.file = nil
		s.files--
	}
}
