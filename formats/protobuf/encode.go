package protobuf

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
)

// NewEncoder implements formats.Format.
func (f Format) NewEncoder(ctx context.Context, t formats.Topic, rows *arrow.Schema) (formats.Encoder, error) {
	e := &encoder{}
	m, id, err := f.output(ctx, t, rows)
	if errors.Is(err, registry.ErrNotFound) {
		err = fmt.Errorf("%w; to register a schema for the columns, set Create (create: true in a job file)", err)
	}
	if err != nil {
		return nil, err
	}
	e.message = m
	if f.Registry != nil {
		e.header, _ = new(sr.ConfluentHeader).AppendEncode(nil, id, indexPath(m)) // never fails
	}
	none := array.NewRecordBuilder(memory.DefaultAllocator, rows)
	defer none.Release()
	empty := none.NewRecordBatch()
	defer empty.Release()
	_, err = writersOf(m, rows.Fields(), empty.Columns(), false) // find type mismatches before the job starts
	return e, base.WithKind(base.Invalid, err)
}

// output returns a sink's message type and schema id.
func (f Format) output(ctx context.Context, t formats.Topic, rows *arrow.Schema) (
	protoreflect.MessageDescriptor, int, error) {
	if !f.Create {
		return f.message(ctx, t)
	}
	m, text, err := generate(t, rows)
	if err != nil {
		return nil, 0, base.WithKind(base.Invalid, err)
	}
	id, err := f.Registry.Register(ctx, f.subject(t), registry.Schema{Type: registry.Protobuf, Text: text})
	return m, id, err
}

// indexPath locates a possibly nested message type within its file.
func indexPath(d protoreflect.Descriptor) []int {
	if _, ok := d.(protoreflect.MessageDescriptor); !ok {
		return nil
	}
	return append(indexPath(d.Parent()), d.Index())
}

type encoder struct {
	message protoreflect.MessageDescriptor
	header  []byte
}

// Encode implements formats.Encoder.
func (e *encoder) Encode(_ context.Context, to *formats.Messages, rows arrow.RecordBatch) error {
	fields, err := writersOf(e.message, rows.Schema().Fields(), rows.Columns(), false)
	if err != nil {
		return base.WithKind(base.Invalid, err)
	}
	for i := range int(rows.NumRows()) {
		to.Data = append(to.Data, e.header...)
		for k, write := range fields {
			if to.Data, err = write(to.Data, i); err != nil {
				return formats.Unencodable("Protobuf", rows.ColumnName(k), err)
			}
		}
		to.End()
	}
	return nil
}
