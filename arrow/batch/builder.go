package batch

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// Builder builds columns of canonical types one value at a time; see row.Builder.
type Builder = vector.Builder

// NewBuilder returns a builder of the schema's columns.
func NewBuilder(schema *arrow.Schema) *Builder { return vector.NewBuilder(schema) }
