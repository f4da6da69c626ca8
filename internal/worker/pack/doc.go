// Package pack batches the data of a snapshot into a few objects, so that the number of requests
// does not depend on the number of tables and partitions.
//
// A pack is a concatenation of state segments (see objstate/segment) and sections. It has no index:
// the manifest stores each offset, length and checksum. Sections hold dead letters as JSON lines,
// and output rows as Arrow IPC streams:
//
//	p := pack.NewWriter(size, name)
//	data, _, err := pack.EncodePieces(schema, batches, false)
//	...
//	section := p.Section(data, rows) // goes into the report; Decode reads it back
//
// A Writer does no I/O. Reports refer to its objects by index. The pieces of a small snapshot
// become inline objects instead, which travel in the report; see Writer.Inline.
package pack
