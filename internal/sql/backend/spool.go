package backend

import (
	"os"
	"sort"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// pageBytes is the size at which a page of a spool is complete.
const pageBytes = 64 << 10

// spool is a session.Output that stores a result for random access. Its last page is in memory, and all others
// are in a temporary file.
type spool struct {
	columns []session.Column
	tag     string
	rows    int64

	schema  *arrow.Schema
	ends    []pageEnd
	last    []byte
	file    *os.File                // nil while there is one page
	reserve func(bytes int64) error // counts a page on disk

	cached     arrow.RecordBatch // may be nil
	cachedFrom int64
}

// pageEnd counts the rows and bytes up to the end of a page in the file.
type pageEnd struct{ rows, bytes int64 }

// startOf returns the end of the page before page i.
func (s *spool) startOf(i int) pageEnd {
	if i == 0 {
		return pageEnd{}
	}
	return s.ends[i-1]
}

func (s *spool) Begin(columns []session.Column) error {
	s.columns = append([]session.Column{}, columns...)
	return nil
}

func (s *spool) Rows(rec arrow.RecordBatch) error {
	s.schema = rec.Schema()
	columns := session.Vectors(rec)
	for i := range int(rec.NumRows()) {
		s.last = encodeRow(s.last, columns, i)
		s.rows++
		if len(s.last) < pageBytes {
			continue
		}
		if err := s.spill(); err != nil {
			return err
		}
	}
	return nil
}

func (s *spool) End(tag string) error {
	s.tag = tag
	return nil
}

func (s *spool) spill() (err error) {
	if err := s.reserve(int64(len(s.last))); err != nil {
		return err
	}
	if s.file == nil {
		s.file, err = os.CreateTemp("", "sabot-cursor-")
		if err != nil {
			return errTemporaryFile(err)
		}
		_ = os.Remove(s.file.Name()) // so that a crash leaves nothing behind; Windows refuses until close
	}
	if _, err := s.file.Write(s.last); err != nil {
		return errTemporaryFile(err)
	}
	s.ends = append(s.ends, pageEnd{s.rows, s.startOf(len(s.ends)).bytes + int64(len(s.last))})
	s.last = s.last[:0]
	return nil
}

func errTemporaryFile(err error) error {
	return fail(session.Statement{}, diskFull, "a cursor cannot use its temporary file (%v): give the server a writable "+
		"TMPDIR with free space, or read the rows without a cursor", err)
}

// memory estimates the bytes of the last page, the cached one, and the index.
func (s *spool) memory() int64 { return int64(3*cap(s.last) + 16*len(s.ends)) }

// send passes the rows in [from, to) to an output. The first row is 0.
func (s *spool) send(from, to int64, out session.Output) error {
	for from < to {
		if err := s.load(from); err != nil {
			return err
		}
		end := min(to, s.cachedFrom+s.cached.NumRows())
		if err := out.Rows(s.cached.NewSlice(from-s.cachedFrom, end-s.cachedFrom)); err != nil {
			return err
		}
		from = end
	}
	return nil
}

// load caches the page that has a row.
func (s *spool) load(row int64) error {
	if s.cached != nil && row >= s.cachedFrom && row < s.cachedFrom+s.cached.NumRows() {
		return nil
	}
	i := sort.Search(len(s.ends), func(i int) bool { return s.ends[i].rows > row })
	start, data, end := s.startOf(i), s.last, s.rows
	if i < len(s.ends) {
		data, end = make([]byte, s.ends[i].bytes-start.bytes), s.ends[i].rows
		if _, err := s.file.ReadAt(data, start.bytes); err != nil {
			return errTemporaryFile(err)
		}
	}
	builder := vector.NewBuilder(s.schema)
	for rest := string(data); rest != ""; {
		rest = decodeRow(builder, s.columns, rest)
	}
	s.cached, s.cachedFrom = array.NewRecordBatch(s.schema, builder.Build(), end-start.rows), start.rows
	return nil
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // its content no longer matters
		_ = os.Remove(s.file.Name())
	}
}
