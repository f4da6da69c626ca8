package registry

import "encoding/binary"

// HeaderSize is the size of a message's header.
const HeaderSize = 5

// Header splits a message into its schema id and payload, and reports whether the header is valid.
func Header(message []byte) (id int, rest []byte, ok bool) {
	if len(message) < HeaderSize || message[0] != 0 {
		return 0, nil, false
	}
	return int(binary.BigEndian.Uint32(message[1:])), message[HeaderSize:], true
}

// AppendHeader appends the header of a message.
func AppendHeader(dst []byte, id int) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), uint32(id))
}
