package objstate

import (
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
	Size   int64 // size of the object; 0: unknown
}

// span returns a byte range of the segment. The offset is relative to the segment.
func (r Ref) span(off, n int64) Span { return Span{r.Object, r.Offset + off, n, r.Size} }

// checkRange returns an error if the segment does not have n bytes at off. A damaged footer may ask
// for such a range.
func (r Ref) checkRange(off, n int64) error {
	if off < 0 || n < 0 || off > r.Length-n {
		err := fmt.Errorf("bytes %d to %d are outside of the segment, which has %d", off, off+n, r.Length)
		return base.WithKind(base.Corrupt, err)
	}
	return nil
}

// Fetch reads spans. The results may share memory and must not be modified.
type Fetch func([]Span) ([][]byte, error)

// One reads a single span.
func (f Fetch) One(s Span) ([]byte, error) {
	b, err := f([]Span{s})
	if err != nil {
		return nil, err
	}
	return b[0], nil
}

// segmentAt identifies a segment by its position in the bucket.
type segmentAt struct {
	object string
	off    int64
}

// level is a reference of the last manifest and its open segment, which several references may share.
type level struct {
	Ref
	seg *open
}

// open is a segment whose index is in memory.
type open struct {
	*segment.Reader
	filter segment.Filter        // nil: there is none, or there is no memory for it
	file   objstore.ObjectReader // nil: the object is not open
}

// levels returns the part's references as of the last manifest, oldest first in each partition, with
// their segments open. It reads the indexes of new segments, all of them together.
func (s *Store) levels(p *part) ([]level, error) {
	now := s.o.Refs()
	if p.levels != nil && p.version == now.ID {
		return p.levels, nil
	}
	// Segments that the previous manifest named too keep their indexes; only new ones must be opened.
	refs := now.Of(p.Name)
	segs := map[segmentAt]*open{}
	var fresh []Ref
	for _, l := range p.levels {
		segs[segmentAt{l.Object, l.Offset}] = l.seg
	}
	for _, r := range refs {
		if at := (segmentAt{r.Object, r.Offset}); segs[at] == nil {
			segs[at] = &open{}
			fresh = append(fresh, r)
		}
	}
	if len(fresh) > 0 {
		if err := s.openAll(p, fresh, segs); err != nil {
			return nil, err
		}
	}
	// Close the files of segments that the manifest no longer names.
	old := p.levels
	p.levels = make([]level, len(refs))
	kept := map[*open]bool{}
	for i, r := range refs {
		p.levels[i] = level{r, segs[segmentAt{r.Object, r.Offset}]}
		kept[p.levels[i].seg] = true
	}
	for _, l := range old {
		if !kept[l.seg] {
			s.closeFile(l.seg)
		}
	}
	p.version = now.ID
	err := s.keepFilters(p)
	p.indexes = p.indexBytes()
	return p.levels, err
}

// openAll opens the segments of refs. Normally the first request for each segment, all of which go
// out together, returns everything that is needed.
func (s *Store) openAll(p *part, refs []Ref, segs map[segmentAt]*open) error {
	spans := make([]Span, len(refs))
	for i, r := range refs {
		n := r.tail()
		spans[i] = r.span(r.Length-n, n)
	}
	tails, err := s.o.Fetch(spans)
	if err != nil {
		return err
	}
	for i, r := range refs {
		tail, from := tails[i], r.Length-spans[i].N
		seg, err := segment.Open(func(off, n int64) ([]byte, error) {
			if err := r.checkRange(off, n); err != nil {
				return nil, err
			}
			if off >= from && tail != nil {
				return tail[off-from : off-from+n : off-from+n], nil
			}
			return s.o.Fetch.One(r.span(off, n))
		}, r.Length, spans[i].N)
		if err != nil {
			return fmt.Errorf("segment at offset %d of %s: %w", r.Offset, r.Object, err)
		}
		segs[segmentAt{r.Object, r.Offset}].Reader = seg
		tail = nil // it may be part of a much larger read, which the reader would keep in memory
	}
	return nil
}

// keepFilters reads as many filters as memory permits, those of small segments first. A large
// segment at the bottom has most of the keys that are looked up anyway, so its filter saves little.
func (s *Store) keepFilters(p *part) error {
	var segs []*open
	for _, l := range p.levels {
		if !slices.Contains(segs, l.seg) {
			segs = append(segs, l.seg)
		}
	}
	slices.SortFunc(segs, func(a, b *open) int { return cmp.Compare(a.FilterBytes(), b.FilterBytes()) })
	left := s.o.filterBytes()
	for _, o := range segs {
		if left -= o.FilterBytes(); left < 0 {
			o.filter = nil
			continue
		}
		if o.filter != nil {
			continue
		}
		var err error
		if o.filter, err = o.Filter(); err != nil {
			return err
		}
	}
	return nil
}

// indexBytes returns the memory taken by the indexes and filters of the part's open segments.
func (p *part) indexBytes() (n int64) {
	seen := map[*open]bool{}
	for _, l := range p.levels {
		if !seen[l.seg] {
			seen[l.seg] = true
			n += l.seg.IndexBytes() + int64(len(l.seg.filter))
		}
	}
	return n
}

// retryRead calls f, which reads segments of the last manifest. If an object is missing because a newer
// manifest has replaced it meanwhile, f is called again. Any other error unwinds the caller with a
// *StorageError.
func (h handle) retryRead(f func() error) {
	for {
		v := h.s.o.Refs().ID
		err := f()
		if err == nil {
			return
		}
		if h.s.o.Refs().ID != v && errors.Is(err, objstore.ErrNotFound) {
			h.p.levels = nil // merged meanwhile, and the old objects are deleted
			continue
		}
		if errors.Is(err, objstore.ErrNotFound) { // the newest known manifest still names the object
			err = base.WithKind(base.Corrupt, err)
		}
		panic(&StorageError{h.p.Name, err})
	}
}

// readOnce calls f, which applies rows while it reads and so cannot be repeated. If an object is
// missing because a newer manifest has replaced it meanwhile, the group must restart.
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
		err = base.WithKind(base.Corrupt, err)
	}
	panic(&StorageError{h.p.Name, err})
}

// project converts rows of a segment to the columns that the part has now.
func project(rows *segment.Rows, have, want segment.Schema) (*segment.Rows, error) {
	rows, err := segment.Project(rows, have, want)
	if err != nil {
		err = base.WithKind(base.Invalid, err)
	}
	return rows, err
}

// maxOpenFiles limits the open files of one store.
const maxOpenFiles = 256

// openFile returns the object of a level, and opens it if necessary.
func (s *Store) openFile(l *level) (objstore.ObjectReader, error) {
	if l.seg.file != nil {
		return l.seg.file, nil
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

// closeFile closes the file of a segment, if it is open.
func (s *Store) closeFile(o *open) {
	if o.file != nil {
		_ = o.file.Close() // it was only read
		o.file = nil
		s.files--
	}
}
