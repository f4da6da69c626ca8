package formats

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/base"
)

// Raw is the format with a single value per message. A binary column receives the message
// unchanged. Other types are parsed from their text form, such as 42 or 2024-01-02T03:04:05Z. The
// default is a binary column named "value".
type Raw struct{}

// Validate implements Format.
func (Raw) Validate() error { return nil }

// Describe implements Format.
func (Raw) Describe(_ context.Context, t Topic) (*arrow.Schema, error) {
	if t.Columns == nil {
		return arrow.NewSchema([]arrow.Field{{Name: "value", Type: arrow.BinaryTypes.Binary, Nullable: true}}, nil), nil
	}
	return batch.NormalizeSchema(t.Columns), oneColumn(t.Columns)
}

func oneColumn(s *arrow.Schema) error {
	if s.NumFields() == 1 {
		return nil
	}
	return base.WithKind(base.Invalid,
		fmt.Errorf("a raw message is a single value, but there are %d columns: use one column, or another format",
			s.NumFields()))
}

// NewDecoder implements Format.
func (Raw) NewDecoder(_ context.Context, _ Topic, columns []Column) (Decoder, error) {
	return rawDecoder{columns}, nil
}

type rawDecoder struct{ columns []Column } // none if the job does not use the value

// Decode implements Decoder.
func (d rawDecoder) Decode(_ context.Context, to *batch.Builder, message []byte) error {
	for i := range d.columns {
		c := &d.columns[i]
		switch id := c.Type.ID(); {
		case message == nil:
			return AppendNull(to, c)
		case id == arrow.BINARY:
			to.AppendBytes(c.At, message)
		case !text.ValidUTF8(message):
			return &Bad{Reason: "it is not valid UTF-8", Column: c.Name, Remedy: "declare the column as bytea"}
		default:
			return AppendText(to, c, message)
		}
	}
	return nil
}

// NewEncoder implements Format.
func (Raw) NewEncoder(_ context.Context, _ Topic, schema *arrow.Schema) (Encoder, error) {
	return rawEncoder{}, oneColumn(schema)
}

type rawEncoder struct{}

// Encode implements Encoder.
func (rawEncoder) Encode(_ context.Context, to *Messages, rows arrow.RecordBatch) error {
	c := rows.Column(0)
	format := text.PlainFormatter(c)
	if b, ok := c.(*array.Binary); ok {
		format = func(dst []byte, i int) ([]byte, error) { return append(dst, b.Value(i)...), nil }
	}
	for i := range c.Len() {
		if c.IsNull(i) {
			to.EndNull()
			continue
		}
		var err error
		if to.Data, err = format(to.Data, i); err != nil {
			return err
		}
		to.End()
	}
	return nil
}
