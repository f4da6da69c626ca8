package formats

import (
	"context"
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/base"
)

// JSON is the format with one JSON object per message, whose members map to columns by name. A
// string column accepts any value, and receives numbers, arrays and objects as JSON. Timestamps are
// RFC 3339 strings with an optional zone, and binary values are base64. A schema registry header is
// skipped. Structs and maps are objects, and lists are arrays. Sources split a message with several
// objects before they decode it; see package jsonstream.
type JSON struct {
	Schema JSONSchema // optional; see package jsonschema
}

// JSONSchema is a registered schema of JSON messages. It supplies the columns of a source, and the
// header of a sink's messages. The methods are as in Format.
type JSONSchema interface {
	Validate() error
	Describe(context.Context, Topic) (*arrow.Schema, error)
	NewEncoder(context.Context, Topic, *arrow.Schema) (Encoder, error)
}

// Validate implements Format.
func (f JSON) Validate() error {
	if f.Schema != nil {
		return f.Schema.Validate()
	}
	return nil
}

// Describe implements Format.
func (f JSON) Describe(ctx context.Context, t Topic) (*arrow.Schema, error) {
	if f.Schema != nil && t.Columns == nil {
		return f.Schema.Describe(ctx, t)
	}
	return t.declared("JSON")
}

// declared returns the columns that the user has declared, for formats without a schema.
func (t Topic) declared(format string) (*arrow.Schema, error) {
	if t.Columns == nil || t.Columns.NumFields() == 0 {
		return nil, base.WithKind(base.Invalid, errors.New(format+" messages do not name the types of their columns: "+
			"declare the table's columns"))
	}
	return batch.NormalizeSchema(t.Columns), nil
}

// NewDecoder implements Format.
func (JSON) NewDecoder(_ context.Context, t Topic, columns []Column) (Decoder, error) {
	return newJSONDecoder(t, columns), nil
}

// NewEncoder implements Format.
func (f JSON) NewEncoder(ctx context.Context, t Topic, rows *arrow.Schema) (Encoder, error) {
	if f.Schema != nil {
		return f.Schema.NewEncoder(ctx, t, rows)
	}
	if t.Lossless {
		return jsonEncoder{text.NewLosslessJSONRows}, nil
	}
	return jsonEncoder{text.NewJSONRows}, nil
}

type jsonEncoder struct {
	rowsOf func(arrow.RecordBatch) (*text.JSONRows, error)
}

// Encode implements Encoder.
func (e jsonEncoder) Encode(_ context.Context, to *Messages, rows arrow.RecordBatch) error {
	row, err := e.rowsOf(rows)
	if err != nil {
		return err
	}
	for i := range int(rows.NumRows()) {
		if to.Data, err = row.Append(to.Data, i); err != nil {
			return err
		}
		to.End()
	}
	return nil
}
