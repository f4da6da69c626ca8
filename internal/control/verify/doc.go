// Package verify compares mirrored tables with their destinations, and asks the job to repair them.
//
// It reads the real destination, and takes only the list of tables from the job's state. So it also
// finds the faults of the job itself, and the changes of other writers. Package rowhash defines its
// interfaces to the connectors.
//
// # Finding candidates
//
// A table is compared in steps, each of which covers some ranges of its key. Both sides sum the
// hashes of the rows in each range. A range with different sums is split recursively by key hash,
// until few enough rows are left to fetch them.
//
// # Confirming candidates
//
// The two sides are read at different times, so any row that is being written may differ. A
// candidate is reported only if the job has twice caught up and published without writing it, and
// the source has never shown the destination's values meanwhile. A row that the destination lacks
// has no version that would reveal a write, so it must also have stayed the same at the source
// in many samples. Nothing can be confirmed while the job is stopped.
//
// # Views
//
// A view is compared with the result of its query in the database, in a snapshot that has exactly
// the transactions of one checkpoint. So its differences need no confirmation. The query is
// untrusted: parser.Restate rewrites it, and the connector checks the names in it.
//
// The query runs under the database's own settings, with the clock of the checkpoint, and with its
// functions inlined. The database runs a user's function only if no query can replace it, and only
// trusted roles can change it. If the query leaves an order open and rows differ, further readings of it
// in the same snapshot show which rows a tie can explain.
//
// # Copied views
//
// The destination of a view that a mirror copies never shows a known checkpoint, so it cannot be
// compared with a snapshot directly. The result table of its sink links the two. The destination is
// compared with that table as with a source, and the table with the query as if it were a view.
//
// # Invariants
//
//   - Memory does not depend on the size of a table.
//   - Values appear only in [Result.Differences], and keys also in requests for repairs. Neither is
//     logged.
//   - The package writes only the objects REQUESTS and VERIFIED. The job alone changes a destination.
package verify
