// Package jsonpath implements the SQL/JSON path language of PostgreSQL 15.
//
// Parse builds a syntax tree by precedence climbing, and a tree-walking interpreter evaluates it on
// canonical JSON text. An item is a slice of that text, so no document is ever decoded as a whole.
//
//	path, err := jsonpath.Parse(meter, `$.items[*] ? (@.price > $min).name`)
//	options := jsonpath.Options{Meter: meter, Variables: []byte(`{"min":5}`)}
//	names, err := path.Query(document, options)
//
// # Errors
//
// Most errors of an evaluation depend on the document, such as a missing member in strict mode.
// They make a predicate unknown, and Options.Silent suppresses them. Mistakes in the path itself,
// such as an undefined variable, are always reported.
//
// # Limits
//
// A path can produce exponentially many items. The Meter sees all work and memory, and may panic to
// end an evaluation. Templates of the method datetime support only numeric fields.
package jsonpath
