package pack

import (
	"bytes"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/internal/base"
)

// EncodeSchema encodes a schema for the manifest, as an Arrow IPC stream without rows.
func EncodeSchema(s *arrow.Schema) []byte {
	p := ipc.GetSchemaPayload(s, memory.DefaultAllocator)
	defer p.Release()
	var buf bytes.Buffer
	_, _ = p.WritePayload(&buf) // writes to memory and cannot fail
	return buf.Bytes()
}

// DecodeSchema decodes the result of EncodeSchema.
func DecodeSchema(b []byte) (*arrow.Schema, error) {
	r, err := ipc.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode columns: %w", err))
	}
	defer r.Release()
	return r.Schema(), nil
}
