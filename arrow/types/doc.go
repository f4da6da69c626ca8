// Package types describes each column type once, in a table: its names, its physical layout and
// its text form.
//
// The design separates logical from physical types, as DuckDB and Parquet do. Only expressions,
// formats and connectors know the logical type. Operators, state and the key encoding see the
// Layout, through package vector.
//
// # Invariants
//
//   - Two values of a type are equal if their key forms are, and are ordered like their sort keys.
//     For most types, both are the physical value; see HasKeyForm and HasSortKey.
//   - Parse is the only text parser, and accepts everything that Format writes for the years 0 to
//     9999. Formats, casts, state lookups and type inference therefore agree.
//   - A type without an entry has the layout Unknown, and no code may guess its representation.
//
// # Adding a type
//
// Add an entry to table.go. Its samples are then tested with every operator and format. A type that
// Arrow lacks is an Extension, which has the layout Bytes; uuid.go is the smallest example. Formats
// and connectors use its text form unless they map it to a type of their own.
package types
