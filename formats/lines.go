package formats

import (
	"bytes"
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// Lines is the format of plain text. Sources split their input into lines, and each line is a row
// with a single column: by default, a string named "line". Invalid UTF-8 becomes U+FFFD, unless the
// column is declared as binary. As an output format, it is the same as Raw.
type Lines struct{ Raw }

// Describe implements Format.
func (Lines) Describe(_ context.Context, t Topic) (*arrow.Schema, error) {
	if t.Columns == nil {
		return arrow.NewSchema([]arrow.Field{{Name: "line", Type: types.String, Nullable: true}}, nil), nil
	}
	if n := t.Columns.NumFields(); n != 1 {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("the format lines has one column, but %d are declared: "+
			"remove them, and extract the fields from the column line in a select", n))
	}
	return batch.NormalizeSchema(t.Columns), nil
}

// NewDecoder implements Format.
func (Lines) NewDecoder(_ context.Context, _ Topic, columns []Column) (Decoder, error) {
	return lineDecoder{rawDecoder{columns}}, nil
}

type lineDecoder struct{ rawDecoder }

// Decode implements Decoder.
func (d lineDecoder) Decode(ctx context.Context, to *batch.Builder, line []byte) error {
	if len(d.columns) > 0 && d.columns[0].Type.ID() != arrow.BINARY && !text.ValidUTF8(line) {
		line = bytes.ToValidUTF8(line, []byte("\uFFFD"))
	}
	return d.rawDecoder.Decode(ctx, to, line)
}
