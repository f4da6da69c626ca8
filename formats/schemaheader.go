package formats

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/sabot-stream/sabot/formats/compression"
)

// SchemaID identifies a registered schema. The zero value is no schema.
//
// A message names its schema in a header, which has one of two layouts:
//
//	Confluent   0x00, the number (4 bytes, big-endian)
//	AWS Glue    0x03, the compression of the rest (0: none, 5: zlib), the UUID (16 bytes)
type SchemaID struct {
	Number int      // in a registry with Confluent's API
	UUID   [16]byte // of a schema version in AWS Glue
}

const (
	confluentMagic, confluentSize = 0, 5
	glueMagic, glueSize           = 3, 18
	gluePlain, glueZlib           = 0, 5

	maxInflated = 32 << 20
)

// IsGlue reports whether the schema is in AWS Glue's registry.
func (id SchemaID) IsGlue() bool { return id.UUID != [16]byte{} }

// String returns the id as its registry shows it.
func (id SchemaID) String() string {
	u := id.UUID
	if id.IsGlue() {
		return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
	}
	return strconv.Itoa(id.Number)
}

// SchemaHeader returns the schema id in a message's header, and reports whether there is a header.
func SchemaHeader(message []byte) (id SchemaID, ok bool) {
	switch {
	case len(message) >= confluentSize && message[0] == confluentMagic:
		return SchemaID{Number: int(binary.BigEndian.Uint32(message[1:]))}, true
	case len(message) >= glueSize && message[0] == glueMagic && (message[1] == gluePlain || message[1] == glueZlib):
		id.UUID = [16]byte(message[2:glueSize])
		return id, id.IsGlue()
	}
	return id, false
}

// TrimSchemaHeader returns what follows a message's header, or the whole message if it has none. It
// decompresses into new memory if the header says so, and returns a *Bad if that fails.
func TrimSchemaHeader(message []byte) ([]byte, error) {
	switch id, ok := SchemaHeader(message); {
	case !ok:
		return message, nil
	case !id.IsGlue():
		return message[confluentSize:], nil
	case message[1] == gluePlain:
		return message[glueSize:], nil
	}
	inflate := compression.Decompressor{Codec: compression.Zlib, Limit: maxInflated}
	body, err := inflate.Decompress(message[glueSize:])
	if err != nil {
		return nil, &Bad{Reason: err.Error()}
	}
	return body, nil
}

// AppendSchemaHeader appends the header of an uncompressed message.
func AppendSchemaHeader(dst []byte, id SchemaID) []byte {
	if id.IsGlue() {
		return append(append(dst, glueMagic, gluePlain), id.UUID[:]...)
	}
	return binary.BigEndian.AppendUint32(append(dst, confluentMagic), uint32(id.Number))
}
