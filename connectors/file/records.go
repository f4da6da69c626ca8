package file

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"

	"github.com/sabot-stream/sabot"
)

const (
	maxRecord = 16 << 20 // a longer record is bad and is not kept in memory
	keepRaw   = 64 << 10 // maximum part of a bad record that is kept
	readAhead = 256 << 10
)

// errTooLong marks a record of more than maxRecord bytes.
var errTooLong = errors.New("the record is longer than 16 MiB")

// records splits a text into records: lines or, if comma is set, CSV records, whose quoted fields
// may contain line ends. Lines end with LF, CR LF or, if the first line does, with CR alone. A byte
// order mark at the beginning is skipped.
type records struct {
	path    string
	text    textStream
	comma   byte // 0: lines
	growing bool // an unterminated last record may be incomplete

	mark          // mark of buf[from], except for the checksum, see here
	buf    []byte // read ahead
	from   int    // start of the next record in buf
	summed int    // end of the bytes in buf that mark.sum includes
	keep   bool   // keep consumed records in buf, for back
	eof    bool
	closed bool
}

// openRecords returns the records of a file from a byte offset on.
func openRecords(ctx context.Context, path string, comma byte, offset, line int64) (*records, error) {
	t, err := openText(ctx, path)
	if err != nil {
		return nil, err
	}
	r := &records{path: named(path), text: t, comma: comma, mark: startOfText}
	err = r.goTo(ctx, mark{place: place{offset, line}, sum: unknownSum})
	if err == nil {
		err = r.begin()
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return r, nil
}

// begin skips a byte order mark and detects how lines end.
func (r *records) begin() error {
	for r.end == 0 {
		have := r.buf[r.from:]
		if r.offset == 0 && len(have) < len(byteOrderMark) && !r.eof {
			if err := r.fill(); err != nil {
				return err
			}
			continue
		}
		if r.offset == 0 && bytes.HasPrefix(have, byteOrderMark) {
			r.consume(len(byteOrderMark))
			continue
		}
		// The first LF and the first CR decide. A CR directly before an LF belongs to it.
		lf, cr := lineEnd{end: '\n', comma: r.comma, fresh: true}, lineEnd{end: '\r', comma: r.comma, fresh: true}
		i := lf.in(have)
		k := cr.in(have[:max(i, 0)])
		if i < 0 {
			k = cr.in(have)
		}
		switch {
		case i >= 0 && (k < 0 || i <= k+1), r.eof && k < 0, len(have) > maxRecord:
			r.end = '\n'
		case k >= 0 && (k < len(have) || r.eof):
			r.end = '\r'
		default: // neither, or a CR that an LF may follow
			if err := r.fill(); err != nil {
				return err
			}
		}
	}
	return nil
}

var byteOrderMark = []byte("\xef\xbb\xbf")

// goTo moves to a mark, which must not lie before the records returned so far. A text without
// random access is read up to the mark, and its checksum must match.
func (r *records) goTo(ctx context.Context, to mark) error {
	if r.text.seek(to.offset) {
		r.buf, r.from, r.summed, r.eof, r.mark = r.buf[:0], 0, 0, false, to
		return nil
	}
	if to.offset < r.offset {
		return sabot.WithKind(sabot.Corrupt, fmt.Errorf("read %s: byte %d is in the header", r.path, to.offset))
	}
	for r.offset < to.offset {
		if n := min(int64(len(r.buf)-r.from), to.offset-r.offset); n > 0 {
			r.consume(int(n))
			r.text.passed(r.here())
			continue
		}
		if r.eof {
			return &otherTextError{fmt.Errorf("it ends after %d bytes, but the job had read %d", r.offset, to.offset)}
		}
		if err := errors.Join(ctx.Err(), r.fill()); err != nil {
			return err
		}
	}
	if sum := r.here().sum; to.sum != unknownSum && sum != unknownSum && to.sum != sum {
		return &otherTextError{fmt.Errorf("its first %d bytes, which the job had read, differ", to.offset)}
	}
	r.mark = to
	return nil
}

// otherTextError reports that a position belongs to a different text.
type otherTextError struct{ error }

// next returns the next record without its line end, and the number of its first line. The record
// is valid until the next call. After the last one, next returns io.EOF. With errTooLong it returns
// only the beginning of the record.
func (r *records) next() (rec []byte, line int64, err error) {
	line = r.line
	if err := r.begin(); err != nil {
		return nil, line, err
	}
	scanned, search := 0, lineEnd{end: r.end, comma: r.comma, fresh: true}
	for {
		end := search.in(r.buf[r.from+scanned:])
		if end >= 0 && scanned+end <= maxRecord {
			return r.take(r.from + scanned + end), line, nil
		}
		scanned = len(r.buf) - r.from
		// Only the length of the record may decide, not how much has been read ahead. Otherwise a
		// restart could decide differently.
		if end >= 0 || scanned > maxRecord {
			return r.tooLong()
		}
		if r.eof {
			if scanned == 0 {
				return nil, line, io.EOF
			}
			// A JSON object shows by itself whether it is complete. A CSV record does not.
			if rest := r.buf[r.from:]; r.growing && (r.comma != 0 || !json.Valid(rest)) {
				return nil, line, errUnfinished
			}
			// The quote is never closed. Only the first line is a bad record, so that the rows
			// after it are not lost.
			if search.quoted {
				if i := bytes.IndexByte(r.buf[r.from:], r.end); i >= 0 {
					return r.take(r.from + i + 1), line, nil
				}
			}
			return r.take(len(r.buf)), line, nil
		}
		if err := r.fill(); err != nil {
			return nil, line, err
		}
	}
}

// lineEnd searches for the end of a record, piece by piece.
type lineEnd struct {
	end    byte // last byte of a line end
	comma  byte // 0: quotes have no meaning
	quoted bool // inside quotes
	fresh  bool // a quote here opens a quoted field, or is the second one of a doubled quote
}

// in returns the index after the record's line end in the next piece, or -1. A quote in the middle
// of an unquoted field has no effect, so a stray quote spoils only its own line.
func (s *lineEnd) in(b []byte) int {
	if !s.quoted {
		end := bytes.IndexByte(b, s.end) + 1
		if s.comma == 0 && end == 0 {
			return -1
		}
		if end > 0 && (s.comma == 0 || bytes.IndexByte(b[:end], '"') < 0) {
			return end
		}
	}
	for i, c := range b {
		switch {
		case c == '"' && s.quoted:
			s.quoted, s.fresh = false, true
		case s.quoted:
		case c == '"' && s.fresh:
			s.quoted = true
		case c == s.end:
			return i + 1
		default:
			s.fresh = c == s.comma
		}
	}
	return -1
}

// consume skips n bytes of the buffer.
func (r *records) consume(n int) {
	r.offset += int64(n)
	r.from += n
}

// here returns the mark of the next record. It updates the checksum, which would be slow for each
// record.
func (r *records) here() mark {
	if r.sum != unknownSum {
		r.sum = int64(crc32.Update(uint32(r.sum), castagnoli, r.buf[r.summed:r.from]))
	}
	r.summed = r.from
	return r.mark
}

// done returns the consumed share of the text. It is 1 only at the end, although a decompressor may
// have read the whole file earlier.
func (r *records) done() float64 {
	share := r.text.done(r.offset)
	if share < 1 {
		return share
	}
	if r.from == len(r.buf) && !r.eof {
		_ = r.fill() // the next call of next returns the error
	}
	if r.from < len(r.buf) {
		return 0.99
	}
	return 1
}

// back returns to a mark that was taken since keep was set.
func (r *records) back(to mark) {
	r.from -= int(r.offset - to.offset)
	r.summed, r.mark = r.from, to
}

// take consumes the buffer up to end and returns it without the line end.
func (r *records) take(end int) []byte {
	rec := r.buf[r.from:end]
	r.line += int64(bytes.Count(rec, []byte{r.end}))
	r.consume(len(rec))
	if r.end == '\r' {
		return bytes.TrimPrefix(bytes.TrimSuffix(rec, []byte{'\r'}), []byte{'\n'}) // from a CR LF among other lines
	}
	rec = bytes.TrimSuffix(rec, []byte{'\n'})
	return bytes.TrimSuffix(rec, []byte{'\r'})
}

// tooLong consumes the first line of a record that is too long. If this line alone is short enough,
// a quote in it is not closed, and the line is returned as the record. Otherwise tooLong returns
// the beginning of the line and errTooLong.
func (r *records) tooLong() ([]byte, int64, error) {
	line := r.line
	if i := bytes.IndexByte(r.buf[r.from:r.from+maxRecord], r.end); i >= 0 {
		return r.take(r.from + i + 1), line, nil
	}
	head := bytes.Clone(r.buf[r.from : r.from+keepRaw])
	for {
		if i := bytes.IndexByte(r.buf[r.from:], r.end); i >= 0 {
			r.take(r.from + i + 1)
			return head, line, errTooLong
		}
		r.consume(len(r.buf) - r.from)
		if r.eof {
			return head, line, errTooLong
		}
		if err := r.fill(); err != nil {
			return nil, line, err
		}
	}
}

// fill reads more data into the buffer.
func (r *records) fill() error {
	if r.from > 0 && !r.keep {
		r.here()
		n := copy(r.buf, r.buf[r.from:])
		r.buf, r.from, r.summed = r.buf[:n], 0, 0
	}
	if left := r.left(); cap(r.buf)-len(r.buf) < min(readAhead, left) {
		r.buf = append(make([]byte, 0, min(2*cap(r.buf)+2*readAhead, len(r.buf)+left)), r.buf...)
	}
	n, err := r.text.Read(r.buf[len(r.buf):cap(r.buf)])
	r.buf = r.buf[:len(r.buf)+n]
	switch {
	case errors.Is(err, io.EOF):
		r.eof = true
	case errors.Is(err, errNotYet):
		return err
	case err != nil:
		return fmt.Errorf("read %s after byte %d: %w", r.path, r.offset, err)
	}
	return nil
}

// left returns how much memory the rest of the text needs, or a very large number if the size of the text is not known.
// A folder may have thousands of small files, and none of them should get a large buffer.
func (r *records) left() int {
	const end = 512 // so that a read can find the end of the file
	if t, ok := r.text.(*plainText); ok {
		return int(max(0, t.Size()-r.offset-int64(len(r.buf)-r.from))) + end
	}
	return math.MaxInt / 4
}

func (r *records) close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	err := r.text.Close()
	r.text, r.buf = nil, nil // the engine may keep the reader
	return err
}
