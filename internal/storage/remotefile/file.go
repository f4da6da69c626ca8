package remotefile

import (
	"context"
	"fmt"
	"io"

	"github.com/sabot-stream/sabot/internal/storage/readahead"
)

const (
	// A request for less than minPiece bytes is hardly faster, and several requests for maxPiece
	// bytes are faster than one for their sum.
	minPiece = 256 << 10
	maxPiece = 2 << 20
	// longRun is the length in bytes from which a run is read ahead. Headers and samples are
	// shorter.
	longRun = 1 << 20
	// plannedBytes is how far a long run is planned. The budget decides how much of that is
	// requested.
	plannedBytes = 64 << 20
)

// Fetch returns exactly n bytes of an object. It is called concurrently, and must return when its
// context ends.
type Fetch func(ctx context.Context, offset, n int64) ([]byte, error)

// Span is a range of bytes.
type Span struct{ Offset, Length int64 }

func (s Span) end() int64 { return s.Offset + s.Length }

func (s Span) contains(offset int64) bool { return s.Offset <= offset && offset < s.end() }

// Part is downloaded content. Nobody may modify its data.
type Part struct {
	Offset int64
	Data   []byte
}

func (p Part) span() Span { return Span{p.Offset, int64(len(p.Data))} }

// File is an io.ReaderAt for an object. It is not safe for concurrent use.
type File struct {
	size      int64
	fetch     Fetch
	newReader func() *readahead.Reader
	parts     []Part
	failure   *error // shared with forks

	queues []*Queue

	runReader *readahead.Reader // nil until the first run
	run       []*piece          // adjacent, in ascending order
	runStart  int64
}

// New returns a file of the given size in bytes, whose requests end with ctx. The caller must close
// it.
func New(ctx context.Context, size int64, fetch Fetch, parts ...Part) *File {
	return &File{
		size:      size,
		fetch:     fetch,
		newReader: func() *readahead.Reader { return readahead.New(ctx) },
		parts:     parts,
		failure:   new(error),
	}
}

// Fork returns the first size bytes as another File, whose reads do not consume the plans of f. A
// failed request fails both files. The caller must close the fork.
func (f *File) Fork(size int64) *File {
	return &File{size: min(size, f.size), fetch: f.fetch, newReader: f.newReader, parts: f.parts, failure: f.failure}
}

// Size returns the length in bytes.
func (f *File) Size() int64 { return f.size }

// Err returns the error of the first request that has failed a read. All later reads fail with it
// too. A caller must prefer it to the result of a decoder, which may blame the content or ignore
// the error.
func (f *File) Err() error { return *f.failure }

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < 0 {
		return 0, fmt.Errorf("read at the negative offset %d", offset)
	}
	for n < len(p) && f.Err() == nil {
		if offset >= f.size {
			return n, io.EOF
		}
		want := min(int64(len(p)-n), f.size-offset)
		part, err := f.partAt(offset, want)
		if err != nil {
			*f.failure = err
			break
		}
		copied := copy(p[n:n+int(want)], part.Data[offset-part.Offset:])
		n += copied
		offset += int64(copied)
	}
	return n, f.Err()
}

// partAt returns content that contains the first of the wanted bytes.
func (f *File) partAt(offset, want int64) (Part, error) {
	for _, part := range f.parts {
		if part.span().contains(offset) {
			return part, nil
		}
	}
	for _, q := range f.queues {
		if p := q.pieceAt(offset); p != nil {
			return p.load()
		}
	}
	return f.pieceOfRun(offset, want).load()
}

// pieceOfRun moves the run to an offset, and returns the piece there.
func (f *File) pieceOfRun(offset, want int64) *piece {
	var next int64 // the first byte that is not planned
	if n := len(f.run); n > 0 && f.run[0].Offset <= offset && offset <= f.run[n-1].end() {
		next = f.run[n-1].end()
	} else {
		next = f.startRun(offset)
	}
	if offset-f.runStart >= longRun {
		want = max(want, plannedBytes)
	}
	// A decoder that has gone back to the freed pieces of a plan will get to the other pieces
	// again.
	limit := f.size
	for _, q := range f.queues {
		limit = min(limit, q.nextPlanned(offset))
	}
	for until := min(offset+want, limit); next < until; {
		// Short runs double with each piece.
		length := min(max(minPiece, until-next, next-f.runStart), maxPiece, limit-next)
		p := &piece{Span: Span{next, length}}
		p.plan(f.runReader, f.fetch)
		f.run = append(f.run, p)
		next += length
	}
	// The previous piece stays, because decoders step back to a header that they have validated.
	for len(f.run) > 2 && f.run[1].end() <= offset {
		f.run[0].free()
		f.run = f.run[1:]
	}
	if f.run[0].contains(offset) {
		return f.run[0]
	}
	return f.run[1]
}

// startRun abandons the current run, and returns where the first piece of the next one begins.
func (f *File) startRun(offset int64) int64 {
	// A new reader also has a small window again.
	if f.runReader != nil {
		f.runReader.Close()
	}
	f.runReader, f.run = f.newReader(), nil
	for _, part := range f.parts {
		if part.span().end() == offset { // the decoder continues where the part ends
			f.runStart = part.Offset
			return offset
		}
	}
	// A decoder that reads the last bytes will want the footer that precedes them.
	f.runStart = max(0, min(offset, f.size-minPiece))
	return f.runStart
}

// Close cancels all requests and frees the content. The file must not be read afterwards.
func (f *File) Close() {
	for _, q := range f.queues {
		q.reader.Close()
		q.plans = nil
	}
	if f.runReader != nil {
		f.runReader.Close()
	}
	f.parts, f.queues, f.run, f.runReader = nil, nil, nil, nil
}

// piece is a span that takes one request.
type piece struct {
	Span
	read     *readahead.Read // nil once it is taken or dropped
	data     []byte
	previous *piece // in a long span of a Plan; it is freed when this one is loaded
}

func (p *piece) plan(r *readahead.Reader, fetch Fetch) {
	p.read = r.Plan(p.Length, func(ctx context.Context) ([]byte, error) {
		data, err := fetch(ctx, p.Offset, p.Length)
		if err == nil && int64(len(data)) != p.Length {
			err = fmt.Errorf("a request for %d bytes at offset %d returned %d", p.Length, p.Offset, len(data))
		}
		return data, err
	})
}

// load waits for the content. The piece must not be freed.
func (p *piece) load() (_ Part, err error) {
	if p.read != nil {
		if p.previous != nil {
			p.previous.free()
		}
		p.data, err = p.read.Take()
		p.read = nil
	}
	return Part{p.Offset, p.data}, err
}

func (p *piece) free() {
	if p.read != nil {
		p.read.Drop()
	}
	p.read, p.data = nil, nil
}

func (p *piece) isFreed() bool { return p.read == nil && p.data == nil }
