// Package kernel evaluates expressions over the columns of a batch, in loops over slices.
//
//	p, err := kernel.Compile(sabot.Col("delay").Gt(15), schema)
//	sel, err := p.Select(cols, n, nil, nil) // the rows with a delay above 15
//
// It is a vectorized interpreter (Boncz, Zukowski and Nes, "MonetDB/X100: Hyper-Pipelining Query
// Execution", CIDR 2005). A [Checker] type-checks an expression and builds a tree of nodes, which
// exchange whole vectors and know only physical layouts. Common subexpressions are evaluated once
// per batch, and functions of a dictionary-encoded column once per entry. IN, ANY and CASE find a
// value among constants by one hash lookup. A JSON document is scanned once for all constant paths.
//
// Nulls follow SQL: most operations on null return null, and/or use three-valued logic, and is-null
// never returns null. If the value of a row cannot be computed, because of an overflow, a division
// by zero or invalid text, the result is null there, and the returned *RowErrors names the row. The
// caller can then drop that row alone.
//
// A [Limit] bounds the temporary values of an evaluation, and can interrupt it between two rows.
//
// Integers are computed as int64, and then checked against the width of their type. A uint64 above
// that range fails its row. An operation on an integer and a float is computed as float64. Exact
// fractions are 128-bit decimals if the types of the operands bound the result, and
// arbitrary-precision numerics otherwise. Types, rounding and errors follow Postgres 15.
//
// Each function is one entry in a table that catalog.go lists, with its [Traits].
package kernel
