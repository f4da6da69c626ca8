// Package mirror turns the tables of a database into one plain copy each. It does no I/O.
//
// A mirror is a macro. A job's outline has only its catalog node, whose connector is a [Mirror]. At each
// start, and periodically while the job runs, package startup takes these steps:
//
//	list the tables                              connectors.Database
//	compare them with the committed plan         [Mirror.Decide]
//	check the destinations of new tables         [Table.SetAside] if one cannot be used
//	add a source and a sink for each table       [Mirror.Expand]
//
// No schema events flow through operators. If the result differs from the running plan, or a reader meets
// a change first, the job takes a checkpoint and starts again in place. Workers open the stored plan, and
// get its connectors from [Mirror.Connectors].
//
// Copying a table again is the general remedy. Decide asks for it if the destination cannot follow a
// change of the columns. The reader does so on its own if the log does not explain the rows.
package mirror
