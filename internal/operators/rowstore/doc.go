// Package rowstore stores whole rows in keyed state, for operators that must emit or retract them
// later: joins, top-N, deduplication and changelog normalization.
//
// Rows maps the fields of a stream to table columns. An operator binds an input batch, copies rows
// into slots, compares batch rows with stored rows, and gathers slots into output columns. On top
// of it, Order sorts with abbreviated keys, as PostgreSQL does. Sorted is a multiset in such an
// order, whose rows are addressed by their sort keys. Without an order, fingerprints address them.
// KeyEncoder and Codec encode rows that are part of a key.
//
// # Stored format
//
// A field is stored according to its physical layout:
//
//	Bool, Int, Uint, Float  one column
//	Decimal                 two int64 columns, for the upper and lower 64 bits
//	Bytes                   part of one binary column that all such fields share
//	Null                    not stored
//
// The shared column holds, for each field, a uvarint of the length plus one (0 for null) followed
// by the bytes. A row therefore needs one allocation, however many strings it has. Bytes is also
// the general path: it supports any type whose values are byte strings.
//
// # Memory layouts
//
// In a memtable, rows are either columnar (the decomposition storage model, DSM) or packed into one
// string each (the N-ary storage model, NSM). Columnar rows suit operators that read a few fields
// of many rows. Packed rows take fewer cache misses when rows are accessed as a whole.
//
// # Invariants
//
//   - Both layouts produce the same segment format, so an operator can switch between them.
//   - Equality is SQL's IS NOT DISTINCT FROM: nulls are equal, and so are NaNs. However, the
//     representations must match too, so that retracting 1.0 does not remove 1.00, and replacing 0
//     with -0 counts as a change.
//   - Row hashes, fingerprints and sort keys are part of stored keys and must never change.
package rowstore
