// Package stateless implements selection, projection, unnest and union, Go row functions, the
// assignment of event times, and the binding of sources and KeyBys.
//
// Expressions are evaluated column by column. A filter copies nothing: it narrows the batch's
// selection vector, as in MonetDB/X100 (Boncz et al., 2005).
//
// These operators have no state and buffer nothing. Each output row keeps the event time, key and
// sign of its input row, so a retraction cancels the output of its insert as long as functions are
// deterministic.
package stateless
