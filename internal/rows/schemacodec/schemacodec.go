// Package schemacodec encodes Arrow schemas for manifests and plans.
package schemacodec

import (
	"bytes"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// Encode encodes a schema as an Arrow IPC stream without rows.
func Encode(s *arrow.Schema) []byte {
	p := ipc.GetSchemaPayload(s, memory.DefaultAllocator)
	defer p.Release()
	var buf bytes.Buffer
	_, _ = p.WritePayload(&buf) // writes to memory and cannot fail
	return buf.Bytes()
}

// Decode decodes the result of Encode.
func Decode(b []byte) (*arrow.Schema, error) {
	r, err := ipc.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode columns: %w", err))
	}
	defer r.Release()
	// Restore types.JSON, which tells batch.Normalize that a reader's values are already canonical.
	fields, metadata := r.Schema().Fields(), r.Schema().Metadata()
	for i, f := range fields {
		if types.Contains(f.Type, types.IsJSON) && batch.Supported(f.Type) {
			fields[i].Type = batch.Canonical(f.Type)
		}
	}
	return arrow.NewSchema(fields, &metadata), nil
}
