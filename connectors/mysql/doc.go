// Package mysql captures the tables of MySQL and MariaDB.
//
//	job.Source("orders", mysql.Source{URL: url, Table: "orders"})
//
// A Source is log-based change data capture over the row-based binlog. It creates nothing on the
// server, and locks no rows. One session reads all tables of a server, in rounds:
//
//	resume from the position's GTIDs, if the server has that history       locate.go
//	compare the catalog with the plan, at the start and after DDL          verify.go
//	look up the end of the binlog, and follow the log up to there          follow.go, rows.go, xa.go
//	apply the rows that reads have returned, and start further reads       copy.go, wave.go, read.go
//
// # Copies and repairs
//
// A table follows the log from the moment that its copy begins, as upserts and deletes by key. Its
// rows come from short snapshots on other connections. Meanwhile, its logged changes wait in a
// spool, and the other tables continue. A snapshot is never older than the changes that were
// applied before its rows. It may be slightly newer, but then the spool replays those changes. This
// is the watermark technique of Netflix's DBLog, but without writing watermarks to the database.
//
//	chunks of key ranges, which can be resumed                             copy.go, keyrange.go
//	the same for a table of events, which must not repeat                  staged.go
//	one scan, if the table has no usable key                               scan.go
//	some keys, for a repair                                                repair.go
//	all rows of a complete table, for further columns                      refresh.go
//
// # Giving way
//
// Copies, direct reads (direct.go, keys.go) and verifications (checksums.go) all read rows through a
// server.Reader. A server.Lookout ends it as soon as another session waits for its table.
//
// # What the log does not list
//
// Cascades, dropped partitions and tables without a key need the rows that the job has read.
// Package ledger keeps them; see ancestry.go, tracking.go and partitions.go.
//
// # DDL
//
// Table map events carry the names and types of the columns, so no schema history is needed. The
// position only records the definitions under which the job has read its columns. A statement that
// may have changed their values causes a new copy; see ddl.go. That copy waits until the log has
// been read to its end, so a series of migrations costs one copy. A source with ChangesOnly or
// InsertsOnly fails instead, as does a table whose results need every change.
//
// The package has no sink.
package mysql
