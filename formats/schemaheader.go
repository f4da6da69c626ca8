package formats

import "encoding/binary"

// SchemaHeaderSize is the size of a schema registry header: a zero byte and a schema id.
const SchemaHeaderSize = 5

// SchemaHeader splits a message into its schema id and payload, and reports whether the header is valid.
func SchemaHeader(message []byte) (id int, rest []byte, ok bool) {
	if len(message) < SchemaHeaderSize || message[0] != 0 {
		return 0, nil, false
	}
	return int(binary.BigEndian.Uint32(message[1:])), message[SchemaHeaderSize:], true
}

// AppendSchemaHeader appends the header of a message.
func AppendSchemaHeader(dst []byte, id int) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), uint32(id))
}
