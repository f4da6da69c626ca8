// Package mirror expands a mirror into one source-to-sink copy per table of a database. It does no
// I/O.
//
// A mirror works like a macro. A job's outline contains only the mirror's catalog node, whose
// connector is a [Mirror]. At each start, and periodically while the job runs, package startup
// takes these steps:
//
//	list the tables                              connectors.Database
//	compare them with the committed plan         [Mirror.Decide]
//	check the destinations of new tables         [Table.SetAside] if one cannot be used
//	add a source and a sink for each table       [Mirror.Expand]
//
// No schema events flow through operators. If the result differs from the running plan, or a reader
// detects a schema change first, the job takes a checkpoint and restarts in place. Workers open
// the stored plan, and get its connectors from [Mirror.Connectors].
//
// Copying a table again is the general fallback. Decide requests a new copy if the destination
// cannot apply a column change. The reader starts one on its own if the log does not account for
// all changes to the rows.
//
// A table may have its own sink and its own plan.MirrorChanges, which add columns, keep deleted
// rows or ignore some changes. The source adds the columns, and the sink keeps the rows. Editing
// these options starts a new copy of the table.
//
// A mirror without a destination is on demand: Expand adds nothing, and only the tables that
// statements read have sources. The plan lists the others with their columns, for the SQL server.
//
// A mirror may copy views of the database instead of its tables; see [Mirror.CopyViews].
package mirror
