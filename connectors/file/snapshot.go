package file

import (
	"context"
	"io"
	"iter"
	"sync"
)

// snapshot records the folder as the first of several twin sources has seen it, so that all of them continue
// with the same files, up to the same sizes. A nil snapshot records nothing.
type snapshot struct {
	from    string // as in poll
	retry   bool   // likewise
	listed  bool
	files   []listedFile
	unknown unknownFiles

	versions sync.Map // identification by path
	growing  sync.Map // bool by path
}

type identification struct {
	v   version
	err error
}

func (*snapshot) Close() error { return nil }

// joinSnapshot makes a poll use the snapshot of its twins, if it has any. The first poll decides how much is
// listed. One that needs more of the folder lists it by itself.
func (p *poll) joinSnapshot() {
	if p.req.Twins == nil || p.partial != nil {
		return
	}
	// The key has the URL, because a source may consist of two folders that are read in turn.
	shared, err := p.req.Twins(p.URL, func() (io.Closer, error) { return &snapshot{from: p.from, retry: p.retry}, nil })
	if s, ok := shared.(*snapshot); ok && err == nil && s.from <= p.from {
		p.snapshot, p.from, p.retry, p.found.Snapshot = s, s.from, s.retry, true
	}
}

// list returns the files of a poll, in the order of their paths.
func (p *poll) list(ctx context.Context) iter.Seq2[listedFile, error] {
	pattern, s := p.pattern(), p.snapshot
	switch {
	case p.partial != nil:
		return infallible(p.partial.files)
	case s == nil:
		pattern.unknown = &p.unknown
		return pattern.list(ctx, p.from)
	case !s.listed:
		pattern.unknown = &s.unknown
		var files []listedFile
		for f, err := range pattern.list(ctx, s.from) {
			if err != nil {
				return func(yield func(listedFile, error) bool) { yield(f, err) }
			}
			files = append(files, f)
		}
		s.files, s.listed = files, true
	}
	p.unknown = s.unknown
	return infallible(s.files)
}

// fingerprint is identify, with the same result for all twins.
func (p *poll) fingerprint(ctx context.Context, f listedFile) (version, error) {
	if p.snapshot == nil {
		return p.identify(ctx, f)
	}
	found := recall(&p.snapshot.versions, f.path, func() identification {
		v, err := p.identify(ctx, f)
		return identification{v, err}
	})
	return found.v, found.err
}

// mayGrow is isBeingWritten, with the same result for all twins.
func (p *poll) mayGrow(f listedFile) bool {
	if p.snapshot == nil {
		return p.isBeingWritten(f)
	}
	return recall(&p.snapshot.growing, f.path, func() bool { return p.isBeingWritten(f) })
}

func recall[T any](known *sync.Map, path string, compute func() T) T {
	value, ok := known.Load(path)
	if !ok {
		value, _ = known.LoadOrStore(path, compute())
	}
	return value.(T)
}
