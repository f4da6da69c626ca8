package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot"
)

// Inputs of up to fullScanBytes in total are scanned completely. Larger inputs are sampled in
// evenly spaced ranges of evenly spaced files.
const (
	fullScanBytes    = 16 << 20
	sampleRanges     = 48
	sampleRangeBytes = 256 << 10
	rangesPerFile    = 3
	maxInferred      = 2000 // maximum number of columns
	streamRows       = 1000 // rows read from a stream, which may be slow
)

// textFile is a CSV or JSON lines file whose types are to be inferred.
type textFile struct {
	path   string
	format Format
	size   int64
	names  []string // columns of a CSV file
	rows   place    // start of the first row
	// forward is set for compressed files and pipes, which cannot seek.
	forward bool
	growing bool // its header may be incomplete
}

// sampleRange is a byte range of a text file.
type sampleRange struct {
	*textFile
	from, to int64 // a record belongs to the range in which it starts
}

// infer returns a schema that can represent every sampled value.
func (s Source) infer(ctx context.Context, files []*textFile) (*arrow.Schema, error) {
	for _, f := range files {
		if err := s.inspectHeader(ctx, f, files[0]); err != nil {
			return nil, err
		}
	}
	pieces := sample(files)
	seen := make([]*guesses, len(pieces))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(8)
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
	columns := newGuesses()
	for _, f := range files { // later files may have more columns
		columns.add(newGuesses(f.names...))
	}
	for _, s := range seen {
		columns.add(s)
	}
	switch n := len(columns.all); {
	case n == 0:
		return nil, invalidf("read %s: none of its lines is a non-empty JSON object: write one object per line, as "+
			"jq -c does, or, if there are no rows yet, give the source a Schema (columns in a job file)", files[0].path)
	case n > maxInferred && files[0].format == JSONL: // the keys are data rather than names
		return nil, invalidf("read %s: its records have more than %d different fields, such as %q; "+
			"give the source a Schema of the columns that the job needs", files[0].path, maxInferred,
			columns.all[n-1].name)
	}
	fields := make([]arrow.Field, len(columns.all))
	for i, c := range columns.all {
		fields[i] = c.field()
	}
	return arrow.NewSchema(fields, nil), nil
}

// inspectHeader fills in f from the start of the file. A CSV file must have all columns of first.
func (s Source) inspectHeader(ctx context.Context, f, first *textFile) error {
	in, err := openRecords(ctx, f.path, s.commaOf(f.format), 0, 1)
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
		f.names, f.rows = h.names, h.rows.place
	}
	f.forward = !in.text.seek(0)
	for i, n := range f.names {
		if slices.Contains(f.names[:i], n) {
			return duplicateColumnError(f.path, n)
		}
	}
	for _, n := range first.names {
		if !slices.Contains(f.names, n) {
			return lacksColumn(first.path, n, f.path)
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
				to = f.rows.offset + fair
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
func (s Source) inferRange(ctx context.Context, p sampleRange) (*guesses, error) {
	comma := s.commaOf(p.format)
	in, err := openRecords(ctx, p.path, 0, p.from, 1)
	if err != nil {
		return nil, err
	}
	defer in.close()
	inside := p.from > p.rows.offset // the range starts mid-record, so skip to the next line
	if inside {
		if _, _, err = in.next(); err != nil && !errors.Is(err, errTooLong) {
			return newGuesses(p.names...), ignoreEOF(err)
		}
	}
	in.comma = comma
	seen := newGuesses(p.names...)
	for n := 0; in.offset < p.to && (n < streamRows || !isStream(p.path)); n++ {
		rec, _, err := in.next()
		if errors.Is(err, io.EOF) || n > 0 && sabot.KindOf(err) == sabot.Invalid {
			break // the job's reader reports corruption when it gets there
		}
		if err != nil && !errors.Is(err, errTooLong) {
			return nil, err
		}
		if err != nil || len(rec) == 0 || !utf8.Valid(rec) {
			continue
		}
		if comma == 0 {
			observeJSON(rec, seen)
		} else if !s.observeCSV(rec, seen) && inside {
			// The range may have started inside a quoted field, whose lines were mistaken for
			// records. Discard the evidence so far.
			seen, inside = newGuesses(p.names...), false
		}
	}
	return seen, nil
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
	text, _, _ := strings.Cut(displayName(files[0].path), "?") // the query may hold credentials
	if len(files) > 1 {
		text = fmt.Sprintf("%d files", len(files))
	}
	if total > fullScanBytes {
		return "samples of " + text
	}
	return text
}
