package file

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

const (
	// headBytes limits the part of a text file that the head of its version covers.
	headBytes = 4 << 10
	// verifiedBytes is the size up to which a text file is compared in full after each append. Of a larger
	// one only both ends are, or following a log would take quadratic time.
	verifiedBytes = 64 << 20
)

// identify returns the version of a file, with the fingerprints that recognize it later. If it
// fails, the version has only the fields from the listing.
func (s Source) identify(ctx context.Context, f listed) (version, error) {
	f.stamp.born = unknownBirth
	if !utf8.ValidString(f.path) {
		return f.stamp, sabot.WithKind(sabot.Invalid, fmt.Errorf("the name %q is not valid UTF-8: rename the file", f.path))
	}
	in, err := openInput(ctx, withQuery(f.path, s.URL))
	if err != nil {
		return f.stamp, err
	}
	defer in.Close()
	v := in.stamp()
	switch in := in.(type) {
	case *localInput:
		v.born = birthTime(in.File)
	case *objectInput:
		v.listed, in.blockSize = f.stamp.listed, 4*endBytes
	}
	if v.ends, err = endsSum(in); err != nil {
		return f.stamp, fmt.Errorf("read input %s: %w", f.path, err)
	}
	in = s.pinned(f.path, in, v)
	v.head = s.headSum(f.path, in, v)
	if err := in.changed(); err != nil {
		return f.stamp, fmt.Errorf("read input %s: %w", f.path, &movedError{err})
	}
	return v, nil
}

// headSum returns a checksum that survives appending to a text file or compressing it, and repairing a
// page of a Parquet file. It is empty if the file is too incomplete to have a row.
func (s Source) headSum(path string, in input, v version) string {
	var head io.Reader
	switch f, _ := formatOf(path, s.Format); f { // the reader reports an unknown format
	case CSV, JSONL:
		head = firstRow(in, f == CSV && !s.CSV.NoHeader)
	case Parquet:
		var end [8]byte
		if _, err := in.ReadAt(end[:], max(0, v.size-8)); err == nil && string(end[4:]) == "PAR1" {
			n := min(v.size, endBytes, int64(binary.LittleEndian.Uint32(end[:]))+8)
			head = io.NewSectionReader(in, v.size-n, n)
		}
	case Arrow:
		if a, err := newArrowFile(path, borrowed{in}); err == nil && a.close() == nil {
			return v.ends
		}
	}
	if head == nil {
		return ""
	}
	sum, _ := checksum(head) // after an error, the sum matches nothing
	return sum
}

// firstRow returns a text file up to the end of its first row, or nil if it has no complete row.
func firstRow(in input, header bool) io.Reader {
	t, err := newText("", borrowed{in})
	if err != nil {
		return nil
	}
	defer t.Close()
	b, _ := io.ReadAll(io.LimitReader(t, headBytes)) // the reader reports damage
	from := 0
	if header {
		from = bytes.IndexByte(b, '\n') + 1
	}
	if end := bytes.IndexByte(b[from:], '\n'); end >= 0 {
		return bytes.NewReader(b[:from+end])
	}
	if len(b) == headBytes {
		return bytes.NewReader(b)
	}
	return nil
}

// borrowed is an input that someone else closes.
type borrowed struct{ input }

func (borrowed) Close() error { return nil }

// inodeNumber returns the inode of a local file without its ctime, or "" for an object.
func (v version) inodeNumber() string {
	number, _, _ := strings.Cut(v.inode, " ")
	return number
}

// sameInode reports whether two versions belong to one local file. File systems reuse inodes at
// once, so the creation time must match too or, where it is unknown, the modification time.
func (v version) sameInode(o version) bool {
	if v.inode == "" || v.inodeNumber() != o.inodeNumber() {
		return false
	}
	if v.born == "" || v.born == unknownBirth || o.born == unknownBirth {
		return v.modified == o.modified
	}
	return v.born == o.born
}

// sameTime reports whether two versions of local files were last written at the same instant.
func (v version) sameTime(o version) bool { return v.modified != "" && v.modified == o.modified }

// sameEnds reports whether two versions have the same size, beginning and end.
func (v version) sameEnds(o version) bool {
	return v.size == o.size && v.ends != "" && v.ends == o.ends
}

// continuation says how to resume a file that contains the rows that the job has read.
type continuation struct {
	start   connectors.Position
	same    bool // the content has not changed
	warning string
}

// continues checks whether a candidate begins with the rows that the job has read from an entry. It
// returns nil if it does not. Cheap evidence comes first, and reading the file last.
func (s Source) continues(ctx context.Context, e *entry, c *candidate) (*continuation, error) {
	was, now, renamed := e.v, c.v, e.path() != c.path
	before, _ := formatOf(e.path(), s.Format) // the reader reports an unknown format
	if f, _ := formatOf(c.path, s.Format); f != before {
		return nil, nil
	}
	switch untouched := was.size == now.size && was.sameTime(now); {
	case !renamed && was.tag != "" && was.tag == now.tag,
		untouched && was.inode == now.inode,
		untouched && was.role == roleAdopted,
		was.sameEnds(now) && was.size <= 2*endBytes,
		was.sameEnds(now) && untouched && (renamed || was.size > verifiedBytes):
		return &continuation{start: e.Position, same: true}, nil
	case was.role == roleAdopted && was.size == now.size:
		return &continuation{same: true, warning: unverified(c.path)}, nil
	case was.role == roleAdopted:
		return nil, nil
	}
	in, err := openInput(ctx, withQuery(c.path, s.URL))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	in = s.pinned(c.path, in, now)
	compare := continuesRows
	if s.isText(c.path) {
		compare = s.continuesText
	}
	next, err := compare(in, e, c)
	if st := in.stamp(); st.size != now.size || st.modified != now.modified || st.tag != now.tag || in.changed() != nil {
		return nil, &movedError{fmt.Errorf("%s was modified while it was read", c.path)}
	}
	return next, causeOf(in, err)
}

func unverified(path string) string {
	return path + " was modified after rows had been read from it. Its size is the same, so these rows are " +
		"assumed to be unchanged and are not read again"
}

// extends reports whether an input is longer than a version, and has that version's ends.
func extends(in input, was version) bool {
	if in.Size() <= was.size {
		return false
	}
	sum, err := prefixEndsSum(in, was.size)
	return err == nil && sum == was.ends
}

// continuesRows is continues for Parquet and Arrow files.
func continuesRows(in input, e *entry, c *candidate) (*continuation, error) {
	at, content := cutSum(e.Position)
	content = cmp.Or(content, e.v.content)
	if e.v.size != c.v.size {
		if extends(in, e.v) { // an Arrow stream with more batches
			return &continuation{start: at}, nil
		}
		return nil, nil
	}
	if content != "" {
		if sum, err := contentSum(in); err != nil || sum == content {
			return &continuation{start: e.Position, same: true}, err
		}
	}
	sameLayout := !e.finished() && e.v.head != "" && e.v.head == c.v.head
	switch {
	case sameLayout && e.Problem != "" && !e.Interrupted: // a damaged page has been repaired
		return &continuation{start: at}, nil
	case content == "" && e.v.sameEnds(c.v) && e.v.sameTime(c.v):
		return &continuation{start: at, same: true}, nil
	case content == "" && (sameLayout || e.v.sameEnds(c.v)):
		return &continuation{start: at, same: true, warning: unverified(c.path)}, nil
	}
	return nil, nil
}

// continuesText is continues for CSV and JSON lines, whose positions have a checksum of the
// decompressed text before them.
func (s Source) continuesText(in input, e *entry, c *candidate) (*continuation, error) {
	at, _ := cutSum(e.Position)
	m, err := parseMark(c.path, at)
	if err != nil {
		return nil, err
	}
	t, err := newText(c.path, borrowed{in})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	trusted := m.sum == unknownSum && e.v.sameEnds(c.v) || e.v.size > verifiedBytes && e.v.sameInode(c.v) && extends(in, e.v)
	sum := crc32.New(castagnoli)
	if !trusted || !t.seek(m.offset-1) {
		if _, err := io.CopyN(sum, t, m.offset-1); err != nil {
			return nil, ignoreEOF(err)
		}
	}
	var last [1]byte
	if _, err := io.ReadFull(io.TeeReader(t, sum), last[:]); err != nil || !trusted && int64(sum.Sum32()) != m.sum {
		return nil, ignoreEOF(err)
	}
	if same := e.v.sameEnds(c.v); same || last[0] == m.end {
		return &continuation{start: at, same: same}, nil
	}
	return s.realign(in, c.path, m)
}

// realign continues a text file whose last line had no line end when it was read, up to the mark.
func (s Source) realign(in input, path string, m mark) (*continuation, error) {
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	t, err := newText(path, borrowed{in})
	if err != nil {
		return nil, err
	}
	f, _ := formatOf(path, s.Format) // it is known to be text
	r := &records{path: path, text: t, comma: s.commaOf(f), mark: startOfText}
	defer r.close()
	if err := r.begin(); err != nil {
		return nil, err
	}
	for {
		before := r.here()
		rec, line, err := r.next()
		switch {
		case err != nil && !errors.Is(err, errTooLong):
			return nil, ignoreEOF(err)
		case r.offset < m.offset:
		case before.offset+int64(len(rec)) <= m.offset: // only the line end was missing
			return &continuation{start: connectors.Position(r.here().String())}, nil
		default:
			return &continuation{start: connectors.Position(before.String()), warning: fmt.Sprintf(
				"line %d of %s was read before its writer had finished it. It is read again in full, so the results "+
					"have both versions. Rename files into place, or use watch with a longer settle time", line, path)}, nil
		}
	}
}
