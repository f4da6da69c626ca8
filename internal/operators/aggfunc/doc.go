// Package aggfunc implements the aggregate functions for group, window and OVER aggregation.
//
// The table in functions.go has one entry per function. Operators type-check their aggregates with
// ResultFields and evaluate them through a List. State views use a Reader, which runs the same code
// on stored accumulators.
//
// # Algorithm
//
// Evaluation is vectorized, as in Boncz et al., "MonetDB/X100" (CIDR 2005). The operator maps each
// row of a batch to the slot of its group, and each aggregate then runs one loop over these pairs.
// Implementations are chosen by physical layout, and only sums know logical types. Optional
// interfaces declare the algebraic properties that optimizations need: commutative, invertible,
// checked and sortable.
//
// Values are ordered by types.Comparator, and equal values such as 1.0 and 1.00 by their bytes. A
// result is therefore a value that occurs, and does not depend on the order of the rows.
//
// # State
//
// Accumulators are the leading columns of the operator's table, named after plan.StateNames, as in
// "0.sum" and "0.n". An edit may add and remove aggregates: a column that a stored row lacks reads
// as empty, and one that the list lacks is ignored. An aggregate that is added to windows also gets
// a segment.MarkerField, which makes it null in the windows that had rows before. Sets, lists and
// sketches are Go values that are serialized into a binary column at each snapshot. Group
// aggregations may also have value tables:
//
//	distinct values   key, value     ->  filter bits, or one row count per filter
//	                  key, sequence  ->  a run of changes to a small integer set
//	                  key, value/64  ->  bitmaps of a large integer set
//	                  key, value     ->  a row count per spelling; see distinctSpellings
//	ranked values     key, value     ->  row count, in value order; see multiset
//
// Windows may have a value table too, for lists that would not fit into memory:
//
//	window values     key, time, value  ->  count; see ExternalValues
//
// # Invariants
//
//   - A slot of zeros and nulls is an empty accumulator.
//   - A row counts in all aggregates of a List or in none. Checked aggregates therefore run first,
//     and are reverted on overflow.
//     Frames have no checked aggregates, and neither do groups over a changelog; see wideSum and
//     wrappingSum.
//   - Accumulator names, types and encodings are a storage format. Changing them keeps existing
//     jobs from resuming.
//
// # Rationale
//
// A Reader runs the aggregate's own code so that no function is implemented twice. It picks the
// variant of a function by the accumulators in the table. Variants that encode their state
// differently must therefore differ in the names or types of their accumulators.
package aggfunc
