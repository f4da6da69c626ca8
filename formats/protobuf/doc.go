// Package protobuf converts between Protobuf messages and Arrow columns. Descriptors come from a
// registry, a protoc descriptor set or generated code.
//
// The decoder is table-driven: each message type is compiled into a table from field number to
// column, and scalars go from the wire straight into columns. Timestamps and wrappers are
// unwrapped, and enums become strings. Other messages, repeated fields and maps become structs,
// lists and maps, with a table for each nested message. Recursive types take a slower path through
// dynamicpb and become json. An absent field is null if it has explicit presence and no declared
// default.
package protobuf
