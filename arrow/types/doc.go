// Package types describes each column type once, in a table: its names, its physical layout and
// its text form.
//
// The design separates logical from physical types, as DuckDB and Parquet do. Only expressions,
// formats and connectors know the logical type. Operators, state and the key encoding see the
// Layout, through package vector.
//
// # Invariants
//
//   - Two values of a type compare as their physical values do.
//   - Parse is the only text parser, and accepts everything that Format writes for the years 0 to
//     9999. Formats, casts, state lookups and type inference therefore agree.
//   - A type without an entry has the layout Unknown, and no code may guess its representation.
//
// # Adding a type
//
// Add an entry to table.go, and map the type in the binary formats and the connectors. The entry's
// samples are then tested with every operator and format. A type that fits no fixed-width layout,
// such as a list, takes the layout Bytes with an order-preserving encoding of its values; see
// package vector.
package types
