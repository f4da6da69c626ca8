// Package operators is the list of all operator kinds. Each subpackage documents its algorithm and
// state:
//
//	stateless   filters, projections, unions, Go functions
//	during      expressions of the wall clock
//	groupagg    hash aggregation
//	window      windowed aggregation
//	join        stream, as-of and lookup joins
//	arrange     joins of SQL that share their state, or store no intermediate results
//	rank        top-N, deduplication
//	over        window functions
//	match       row patterns
//	changelog   conversions between retraction, upsert and append-only streams
//	process     keyed process functions
//	external    calls of functions that may block
//	index       secondary indexes of views
//	settle      bounded state for relational operators over open windows
//
// They share operator (the contracts), rowstore (rows in state), aggfunc (aggregate functions) and
// stateless, and do not otherwise import each other. Packages python and remote are not operators:
// they run the user's Python code and call HTTP services.
package operators
