package pack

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

// EncodeSchema encodes a schema for the manifest, as an Arrow IPC stream without rows.
func EncodeSchema(s *arrow.Schema) []byte {
	p := ipc.GetSchemaPayload(s, memory.DefaultAllocator)
	defer p.Release()
	var buf bytes.Buffer
	_, _ = p.WritePayload(&buf) // writes to memory and cannot fail
	return buf.Bytes()
}

// DecodeSchema decodes the result of EncodeSchema or EncodeSourceSchema.
func DecodeSchema(b []byte) (*arrow.Schema, error) {
	r, err := ipc.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode columns: %w", err))
	}
	defer r.Release()
	// Restore types.JSON, which tells batch.Normalize that a reader's values are already canonical.
	fields, metadata := mapLeaves(r.Schema(), restoreVariant).Fields(), r.Schema().Metadata()
	for i, f := range fields {
		if types.Contains(f.Type, types.IsJSON) && batch.Supported(f.Type) {
			fields[i].Type = batch.Canonical(f.Type)
		}
	}
	return arrow.NewSchema(fields, &metadata), nil
}

// variantZones holds the zones under which the schema of a source stores the variants of timestamp.
var variantZones = map[arrow.DataType]string{types.TimestampTZ: "UTC", types.TimestampUnzoned: "unzoned"}

// EncodeSourceSchema is like EncodeSchema, but preserves the variants of timestamp, so that AT TIME
// ZONE has the same direction in every worker and after a restart.
func EncodeSourceSchema(s *arrow.Schema) []byte {
	return EncodeSchema(mapLeaves(s, func(t arrow.DataType) arrow.DataType {
		if zone, ok := variantZones[t]; ok {
			return &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: zone}
		}
		return t
	}))
}

func restoreVariant(t arrow.DataType) arrow.DataType {
	for variant, zone := range variantZones {
		if s, ok := t.(*arrow.TimestampType); ok && s.TimeZone == zone {
			return variant
		}
	}
	return t
}

// mapLeaves converts the supported columns that contain timestamps.
func mapLeaves(s *arrow.Schema, leaf func(arrow.DataType) arrow.DataType) *arrow.Schema {
	fields, metadata := s.Fields(), s.Metadata()
	for i, f := range fields {
		if batch.Supported(f.Type) &&
			types.Contains(f.Type, func(t arrow.DataType) bool { return t.ID() == arrow.TIMESTAMP }) {
			fields[i].Type = types.MapLeaves(f.Type, leaf)
		}
	}
	return arrow.NewSchema(fields, &metadata)
}
