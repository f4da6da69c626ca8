package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/codec/infer"
)

// Inputs of up to fullScanBytes in total are scanned completely. Larger inputs are sampled in
// evenly spaced ranges of evenly spaced files.
const (
	fullScanBytes    = 16 << 20
	sampleRanges     = 48
	sampleRangeBytes = 256 << 10
	rangesPerFile    = 3
	concurrentRanges = 8
	streamRows       = 1000 // rows read from a stream, which may be slow
)

// textFile is a CSV or JSON lines file whose types are to be inferred.
type textFile struct {
	path   string
	format Format
	size   int64
	names  []string // columns of a CSV file
	rows   place    // start of the first row
	header []byte   // as in header.line
	// forward is set for compressed files, pipes and JSON documents, which are read from the start.
	forward bool
	growing bool // its header may be incomplete
}

// sampleRange is a byte range of a text file.
type sampleRange struct {
	*textFile
	from, to int64 // a record belongs to the range in which it starts
}

// infer returns a schema that can represent every sampled value.
func (s Source) infer(ctx context.Context, req connectors.DescribeRequest, files []*textFile) (*arrow.Schema, error) {
	if err := concurrently(len(files), func(i int) error { return s.inspectHeader(ctx, files[i]) }); err != nil {
		return nil, err
	}
	for _, f := range files {
		for _, name := range files[0].names {
			if !slices.Contains(f.names, name) {
				return nil, lacksColumn(files[0].path, name, f.path)
			}
		}
	}
	columns := infer.New()
	columns.Schemaless, columns.Members = req.Schemaless, req.JSONMembers
	for _, f := range files { // later files may have more columns
		columns.Merge(infer.New(f.names...))
	}
	for pieces := range slices.Chunk(sample(files), concurrentRanges) {
		seen := make([]*infer.Sample, len(pieces))
		all, ctx := errgroup.WithContext(ctx)
		for i, p := range pieces {
			all.Go(func() (err error) {
				seen[i], err = s.inferRange(ctx, p)
				return err
			})
		}
		if err := all.Wait(); err != nil {
			return nil, err
		}
		// Merge in file order, so that the column order does not depend on goroutine scheduling.
		for _, s := range seen {
			columns.Merge(s)
		}
	}
	fields := columns.Fields()
	const declare = "if there are no rows yet, declare the table's columns"
	switch n, first := len(fields), files[0]; {
	case n == 0 && s.Records != "":
		return nil, invalidf("read %s: no document has objects in an array %q: check records, which is "+
			"case-sensitive, or, %s", first.path, s.Records, declare)
	case n == 0 && first.format == JSON:
		return nil, invalidf("read %s: it has no non-empty JSON object of up to 16 MiB: set records if the rows are "+
			"in an array inside a larger document, or, %s", first.path, declare)
	case n == 0:
		return nil, invalidf("read %s: none of its lines is a non-empty JSON object: use the format json for arrays "+
			"and pretty-printed documents, or, %s", first.path, declare)
	case n > infer.MaxColumns && first.format != CSV: // the keys are data rather than names
		return nil, invalidf("read %s: its records have more than %d different fields, such as %q; "+
			"declare the table's columns, with only those that the job needs",
			first.path, infer.MaxColumns, fields[n-1].Name)
	}
	if first := files[0]; first.format == CSV {
		if err := s.checkIsHeader(first.path, first.names, fields); err != nil {
			return nil, err
		}
	}
	if empty := columns.Empty(); empty != nil && req.Warn != nil && !s.isQueried {
		req.Warn(fmt.Sprintf("the sample has no values in %q, so later values are read as text: declare their types, as in "+
			"CREATE TABLE t (*, %s bigint)", empty, empty[0]))
	}
	return arrow.NewSchema(fields, nil), nil
}

// inspectHeader fills in f from the start of the file.
func (s Source) inspectHeader(ctx context.Context, f *textFile) error {
	in, err := s.openRecords(ctx, f.path, f.format, 0)
	if err != nil {
		return err
	}
	defer in.close()
	f.rows, in.growing = place{0, 1}, f.growing
	if f.format == CSV {
		var h header
		if err := s.readHeader(in, &h); err != nil {
			return err
		}
		f.names, f.rows, f.header = h.names, h.rows.place, h.line
	}
	// Records can be found from the middle of a file only if they are lines.
	if in.documents != nil && f.size > sampleRangeBytes {
		_, _, err := in.next()
		f.forward = err != nil || !in.documents.Lines()
	}
	f.forward = f.forward || !in.text.seek(0)
	for i, n := range f.names {
		if slices.Contains(f.names[:i], n) {
			return duplicateColumnError(f.path, n)
		}
	}
	return nil
}

// commaOf returns the field separator of a format, or 0 for lines.
func (s Source) commaOf(f Format) byte {
	if f == CSV {
		return s.comma()
	}
	return 0
}

// sample chooses the ranges to read.
func sample(files []*textFile) (out []sampleRange) {
	total := int64(0)
	for _, f := range files {
		total += f.size
	}
	fair := max(sampleRangeBytes, fullScanBytes/int64(len(files)))
	if total <= fullScanBytes {
		for _, f := range files {
			to := f.size
			if f.forward { // the decompressed size is unknown
				to = max(to, f.rows.offset+fair)
			}
			out = append(out, sampleRange{f, f.rows.offset, to})
		}
		return out
	}
	chosen := min(len(files), sampleRanges/rangesPerFile)
	each := int64(sampleRanges / chosen)
	for i := range chosen {
		f := files[i*(len(files)-1)/max(1, chosen-1)] // the first, the last, and some in between
		if f.forward {
			out = append(out, sampleRange{f, f.rows.offset, f.rows.offset + each*sampleRangeBytes})
			continue
		}
		if f.size-f.rows.offset <= each*sampleRangeBytes {
			out = append(out, sampleRange{f, f.rows.offset, f.size})
			continue
		}
		for k := range each {
			from := f.rows.offset + (f.size-f.rows.offset-sampleRangeBytes)*k/(each-1)
			out = append(out, sampleRange{f, from, from + sampleRangeBytes})
		}
	}
	return out
}

// inferRange observes the records in a range. It skips malformed records, which become dead
// letters.
func (s Source) inferRange(ctx context.Context, p sampleRange) (*infer.Sample, error) {
	comma := s.commaOf(p.format)
	format := JSONL // lines, until the first record has been found
	if p.from == 0 && comma == 0 {
		format = p.format
	}
	in, err := s.openRecords(ctx, p.path, format, p.from)
	if err != nil {
		return nil, err
	}
	defer in.close()
	inside := p.from > p.rows.offset // the range starts mid-record, so skip to the next line
	if inside {
		if _, _, err = in.next(); err != nil && !errors.Is(err, errTooLong) {
			return infer.New(p.names...), ignoreEOF(err)
		}
	}
	in.comma = comma
	seen := infer.New(p.names...)
	isFile := !isStream(p.path)
	for n := 0; in.offset < p.to && (n < streamRows || isFile); n++ {
		from := in.offset
		rec, _, err := in.next()
		if skipped := in.offset - from - int64(len(rec)); p.forward && skipped > maxRecord/2 {
			p.to += skipped // or one oversized value would use up the sample
		}
		if errors.Is(err, io.EOF) || (n > 0 && sabot.KindOf(err) == sabot.Invalid) {
			break // the job's reader reports corruption when it gets there
		}
		if err != nil && formats.AsBad(err) == nil {
			return nil, err
		}
		if err != nil || len(rec) == 0 || !utf8.Valid(rec) {
			continue
		}
		if isFraming, err := s.isFraming(rec, &header{names: p.names, line: p.header}); comma != 0 && (isFraming || err != nil) {
			continue
		}
		if s.observe != nil {
			s.observe(rec)
		} else if comma == 0 {
			seen.JSON(rec)
		} else if !s.observeCSV(rec, len(p.names), seen) && inside {
			// The range may have started inside a quoted field, whose lines were mistaken for
			// records. Discard the evidence so far.
			seen, inside = infer.New(p.names...), false
		}
	}
	return seen, nil
}

// observeCSV observes a record and reports whether it has the expected number of fields.
func (s Source) observeCSV(rec []byte, width int, seen *infer.Sample) bool {
	fields, err := text.SplitCSV(rec, s.comma(), nil)
	if err != nil || len(fields) != width {
		return false
	}
	for i, f := range fields {
		if len(f.Text) > 0 && !slices.Contains(s.CSV.Null, string(f.Text)) {
			seen.Text(i, f.Text)
		}
	}
	return true
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// describeSample names the input of type inference, for messages.
func describeSample(files []*textFile) string {
	total := int64(0)
	for _, f := range files {
		total += f.size
	}
	text := displayName(files[0].path)
	if len(files) > 1 {
		text = fmt.Sprintf("%d files", len(files))
	}
	if total > fullScanBytes {
		return "samples of " + text
	}
	return text
}
