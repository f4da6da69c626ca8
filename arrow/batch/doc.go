// Package batch defines the unit of data between operators: columns in Arrow layout with the event
// time, sign, key and origin of each row.
//
// Filters set a selection vector instead of copying rows, as in MonetDB/X100. Hot paths are loops
// over slices, because a call to Arrow's compute functions costs more than the work on a batch.
// Columns have only the canonical types of package types, to which Normalize converts other types.
//
// # Ownership
//
// A Batch is reference-counted. New returns one reference. The owner of a reference must either
// release it or pass it on, exactly once. A function that takes a batch and returns another
// consumes the reference it is given and returns a new one:
//
//	b = batch.Compact(b) // the old b must not be used any more
//
// All memory comes from the Go heap. A reference that is never released therefore leaks nothing;
// its buffers are just not reused.
package batch
