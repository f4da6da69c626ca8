// Package alltypes tests every entry of the type table with every operator and format.
//
// The operator test is metamorphic. Operators may depend only on the order and equality of values,
// so a job over a type's samples must behave like the same job over ascending integers, whose
// results other tests compare with models and DuckDB.
package alltypes
