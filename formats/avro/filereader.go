package avro

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/debezium"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/internal/base"
)

// Files is the format of Avro object container files. It reads the codecs null, deflate, snappy,
// zstandard and bzip2, and writes deflate.
//
//	file.Source{URL: "in/*.avro", Avro: avro.Files{}}
type Files struct {
	changes *debezium.Options // nil unless the records are change events
}

// Changes implements debezium.Container.
func (Files) Changes(o debezium.Options) formats.Container { return Files{&o} }

// Sample implements debezium.Container.
func (Files) Sample(file *io.SectionReader, observe func(debezium.Record)) error {
	c, err := openContainer(file)
	if err == nil {
		err = c.seek(c.next)
	}
	if err != nil {
		return err
	}
	// The records of a file have the same columns, so one is enough. The reader reports a damaged block.
	if records, data, err := c.block(); err == nil && records > 0 {
		in := input{m: data}
		event := in.appendJSON(nil, c.schema, jsonStyle)
		if in.err == nil {
			observe(debezium.Record{Value: event})
		}
	}
	return nil
}

// filesSubject stands for the subject in the identity of files.
const filesSubject = "the files"

// positionFormat holds the offset of a block, and the number of its records that have been read.
const positionFormat = "block %d record %d"

// maxEmptyRecords limits a block whose records take no bytes.
const maxEmptyRecords = 1 << 20

// Describe implements formats.Container.
func (f Files) Describe(file *io.SectionReader) (*arrow.Schema, error) {
	c, err := openContainer(file)
	if err != nil {
		return nil, err
	}
	if f.changes != nil {
		return connectSchemas{}.of(c.schema).Table()
	}
	return connectors.WithIdentity(columnsOf(c.schema), identityOf(c.schema, filesSubject, formats.Topic{})), nil
}

// NewReader implements formats.Container.
func (f Files) NewReader(file *io.SectionReader, t formats.Topic, columns *arrow.Schema, at connectors.Position,
	maxRows int) (connectors.Reader, error) {
	c, err := openContainer(file)
	if err != nil {
		return nil, err
	}
	c.maxBlock = int(t.RowLimit.BlockBytes(maxBlockBytes))
	resolver := newResolver(t)
	resolver.expected, resolver.inFiles = schemas.RecordedType(t, filesSubject), true
	isKnown := func(name string) bool {
		l, _ := resolver.lineage(c.schema, name, false) // files have no history that could fail
		return l.in(c.schema) != nil
	}
	if f.changes == nil && len(t.Known) > 0 && c.schema.kind == record && !slices.ContainsFunc(t.Known, isKnown) {
		return nil, damaged("it has none of the source's columns, such as %q", t.Known[0])
	}
	r := &fileReader{container: c, plans: schemas.Plans[*plan]{}, columns: columns, maxRows: maxRows}
	marked := formats.Columns(formats.Marked(columns, t.Columns))
	if f.changes != nil {
		o := *f.changes
		o.Format = Format{parsed: c.schema}
		r.changes, err = o.NewDecoder(context.Background(), t, marked)
	} else {
		r.plan, err = r.plans.Get(schemas.Writer{}, func() (*plan, error) { return resolver.rootPlan(c.schema, marked) })
	}
	if err != nil {
		return nil, damaged("%v; %s", err, formats.AsBad(err).Remedy)
	}
	r.build, r.start = batch.NewBuilder(columns), c.next
	if at != "" {
		_, err := fmt.Sscanf(string(at), positionFormat, &r.start, &r.resume)
		if err != nil || r.start < c.next || r.start > file.Size() || r.resume < 0 {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("invalid position %q", at))
		}
	}
	return r, c.seek(r.start)
}

// NewDecoder implements formats.Container.
func (Files) NewDecoder(ctx context.Context, saved []byte, t formats.Topic, columns []formats.Column) (
	formats.Decoder, error) {
	var f Format
	if json.Unmarshal(saved, &f.Schema) != nil {
		return nil, connectors.ErrNoContext
	}
	return f.NewDecoder(ctx, t, columns)
}

type fileReader struct {
	*container
	plans   schemas.Plans[*plan] // counts the unknown fields of plan
	plan    *plan
	changes *debezium.Decoder // replaces plan if it is not nil
	columns *arrow.Schema
	maxRows int
	pace    connectors.Pace
	build   *batch.Builder
	cursor  input
	err     error // sticky, and returned after the rows that precede it

	start       int64  // offset of the current block
	index, size int64  // its records that have been read, and all its records
	data        []byte // its unread records
	resume      int64  // records to skip in the first block

	rows     int // in the current chunk
	bad      []connectors.BadRecord
	badBytes int
}

// SetPace implements formats.PacedReader.
func (r *fileReader) SetPace(pace connectors.Pace) { r.pace = pace }

// Read implements connectors.Reader.
func (r *fileReader) Read(ctx context.Context) (c connectors.Chunk, err error) {
	if err := ctx.Err(); err != nil {
		return c, err
	}
	r.rows, r.bad, r.badBytes = 0, nil, 0
	for r.err == nil && r.rows+len(r.bad) < r.pace.Limit(r.maxRows) && r.build.StringBytes()+r.badBytes < batch.MaxBytes {
		if r.index < r.size && r.changes != nil {
			r.readChange(ctx)
		} else if r.index < r.size {
			r.readRecord()
		} else if r.err = ctx.Err(); r.err == nil {
			r.err = r.readBlock()
		}
	}
	if r.rows+len(r.bad) == 0 {
		return c, r.err
	}
	partial := float64(r.next-r.start) * float64(r.index) / float64(max(1, r.size))
	c = connectors.Chunk{
		Bad:     r.bad,
		After:   connectors.Position(fmt.Sprintf(positionFormat, r.start, r.index)),
		Unknown: r.plans.UnknownFields(),
		Done:    (float64(r.start) + partial) / float64(r.file.Size()),
	}
	if r.changes != nil {
		c.Unknown, c.Changes = r.changes.UnknownFields(), r.changes.TakeChanges(r.rows)
	}
	if r.rows > 0 {
		columns := r.build.Build()
		defer vector.Release(columns)
		c.Rows = array.NewRecordBatch(r.columns, columns, int64(r.rows))
	}
	return c, nil
}

func (r *fileReader) readBlock() error {
	size, data, err := r.block()
	if err != nil && err != errBlockTooLarge {
		return err
	}
	r.size, r.data = size, data
	switch {
	case err != nil:
		reason := fmt.Sprintf("the block is larger than %d MiB", r.maxBlock>>20)
		if r.maxBlock < maxBlockBytes {
			reason += ": write smaller blocks, or raise --memory"
		}
		r.resume = 0 // An earlier process may have had more memory.
		r.rejectRest(r.raw, reason)
	case r.schema.empty && size > maxEmptyRecords:
		r.rejectRest(r.raw, "the block has too many empty records")
	default:
		in := input{m: data}
		for ; r.index < min(r.resume, size) && in.err == nil; r.index++ {
			in.skip(r.schema)
		}
		r.data, r.resume = data[in.at:], 0
		r.endBlock()
	}
	return nil
}

func (r *fileReader) readRecord() {
	in := &r.cursor
	*in = input{m: r.data, buf: in.buf}
	if err := r.plan.decode(r.build, in); err == nil {
		r.rows++
	} else {
		r.build.Truncate(r.rows)
		// Records have no length, so the next one can only be found if this one is well-formed.
		*in = input{m: r.data}
		in.skip(r.schema)
		if in.err != nil {
			r.rejectRest(r.data, in.err.Error())
			return
		}
		r.reject(r.data[:in.at], formats.AsBad(err))
	}
	r.data, r.index = r.data[in.at:], r.index+1
	r.endBlock()
}

func (r *fileReader) readChange(ctx context.Context) {
	in := input{m: r.data}
	in.skip(r.schema)
	if in.err != nil {
		r.rejectRest(r.data, in.err.Error())
		return
	}
	err := r.changes.Decode(ctx, r.build, r.data[:in.at])
	if bad := formats.AsBad(err); bad != nil {
		r.reject(r.data[:in.at], bad)
	} else if err != nil {
		r.err = err
		return
	}
	r.rows, r.data, r.index = r.build.Len(), r.data[in.at:], r.index+1
	r.endBlock()
}

// endBlock moves the position to the next block if all records have been read.
func (r *fileReader) endBlock() {
	if r.index < r.size {
		return
	}
	if len(r.data) > 0 {
		r.reject(r.data, &formats.Bad{Reason: fmt.Sprintf("%d bytes follow the last record of the block", len(r.data))})
		r.bad[len(r.bad)-1].Incomplete = connectors.Fragment
	}
	r.start, r.index, r.size = r.next, 0, 0
}

// rejectRest makes one dead letter of the unread records in the block.
func (r *fileReader) rejectRest(raw []byte, why string) {
	why += fmt.Sprintf(", so the block's last %d records are skipped", r.size-r.index)
	r.reject(raw, &formats.Bad{Reason: why})
	r.bad[len(r.bad)-1].Incomplete = connectors.Fragment
	r.start, r.index, r.size = r.next, 0, 0
}

func (r *fileReader) reject(raw []byte, why *formats.Bad) {
	r.bad = append(r.bad, why.Record(raw, fmt.Sprintf("record %d of the block at byte %d", r.index+1, r.start)))
	r.bad[len(r.bad)-1].Context = r.saved
	r.bad[len(r.bad)-1].Row = r.rows + 1
	r.badBytes += len(raw) + len(r.saved)
}

// Close implements connectors.Reader.
func (r *fileReader) Close() error {
	*r = fileReader{err: io.ErrClosedPipe} // the engine may retain a closed reader
	return nil
}
