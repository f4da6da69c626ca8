// Package python runs sources and sinks that are written as Python classes. The connector is
// available only in SQL.
//
// The class, called the handler, runs in the child processes of package internal/operators/python.
// Each open split has a child, and so do each sink and the discovery of a source's splits. A child
// makes one call at a time. The children of a source's splits are threads in a few interpreters.
// docs/connectors/python.md specifies the contract of a handler.
//
// # Invariants
//
//   - Each yield of the method read is one chunk, whatever its size. A position inside a yield
//     would have to skip rows after a restart, which loses them if the input is a queue.
//   - A position is the JSON text of the handler's value.
//   - The values of the option args go only to the child. They are not part of a location, and are
//     removed from errors.
//
// # Requests
//
//	{"call": "methods"}                              ->  {"methods": [name, ...]}
//	{"call": "splits"}                               ->  {"splits": [id, ...]}
//	{"call": "read", "split", "position", "end"}     ->  see yield; also {"at_end"}
//	{"call": "end_position", "split", "position"}    ->  {"end", "at_end"}
//	{"call": "committed", "split", "position"}       ->  {}
//	{"call": "write", "output", "shape", "rows"}     ->  {}
//	{"call": "write", "output", "arrow"}             ->  {}
//	{"call": "refuse", and rows as for write}        ->  {"problems": {index: reason, ...}}
//
// Any response may be {"error", "transient"} instead. The child has then dropped its instance of
// the handler, and the next request creates another.
package python
