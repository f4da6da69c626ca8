// Package mysql captures the tables of MySQL and MariaDB.
//
//	job.Source("orders", mysql.Source{URL: url, Table: "orders"})
//
// A Source is log-based change data capture over the row-based binlog. It creates nothing on the
// server, takes no locks, and holds no long transactions. One session reads all tables of a server,
// in rounds:
//
//	resume from the position's GTIDs, if the server has that history       locate.go
//	compare the catalog with the plan, at the start and after DDL          verify.go
//	look up the end of the binlog, and follow the log up to there          follow.go, rows.go
//	copy some chunks, in key order                                         copy.go
//
// # Copies
//
// A table follows the log from the moment that its copy begins, as upserts and deletes by key. A
// chunk is read only when all transactions up to the current position are visible, so it is never
// older than the log. It may be newer, but then the log replays those changes. The table is
// therefore consistent once the reader reaches the point where the binlog ended after the last
// chunk. This is the watermark technique of Netflix's DBLog, but without writing watermarks to the
// database.
//
// The two watermarks have different types, because a transaction enters the binlog first, becomes
// visible next, and enters gtid_executed last. The low watermark is a GTID set, and the high
// watermark is a binlog offset.
//
// # DDL
//
// Table map events carry the names and types of the columns, so no schema history is needed. The
// position only records the definitions under which the job has read its columns. A statement that
// may have changed their values stops the job; see ddl.go. A mirrored table (see Database) is
// copied again instead. That copy waits until the log has been read to its end, so a series of
// migrations costs one copy.
//
// The package has no sink.
package mysql
