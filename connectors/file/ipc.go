package file

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
)

// arrowFile is an Arrow IPC file or stream.
type arrowFile struct {
	in      input
	file    *ipc.FileReader // nil for the stream format
	stream  *ipc.Reader
	i       int
	batches []int64 // file format: offsets of the record batches
	checked int64   // stream format: offset of the first unvalidated message
}

// newArrowFile reads the schema of an Arrow IPC file or stream.
func newArrowFile(path string, f input) (a *arrowFile, err error) {
	defer arrowcheck.Recover(path, &err)
	a = &arrowFile{in: f}
	var magic [6]byte
	_, err = f.ReadAt(magic[:], 0)
	if err == nil && string(magic[:]) == "ARROW1" {
		if a.batches, err = arrowcheck.Footer(f); err == nil {
			a.file, err = ipc.NewFileReader(f, ipc.WithAllocator(arrowcheck.Allocator(f)))
		}
	} else if err == nil {
		if _, a.checked, err = arrowcheck.Message(f, 0); err == nil {
			a.stream, err = ipc.NewReader(f, ipc.WithAllocator(arrowcheck.Allocator(f)))
		}
	}
	if err != nil {
		return nil, invalidf("read %s: it is not an Arrow IPC file or stream, or it is truncated: %w",
			path, arrowcheck.UnexpectedEOF(err))
	}
	return a, arrowcheck.Decimals(path, a.schema())
}

func (a *arrowFile) schema() *arrow.Schema {
	if a.file != nil {
		return a.file.Schema()
	}
	return a.stream.Schema()
}

// next returns the next batch, which the caller must release, or io.EOF.
func (a *arrowFile) next() (arrow.RecordBatch, error) {
	if a.file != nil {
		if a.i >= a.file.NumRecords() {
			return nil, io.EOF
		}
		if _, _, err := arrowcheck.Message(a.in, a.batches[a.i]); err != nil {
			return nil, err
		}
		rec, err := a.file.RecordBatchAt(a.i)
		a.i++
		return rec, arrowcheck.UnexpectedEOF(err)
	}
	// One Read consumes any dictionary messages and then a batch, so validate all of them first.
	for kind := byte(arrowcheck.DictionaryMessage); kind == arrowcheck.DictionaryMessage; {
		var err error
		if kind, a.checked, err = arrowcheck.Message(a.in, a.checked); err != nil {
			return nil, err
		}
		if kind == 0 && a.checked < a.in.Size() { // the rest would be lost silently
			return nil, fmt.Errorf("the stream ends at byte %d, but the file has trailing data", a.checked)
		}
		if kind == 0 {
			return nil, io.EOF
		}
	}
	rec, err := a.stream.Read()
	if err == nil {
		rec.Retain()
	}
	return rec, arrowcheck.UnexpectedEOF(err)
}

// progress returns the fraction of the input that has been read.
func (a *arrowFile) progress() float64 {
	if a.file != nil {
		return float64(a.i) / float64(max(1, a.file.NumRecords()))
	}
	const endMark = 8 // size of the optional end-of-stream marker
	at, err := a.in.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0
	}
	return min(1, float64(at+endMark)/float64(a.in.Size()))
}

func (a *arrowFile) close() error {
	if a.file != nil {
		return errors.Join(a.file.Close(), a.in.Close())
	}
	a.stream.Release()
	return a.in.Close()
}

// arrowReader reads an Arrow IPC file or stream. Its position is a row count.
type arrowReader struct {
	path    string
	in      *arrowFile
	schema  *arrow.Schema
	check   typeCheck
	maxRows int
	pace    connectors.Pace
	row     int64
	skip    int64
	rec     arrow.RecordBatch // unread rest of the current batch
	begun   float64           // progress before the current batch
	ended   float64           // progress after the current batch
	length  int64             // rows in the current batch
}

func openArrow(path string, file input, schema, checked *arrow.Schema, req connectors.OpenRequest,
	at connectors.Position) (*arrowReader, error) {
	row, err := rowPosition(path, at)
	if err != nil {
		return nil, err
	}
	in, err := newArrowFile(path, file)
	if err != nil {
		return nil, err
	}
	if err := checkColumns(path, schema, in.schema()); err != nil {
		return nil, errors.Join(err, in.close())
	}
	check, err := newTypeCheck(path, checked, schema, in.schema())
	if err != nil {
		return nil, errors.Join(err, in.close())
	}
	return &arrowReader{path: path, in: in, schema: schema, check: check, maxRows: req.MaxRows, pace: req.Pace,
		row: row, skip: row}, nil
}

// Read implements connectors.Reader.
func (r *arrowReader) Read(ctx context.Context) (c connectors.Chunk, err error) {
	defer arrowcheck.Recover(r.path, &err)
	if err := ctx.Err(); err != nil {
		return c, err
	}
	// IPC has no row index, so resuming decodes and discards the batches before the position.
	for r.rec == nil {
		rec, err := r.in.next()
		if errors.Is(err, io.EOF) {
			return c, io.EOF
		}
		if err != nil {
			return c, invalidf("read %s after row %d: %w", r.path, r.row, err)
		}
		n := rec.NumRows()
		if r.skip < n {
			r.rec = rec.NewSlice(r.skip, n)
		}
		r.begun, r.ended, r.length = r.ended, r.in.progress(), n
		r.skip = max(0, r.skip-n)
		rec.Release()
	}
	// A batch may be arbitrarily large, so return one chunk of it at a time.
	part := takeRows(&r.rec, r.pace.Limit(r.maxRows), batch.MaxBytes)
	n := part.NumRows()
	r.row += n
	c = connectors.Chunk{After: connectors.Position(fmt.Sprintf("row %d", r.row)), Done: r.ended}
	if r.rec != nil {
		c.Done -= (r.ended - r.begun) * float64(r.rec.NumRows()) / float64(r.length)
	}
	if err := arrowcheck.Nested(part); err != nil {
		part.Release()
		return connectors.Chunk{}, invalidf("read %s, rows %d to %d: %w", r.path, r.row-n+1, r.row, err)
	}
	rows, err := r.check.convert(part, r.schema, false)
	if err != nil {
		return connectors.Chunk{}, invalidf("read %s: %w", r.path, err)
	}
	// Validate after projecting, so that unused columns cost nothing.
	for i, col := range rows.Columns() {
		if err := arrowcheck.Array(col); err != nil {
			rows.Release()
			return connectors.Chunk{}, sabot.WithKind(sabot.Corrupt,
				fmt.Errorf("read %s, rows %d to %d: column %q: %w", r.path, r.row-n+1, r.row, rows.ColumnName(i), err))
		}
	}
	c.Rows = rows
	return c, nil
}

// Close implements connectors.Reader.
func (r *arrowReader) Close() error {
	if r.in == nil {
		return nil
	}
	if r.rec != nil {
		r.rec.Release()
		r.rec = nil
	}
	err := r.in.close()
	r.in = nil // the engine may retain a closed reader
	return err
}
