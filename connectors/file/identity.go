package file

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/codec/jsonstream"
)

const (
	// headBytes limits the prefix of a text file that headSum covers.
	headBytes = 4 << 10
	// eagerVerifyBytes is the size up to which the consumed prefix of a text file is verified after
	// every append. Doing so for larger files would make tailing a log quadratic.
	eagerVerifyBytes = 64 << 20
	// verifyRate limits the average bandwidth for verifying a larger file, in bytes per second.
	verifyRate = 16 << 20
)

// identify returns a file's version, including the fingerprints used to recognize it later. On
// error, the version has only the fields known from the listing.
func (s Source) identify(ctx context.Context, f listedFile) (version, error) {
	f.stamp.born = unknownBirth
	if !utf8.ValidString(f.path) {
		return f.stamp, invalidf("the name %q is not valid UTF-8: rename the file", f.path)
	}
	s.bucket.expect(f.path, f.stamp)
	in, err := s.openInput(ctx, f.path)
	if err != nil {
		return f.stamp, err
	}
	defer in.Close()
	v := in.stamp()
	switch in := in.(type) {
	case *localInput:
		v.born = birthTime(in.File)
	case *objectInput:
		v.listed = f.stamp.listed
	}
	if v.ends, err = endsSum(in); err != nil {
		return f.stamp, fmt.Errorf("read input %s: %w", f.path, err)
	}
	in = s.pinned(f.path, in, v)
	v.head = s.headSum(f.path, in, v)
	if err := in.changed(); err != nil {
		return f.stamp, fmt.Errorf("read input %s: %w", f.path, &movedError{err})
	}
	if err := causeOf(in, nil); err != nil { // headSum takes it for a damaged file
		return f.stamp, err
	}
	return v, nil
}

// headSum fingerprints the first row of a text file or the footer of a Parquet file, so it survives
// appends, compression and page repairs. It is empty if the file has no complete row.
func (s Source) headSum(path string, in input, v version) string {
	var head io.Reader
	switch f, _ := formatOf(path, s.Format); f { // the reader reports an unknown format
	case CSV, JSONL, JSON, Lines:
		head = firstRow(in, f, f == CSV && !s.CSV.NoHeader)
	case Parquet:
		var end [8]byte
		if _, err := in.ReadAt(end[:], max(0, v.size-8)); err == nil && string(end[4:]) == "PAR1" {
			n := min(v.size, endBytes, int64(binary.LittleEndian.Uint32(end[:]))+8)
			head = io.NewSectionReader(in, v.size-n, n)
		}
	case Avro:
		if _, err := s.avroSchema(path, in); err == nil {
			return v.ends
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
func firstRow(in input, f Format, header bool) io.Reader {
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
	if line, _, _ := bytes.Cut(b, []byte("\n")); f == JSON && !bytes.Contains(line, []byte("}")) {
		// All pretty-printed files have the same first line.
		if from = bytes.IndexByte(b, '}'); from < 0 {
			from = len(b)
		}
	}
	if end := bytes.IndexByte(b[from:], '\n'); end >= 0 {
		return bytes.NewReader(b[:from+end])
	}
	if len(b) == headBytes {
		return bytes.NewReader(b)
	}
	return nil
}

// borrowed wraps an input without taking ownership: Close does nothing.
type borrowed struct{ input }

func (borrowed) Close() error { return nil }

// inodeNumber returns the inode of a local file without its ctime, or "" for an object.
func (v version) inodeNumber() string {
	number, _, _ := strings.Cut(v.inode, " ")
	return number
}

// sameInode reports whether two versions belong to the same local file. Inode numbers are reused
// immediately, so the birth time must match too or, if it is unknown, the mtime.
func (v version) sameInode(o version) bool {
	if v.inode == "" || v.inodeNumber() != o.inodeNumber() {
		return false
	}
	if v.born == "" || v.born == unknownBirth || o.born == unknownBirth {
		return v.modified == o.modified
	}
	return v.born == o.born
}

// sameTime reports whether two local versions have the same mtime.
func (v version) sameTime(o version) bool { return v.modified != "" && v.modified == o.modified }

// sameEnds reports whether two versions have the same size, beginning and end.
func (v version) sameEnds(o version) bool {
	return v.size == o.size && v.ends != "" && v.ends == o.ends
}

// continuation describes where to resume a file that starts with already consumed rows.
type continuation struct {
	start    connectors.Position
	same     bool // the content has not changed
	warning  string
	verifyAt string // see version.verifyAt
}

// continues checks whether a candidate starts with the rows consumed from an entry, and returns nil
// if not. It reads the file only if the metadata is inconclusive.
func (p *poll) continues(ctx context.Context, e *entry, c *candidate) (*continuation, error) {
	was, now, renamed := e.v, c.v, e.path() != c.path
	before, _ := formatOf(e.path(), p.Format) // the reader reports an unknown format
	if f, _ := formatOf(c.path, p.Format); f != before && !(f.isJSON() && before.isJSON()) {
		return nil, nil
	}
	// Only the ETag, the ctime or a checksum of every byte proves that the content is unchanged.
	// The mtime does not, because tools such as rsync and touch can restore it.
	switch {
	case !renamed && was.tag != "" && was.tag == now.tag,
		was.size == now.size && was.sameTime(now) && was.inode == now.inode && was.verifyAt == "",
		was.sameEnds(now) && was.size <= 2*endBytes:
		return &continuation{start: e.Position, same: true}, nil
	}
	in, err := p.openInput(ctx, c.path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	in = p.pinned(c.path, in, now)
	compare := continuesRows
	if p.isText(c.path) {
		compare = p.continuesText
	}
	next, err := compare(in, e, c)
	// The comparison is void if the file has changed since it was fingerprinted.
	if st := in.stamp(); st.size != now.size || st.modified != now.modified || st.tag != now.tag ||
		in.changed() != nil {
		return nil, &movedError{fmt.Errorf("%s was modified while it was read", c.path)}
	}
	return next, causeOf(in, err)
}

func unverified(path string) string {
	return path + " was modified or moved after rows had been read from it, and the job has no checksum to " +
		"verify these rows. They are assumed to be unchanged and are not read again"
}

// extends reports whether an input looks like version was plus an append. It compares only both
// ends of the old content.
func extends(in input, was version) bool {
	if in.Size() <= was.size {
		return false
	}
	sum, err := prefixEndsSum(in, was.size)
	return err == nil && sum == was.ends
}

// continuesRows is continues for binary files.
func continuesRows(in input, e *entry, c *candidate) (*continuation, error) {
	at, content := splitChecksum(e.Position)
	grown := e.v.size != c.v.size // only an Arrow stream or an Avro file can be appended to
	if grown && (isDivided(at) || !extends(in, e.v)) {
		return nil, nil
	}
	intact := grown && e.v.size <= 2*endBytes
	if content != "" {
		sum, err := checksum(io.NewSectionReader(in, 0, e.v.size))
		if err != nil {
			return nil, err
		}
		intact = sum == content
	}
	sameLayout := !e.finished() && e.v.head != "" && e.v.head == c.v.head
	switch {
	case intact && !grown:
		return &continuation{start: e.Position, same: true}, nil
	case intact, sameLayout && e.Problem != "" && !e.Interrupted: // or a corrupt page was repaired
		return &continuation{start: at}, nil
	case content == "" && (grown || sameLayout || e.v.sameEnds(c.v)):
		return &continuation{start: at, same: !grown, warning: unverified(c.path)}, nil
	}
	return nil, nil
}

// continuesText is continues for CSV and JSON lines, whose positions have a checksum of the
// decompressed text before them.
func (p *poll) continuesText(in input, e *entry, c *candidate) (*continuation, error) {
	at, _ := splitChecksum(e.Position)
	m, err := parseCursor(c.path, at)
	if err != nil {
		return nil, err
	}
	next := &continuation{same: e.v.sameEnds(c.v)}
	largeAppend := e.v.size > eagerVerifyBytes && e == c.previous && e.v.sameInode(c.v) && extends(in, e.v)
	// Postpone the verification of a large log. Later positions extend the same running checksum,
	// so one pass at the deadline covers all appends until then.
	if largeAppend && p.appendable(c.path) && !p.verificationDue(e) && p.aligned(c.path, m, byteAt(in, m.offset-1)) {
		deadline := strconv.FormatInt(p.now().Unix()+e.v.size/verifyRate, 10)
		return &continuation{start: at, verifyAt: cmp.Or(e.v.verifyAt, deadline)}, nil
	}
	sum, last, err := prefixCRC(c.path, in, m.offset)
	if err != nil || sum != m.sum {
		return nil, ignoreEOF(err)
	}
	if !next.same && !p.aligned(c.path, m, last) {
		return p.realign(in, c.path, m)
	}
	next.start = connectors.Position(m.String())
	return next, nil
}

// aligned reports whether a cursor, which follows the byte last, is certainly between two records.
func (s Source) aligned(path string, m cursor, last byte) bool {
	f, _ := formatOf(path, s.Format) // it is known to be text
	between := m.json != jsonstream.Outside || last == '}' || last == ']'
	return m.json != jsonstream.Cut && (last == m.end || (between && s.splitsDocuments(f)))
}

// verificationDue reports whether the verification of an entry's consumed prefix can no longer be
// postponed. It is always due at startup, because a short run may end before the deadline.
func (p *poll) verificationDue(e *entry) bool {
	deadline, err := strconv.ParseInt(e.v.verifyAt, 10, 64)
	overdue := err == nil && p.now().Unix() >= deadline
	return p.req.Starting || p.Watch <= 0 || overdue
}

// byteAt returns the byte at an offset, or 0 if it cannot be read.
func byteAt(in io.ReaderAt, offset int64) byte {
	var b [1]byte
	_, _ = in.ReadAt(b[:], offset)
	return b[0]
}

// prefixCRC returns the CRC-32C and the last byte of the first n decompressed bytes of a text file.
// It returns io.EOF if the file is shorter.
func prefixCRC(path string, in input, n int64) (sum int64, last byte, err error) {
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return 0, 0, err
	}
	t, err := newText(path, borrowed{in})
	if err != nil {
		return 0, 0, err
	}
	defer t.Close()
	crc := crc32.New(castagnoli)
	var b [1]byte
	if _, err = io.CopyN(crc, t, n-1); err == nil {
		_, err = io.ReadFull(io.TeeReader(t, crc), b[:])
	}
	return int64(crc.Sum32()), b[0], err
}

// realign finds the resume position of a file whose last consumed line, ending at m, was
// unterminated.
func (s Source) realign(in input, path string, m cursor) (*continuation, error) {
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	t, err := newText(path, borrowed{in})
	if err != nil {
		return nil, err
	}
	f, _ := formatOf(path, s.Format) // it is known to be text
	r := s.newScanner(path, t, f)
	defer r.close()
	if err := r.begin(); err != nil {
		return nil, err
	}
	for {
		before := r.here()
		rec, line, err := r.next()
		switch {
		case r.documents != nil && (err == io.EOF || r.began.offset >= m.offset): // no record was cut
			return &continuation{start: connectors.Position(before.String())}, nil
		case err != nil && formats.AsBad(err) == nil:
			return nil, ignoreEOF(err)
		case r.offset < m.offset:
		case max(before.offset, r.began.offset)+int64(len(rec)) <= m.offset: // only the line end was missing
			return &continuation{start: connectors.Position(r.here().String())}, nil
		default:
			warning := fmt.Sprintf("line %d of %s was read before its writer had finished it. "+
				"It is read again in full, so the results have both versions. "+
				"Rename files into place, or use watch with a longer settle time", line, path)
			return &continuation{start: connectors.Position(before.String()), warning: warning}, nil
		}
	}
}
