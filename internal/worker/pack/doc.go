// Package pack assembles the objects that a worker writes at a snapshot, and encodes the rows in them.
//
// A pack contains segments of keyed state (see objstate/segment) and sections: output rows, rows for
// other groups, and dead letters. Output rows are an Arrow IPC stream with the columns of the sink:
//
//	p := pack.NewWriter(size, name)
//	data, _, err := pack.EncodePieces(schema, batches, false)
//	...
//	section := p.Section(data, rows) // the manifest names it; Decode returns its records
//
// Output rows and rows for other groups also have the column sabot.sign where some rows are
// retractions.
//
// A Writer does no I/O. It numbers its objects in the order in which they begin, and a report refers
// to them by these numbers.
package pack
