package parquet

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
	"github.com/sabot-stream/sabot/internal/codec/parquet/assembly"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
)

const defaultRows = 8192

// ScanOptions configure a scan.
type ScanOptions struct {
	Columns      []int      // indices in File.Schema, in output order; at least one
	StartRow     int64      // number of rows to skip
	OmitGroups   int        // number of row groups to leave unread at the end
	MaxRows      int        // per batch; defaults to 8192
	Pace         func() int // if not nil, a further limit on the rows of the next batch
	MaxPageBytes int64      // a larger page is an error; 0 means no limit
	Dictionaries bool       // string columns may be returned dictionary-encoded

	// Remote, if set, is the file behind the Input. The scan plans its column chunks there, until
	// the caller closes that file.
	Remote *remotefile.File

	// Types, if set, has the type that the caller needs for each of the Columns. Struct fields that
	// it lacks are not read. The scan converts nothing, and adds no missing fields.
	Types []arrow.DataType

	// Filter, if set, returns the ascending numbers of the rows that the caller needs. It borrows a
	// batch with the FilterColumns, which must be a subset of Columns, in the order of Columns.
	Filter        func(arrow.RecordBatch) ([]int32, error)
	FilterColumns []int
}

// Scanner reads a file one row group at a time. It is not safe for concurrent use.
type Scanner struct {
	file     *File
	opts     ScanOptions
	pages    pageChecker
	fetcher  *fetcher         // nil before the first row group, and if the file is local
	columns  []*assembly.Node // pruned
	leaves   []int            // their column chunks
	fallback map[int]bool     // indices of the columns that columnreader cannot decode

	index int       // current row group
	skip  int64     // rows to skip when it is opened
	group *rowGroup // nil between row groups
}

// Scan starts a scan. The caller must close the Scanner.
func (f *File) Scan(o ScanOptions) (_ *Scanner, err error) {
	defer arrowcheck.Recover(f.name, &err)
	o.MaxRows = cmp.Or(o.MaxRows, defaultRows)
	s := &Scanner{file: f, opts: o, fallback: map[int]bool{}, skip: o.StartRow}
	for k, i := range o.Columns {
		c := f.columns[i]
		if o.Types != nil {
			c = c.Prune(o.Types[k])
		}
		s.columns, s.leaves = append(s.columns, c), append(s.leaves, c.Leaves()...)
	}
	s.pages = pageChecker{in: f.in, remote: o.Remote, pieceBytes: s.bufferBytes(), verified: map[int64]bool{}}
	var sum int64
	for i := range f.raw.NumRowGroups() {
		if sum += f.raw.RowGroup(i).NumRows(); sum <= o.StartRow {
			s.index, s.skip = i+1, o.StartRow-sum
		}
	}
	if sum != f.NumRows() {
		return nil, base.WithKind(base.Corrupt,
			fmt.Errorf("read %s: its footer counts %d rows, but its row groups have %d", f.name, f.NumRows(), sum))
	}
	return s, nil
}

// Next returns the next batch, which the caller must release, or io.EOF. Types may differ from
// File.Schema in representation, such as the timestamp unit; batch.Normalize makes them uniform.
// Strings and JSON values are not validated.
//
// Without a Filter, selection is nil. Otherwise it is the filter's result: the batch still has all
// rows, but unselected rows have valid values only in the FilterColumns.
func (s *Scanner) Next() (rec arrow.RecordBatch, selection []int32, err error) {
	defer arrowcheck.Recover(s.file.name, &err)
	for ; s.index < s.endGroup(); s.index, s.skip = s.index+1, 0 {
		if s.group == nil {
			if s.fetcher == nil && s.opts.Remote != nil {
				s.fetcher = newFetcher(s)
			}
			s.fetcher.enter(s.index)
			rows := s.file.raw.RowGroup(s.index).NumRows()
			s.group = &rowGroup{Scanner: s, rows: rows, at: s.skip, step: int64(s.opts.MaxRows)}
			s.file.mem.limit(0)
			err = s.group.open()
		}
		if err == nil {
			rec, err = s.group.next()
		}
		if err != nil {
			err = fmt.Errorf("read %s, row group %d: %w", s.file.name, s.index, arrowcheck.UnexpectedEOF(err))
			if s.group.limitsPages {
				err = fmt.Errorf("%w; the memory limit allows pages of up to %d MiB, so write smaller pages and "+
					"values, or raise --memory", err, s.opts.MaxPageBytes>>20)
			}
			if base.KindOf(err) != base.Corrupt {
				err = base.WithKind(base.Invalid, err)
			}
			return nil, nil, err
		}
		if rec != nil {
			return rec, s.group.selection, nil
		}
		s.Close()
	}
	return nil, nil, io.EOF
}

// endGroup returns the row group that follows the scan.
func (s *Scanner) endGroup() int { return s.file.NumRowGroups() - s.opts.OmitGroups }

// Close releases the buffers of the current row group.
func (s *Scanner) Close() {
	if s.group != nil {
		s.group.close()
		s.group = nil
	}
}

// bufferBytes returns the size of the buffer for each column of a large row group.
func (s *Scanner) bufferBytes() int64 {
	return min(maxReadBytes, max(minReadBytes, 8*maxReadBytes/int64(max(1, len(s.leaves)))))
}

// isLate reports whether scanned column i is decoded after the filter.
func (s *Scanner) isLate(i int) bool {
	if s.opts.Types != nil && s.opts.Types[i].ID() == arrow.EXTENSION {
		return false // the blank strings of unselected rows would not parse as JSON, a uuid and so on
	}
	return s.opts.Filter != nil && !slices.Contains(s.opts.FilterColumns, s.opts.Columns[i])
}
