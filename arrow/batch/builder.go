package batch

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// Builder builds columns one value at a time; see [vector.Builder].
type Builder = vector.Builder

// NewBuilder returns an empty builder for the columns of a schema.
func NewBuilder(schema *arrow.Schema) *Builder { return vector.NewBuilder(schema) }
