package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// invalidf formats an error of kind Invalid.
func invalidf(format string, args ...any) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf(format, args...))
}

// errUnfinished reports that a growing text file ends in the middle of a record.
var errUnfinished = invalidf("its last line has no line end. " +
	"The line is read when it gets one, or when the file is closed and has been unchanged for the settle time")

// setAside wraps an error that affects only one file in a connectors.SetAside. Other errors, such
// as a bucket outage, are returned unchanged so that the engine retries.
func setAside(err error) error {
	var moved *movedError
	var local *fs.PathError
	switch kind := sabot.KindOf(err); {
	case errors.As(err, new(*connectors.Fatal)): // the job is wrong, not the file
		return err
	case errors.As(err, new(*connectors.ChangeError)): // the table has changed, so no later file is better
		return err
	case errors.As(err, &moved):
		return &connectors.SetAside{Err: moved, Interrupted: true}
	case kind == sabot.Invalid || kind == sabot.Corrupt || (kind != sabot.Retry && errors.As(err, &local)):
		return &connectors.SetAside{Err: err}
	}
	return err
}

// watchedReader reads a watched file, whose errors must not stop the job.
type watchedReader struct{ *prefetcher }

// Read implements connectors.Reader.
func (r watchedReader) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.prefetcher.Read(ctx)
	return c, setAside(err)
}

// verifyCompressed decompresses a whole text file up front. gzip and zstd store their checksums
// after the data, so corrupt rows would otherwise be published before the mismatch is seen.
func verifyCompressed(ctx context.Context, path string, in input) error {
	t, err := newText(path, borrowed{in})
	if err != nil {
		return err
	}
	defer t.Close()
	for _, compressed := t.(*compressedText); compressed && err == nil; err = cmp.Or(err, ctx.Err()) {
		_, err = io.CopyN(io.Discard, t, 4*readAhead)
	}
	if err != nil && err != io.EOF {
		return err
	}
	_, err = in.Seek(0, io.SeekStart)
	return err
}

// pinned limits a watched text file to its size at version v, which hides later appends. It returns
// in unchanged for other files, and after any change other than an append.
func (s Source) pinned(path string, in input, v version) input {
	local, ok := in.(*localInput)
	if !ok || s.Watch <= 0 || !s.appendable(path) {
		return in
	}
	now := in.stamp()
	if same := now.size == v.size && now.sameTime(v) && now.inode == v.inode; !same && !extends(in, v) {
		return in
	}
	return &pinnedInput{SectionReader: io.NewSectionReader(in, 0, v.size), file: local, v: v}
}

// pinnedInput is a fixed-length prefix of a local file that may still grow.
type pinnedInput struct {
	*io.SectionReader
	file *localInput
	v    version
}

func (p *pinnedInput) Close() error { return p.file.Close() }

func (p *pinnedInput) stamp() version { return p.v }

func (p *pinnedInput) changed() error {
	err := p.file.changed()
	if err == nil {
		return nil
	}
	now := &localInput{File: p.file.File}
	if now.open() != nil || !extends(now, p.v) {
		return err
	}
	p.file = now
	return nil
}
