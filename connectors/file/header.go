package file

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/codec/infer"
)

// readHeader reads the column names of a CSV file. Afterwards, in is at the first row.
func (s Source) readHeader(in *recordScanner, h *header) error {
	if err := s.csvFormat().Validate(); err != nil {
		return fmt.Errorf("read %s: %w", in.path, err)
	}
	declared, err := s.declared()
	if err != nil {
		return err
	}
	// The first record may have to be reread: with NoHeader it is data, and a pipe may have
	// delivered only part of it.
	begin := in.here()
	in.keep = true
	var rec []byte
	for (len(rec) == 0 || s.csvFormat().IsBlank(rec)) && err == nil { // skip empty lines
		rec, _, err = in.next()
	}
	in.keep = false
	if errors.Is(err, errNotYet) {
		in.rewind(begin)
	}
	if errors.Is(err, io.EOF) && s.CSV.NoHeader && declared != nil {
		h.names, h.rows = columnNames(declared), begin
		in.rewind(begin)
		return nil
	}
	if errors.Is(err, io.EOF) {
		return invalidf("read %s: the file is empty and has no header", in.path)
	}
	if errors.Is(err, errTooLong) {
		return invalidf("read the header of %s: %w", in.path, err)
	}
	if err != nil {
		return err
	}
	line := slices.Clone(rec)
	fields, err := text.SplitCSV(rec, s.comma(), nil)
	if err != nil {
		return invalidf("read the header of %s: %w", in.path, err)
	}
	// Name the columns: by the header, by the declared columns in their order, or by number.
	var names []string
	for i, f := range fields {
		switch {
		case !s.CSV.NoHeader:
			names = append(names, string(f.Text))
		case declared != nil && i < declared.NumFields():
			names = append(names, declared.Field(i).Name)
		default:
			names = append(names, fmt.Sprintf("column_%d", i+1))
		}
	}
	if s.CSV.NoHeader {
		in.rewind(begin)
		line = nil
	}
	if err := s.respell(in.path, names); err != nil {
		return err
	}
	h.names, h.rows, h.line = names, in.here(), line
	return nil
}

// respell replaces the names of a file's columns with the names of the table that match them. It fails if one of
// these occurs twice, because either could be meant.
func (s Source) respell(path string, names []string) error {
	table, err := s.tableColumns()
	if table == nil {
		return err
	}
	for _, f := range table.Fields() {
		at, err := formats.Match(f.Name, formats.IgnoresCase(f), len(names), func(i int) string { return names[i] })
		if err != nil {
			return invalidf("read %s: %v", path, err)
		}
		if at < 0 {
			continue
		}
		if slices.Contains(names[at+1:], f.Name) {
			return duplicateColumnError(path, f.Name)
		}
		names[at] = f.Name
	}
	return nil
}

// isFraming reports whether a CSV record holds no data: it is an unused row of a spreadsheet, or repeats the header,
// as in files that have been concatenated. The error is a *formats.Bad if the record could be either.
func (s Source) isFraming(rec []byte, h *header) (bool, error) {
	if s.csvFormat().IsBlank(rec) {
		return true, nil
	}
	if extra := len(rec) - len(h.line); h.line == nil || (extra != 0 && extra != len(byteOrderMark)) {
		return false, nil
	}
	rec = bytes.TrimPrefix(rec, byteOrderMark)
	switch {
	case bytes.Equal(rec, h.line) && len(h.names) > 1:
		return true, nil
	case bytes.Equal(rec, h.line):
		return false, &formats.Bad{Reason: "it equals the header, and may be either a value or a second header"}
	case len(rec) == len(h.line) && sumOf(rec) == sumOf(h.line) && slices.Equal(s.sortedFields(rec), s.sortedFields(h.line)):
		return false, errors.New("is a second header, with the columns in another order: put the rows that follow it " +
			"into a file of their own")
	}
	return false, nil
}

// sumOf is a checksum that does not depend on the order of the bytes.
func sumOf(line []byte) (sum int) {
	for _, c := range line {
		sum += int(c)
	}
	return sum
}

func (s Source) sortedFields(rec []byte) (names []string) {
	fields, _ := text.SplitCSV(rec, s.comma(), nil) // the decoder reports the error
	for _, f := range fields {
		names = append(names, string(f.Text))
	}
	slices.Sort(names)
	return names
}

// checkIsHeader fails if the first line of a file looks like a row: in each column whose values are not text, it
// has such a value too. Taking it for the header would lose that row.
func (s Source) checkIsHeader(path string, names []string, inferred []arrow.Field) error {
	if s.CSV.NoHeader || s.CSV.Header {
		return nil
	}
	first := infer.New(names...)
	for i, name := range names {
		first.Text(i, []byte(name))
	}
	example := ""
	for _, own := range first.Fields() {
		i := slices.IndexFunc(inferred, func(f arrow.Field) bool { return f.Name == own.Name })
		switch {
		case inferred[i].Type.ID() == arrow.STRING:
		case own.Type.ID() == arrow.STRING:
			return nil
		case example == "":
			example = own.Name
		}
	}
	if example == "" {
		return nil
	}
	return invalidf("read %s: its first line looks like a row rather than a header, because of %.60q: set csv.header = false "+
		"if the file has no header, and otherwise csv.header = true", path, example)
}
