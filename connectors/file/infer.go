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

// Types are inferred from all records if the files have at most sampleWhole bytes together.
// Otherwise inference reads pieces: the start, the middle and the end of several files, or more
// pieces of a few.
const (
	sampleWhole   = 16 << 20
	samplePieces  = 48
	samplePiece   = 256 << 10
	piecesPerFile = 3
	maxInferred   = 2000 // maximum number of columns
	streamRows    = 1000 // rows read from a stream, which may be slow
)

// textFile is a CSV or JSON lines file whose types are to be inferred.
type textFile struct {
	path   string
	format Format
	size   int64
	names  []string // columns of a CSV file
	rows   place    // start of the first row
	// forward is set if the text can be read only from its beginning: it is compressed, or a
	// stream.
	forward bool
	growing bool // its header may be incomplete
}

// stretch is a part of a text file.
type stretch struct {
	*textFile
	from, to int64 // in bytes; a record belongs to the stretch in which it begins
}

// infer returns columns that can hold every value in the sampled records.
func (s Source) infer(ctx context.Context, files []*textFile) (*arrow.Schema, error) {
	for _, f := range files {
		if err := s.open(ctx, f, files[0]); err != nil {
			return nil, err
		}
	}
	pieces := sample(files)
	seen := make([]*guesses, len(pieces))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(8)
	for i, p := range pieces {
		all.Go(func() (err error) {
			seen[i], err = s.look(ctx, p)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	columns := newGuesses()
	for _, f := range files { // later files may have more columns
		columns.add(newGuesses(f.names...))
	}
	for _, s := range seen {
		columns.add(s)
	}
	switch n := len(columns.all); {
	case n == 0:
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("read %s: none of its lines is a JSON object with members: write one object per line, as jq -c "+
				"does, or, if there are no rows yet, give the source a Schema (columns in a job file)", files[0].path))
	case n > maxInferred && files[0].format == JSONL: // the keys are data rather than names
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("read %s: its records have more than %d different fields, such as %q; "+
				"give the source a Schema of the columns that the job needs", files[0].path, maxInferred,
				columns.all[n-1].name))
	}
	fields := make([]arrow.Field, len(columns.all))
	for i, c := range columns.all {
		fields[i] = c.field()
	}
	return arrow.NewSchema(fields, nil), nil
}

// open reads the beginning of a file. A CSV file must have all columns of the first file.
func (s Source) open(ctx context.Context, f, first *textFile) error {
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
			return twoColumns(f.path, n)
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

// sample chooses the stretches to read.
func sample(files []*textFile) (out []stretch) {
	total := int64(0)
	for _, f := range files {
		total += f.size
	}
	fair := max(samplePiece, sampleWhole/int64(len(files)))
	if total <= sampleWhole {
		for _, f := range files {
			to := f.size
			if f.forward { // the size is that of the compressed data, or unknown
				to = f.rows.offset + fair
			}
			out = append(out, stretch{f, f.rows.offset, to})
		}
		return out
	}
	chosen := min(len(files), samplePieces/piecesPerFile)
	each := int64(samplePieces / chosen)
	for i := range chosen {
		f := files[i*(len(files)-1)/max(1, chosen-1)] // the first, the last, and some in between
		if f.forward {
			out = append(out, stretch{f, f.rows.offset, f.rows.offset + each*samplePiece})
			continue
		}
		if f.size-f.rows.offset <= each*samplePiece {
			out = append(out, stretch{f, f.rows.offset, f.size})
			continue
		}
		for k := range each {
			from := f.rows.offset + (f.size-f.rows.offset-samplePiece)*k/(each-1)
			out = append(out, stretch{f, from, from + samplePiece})
		}
	}
	return out
}

// look returns the evidence in the records of a stretch. It skips records that cannot be read,
// since the job will treat them as bad records.
func (s Source) look(ctx context.Context, p stretch) (*guesses, error) {
	comma := s.commaOf(p.format)
	in, err := openRecords(ctx, p.path, 0, p.from, 1)
	if err != nil {
		return nil, err
	}
	defer in.close()
	inside := p.from > p.rows.offset // the stretch begins inside a record, whose rest is skipped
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
			break // if the text is damaged, the job's reader reports it when it gets there
		}
		if err != nil && !errors.Is(err, errTooLong) {
			return nil, err
		}
		if err != nil || len(rec) == 0 || !utf8.Valid(rec) {
			continue
		}
		if comma == 0 {
			seeJSON(rec, seen)
		} else if !s.seeCSV(rec, seen) && inside {
			// The stretch may have begun inside quotes. All records so far were then lines of a
			// quoted field, so start over.
			seen, inside = newGuesses(p.names...), false
		}
	}
	return seen, nil
}

// ignoreEOF returns err unless it is io.EOF.
func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// sampled describes the source of the inferred types to the user.
func sampled(files []*textFile) string {
	total := int64(0)
	for _, f := range files {
		total += f.size
	}
	text, _, _ := strings.Cut(named(files[0].path), "?") // without query parameters, which may hold credentials
	if len(files) > 1 {
		text = fmt.Sprintf("%d files", len(files))
	}
	if total > sampleWhole {
		return "samples of " + text
	}
	return text
}
